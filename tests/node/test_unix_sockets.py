"""Nodes of one user on one host talk over Unix sockets. If that does not work, they use TCP."""

import contextlib
import os
import re
import socket
import subprocess
import sys

import pytest
from rig import Worker, a_key_of, joined
from rig.attack_fleet import Attacked
from attacker import HELLO
from rig.workers import unix_path


def listens(address):
    """Does a process accept connections at this node's Unix socket?"""
    with socket.socket(socket.AF_UNIX) as s:
        try:
            s.connect(str(unix_path(address)))
        except (ConnectionRefusedError, FileNotFoundError):
            return False
        return True


def connections(worker):
    """(TCP connections, accepted Unix connections) of a worker."""
    inodes = set()
    for fd in os.scandir(f"/proc/{worker.pid}/fd"):
        with contextlib.suppress(FileNotFoundError):    # it has just been closed
            inodes.update(re.findall(r"^socket:\[(\d+)\]", os.readlink(fd.path)))
    with open("/proc/net/tcp") as lines:
        tcp = [line.split() for line in lines][1:]
    with open("/proc/net/unix") as lines:
        unix = [line.rstrip("\n").split(maxsplit=7) for line in lines][1:]
    established, listening = "01", "00010000"
    return (
        len(inodes & {f[9] for f in tcp if f[3] == established}),   # a table that changes may repeat a line
        sum(f[6] in inodes and f[3] != listening and f[-1].startswith(str(unix_path(""))) for f in unix),
    )


def ask(caller, owner, prefix="key"):
    key = a_key_of(owner, prefix)
    owner("lookup", "value", key)
    got = caller("lookup", "value", key)
    assert got["value"] == f"{key} by {owner.pid}"
    return got["tier"]


def over_unix(worker):
    return worker("stats")["dials_unix"]


def test_peers_on_one_host_use_tcp_only_to_notice_each_others_end(fleet):
    one, two = fleet(2, PEER_BACKUP="false")
    assert ask(one, two) == "owner" and ask(two, one) == "owner"
    assert over_unix(one) and over_unix(two)
    for worker in (one, two):
        assert worker("stats")["dials_failed"] == 0
        tcp, unix = connections(worker)
        assert unix and tcp <= 2, "one connection each way tells that the other has ended (neighbours.h)"


@pytest.mark.parametrize(
    "changes, polls",
    [({}, True), ({"PEER_BUSY_POLL_US": "0"}, False), ({"PEER_UNIX_SOCKETS": "false"}, False)],
)
def test_threads_poll_before_they_sleep(fleet, changes, polls):
    """They do so for nodes on the same host, unless it is turned off."""
    caller, owner = fleet(2, PEER_BACKUP="false", **changes)
    for n in range(20):
        assert ask(caller, owner, f"key-{n}") == "owner"
    for worker in (caller, owner):   # one waits for the answer, the other for the next question
        stats = worker("stats")
        assert (stats["busy_polls"] > 0) is polls
        assert stats["busy_polls_empty"] <= stats["busy_polls"]


@pytest.mark.parametrize("who", ["caller", "owner", "both"])
def test_peers_use_tcp_if_one_of_them_has_no_unix_socket(fleet, worker, who):
    off = {"PEER_BACKUP": "false", "PEER_UNIX_SOCKETS": "false"}
    on = {"PEER_BACKUP": "false"}
    caller = worker(**(on if who == "owner" else off))
    owner = worker(**(on if who == "caller" else off))
    for one in (caller, owner):
        one("astart")
    joined([caller, owner])
    assert ask(caller, owner) == "owner"
    assert over_unix(caller) == 0
    assert connections(caller)[0] and not connections(caller)[1]
    assert listens(owner.address) is (who == "caller")


def two(worker, **changes):
    pair = [worker(PEER_BACKUP="false", **changes) for _ in range(2)]
    for one in pair:
        one("astart")
    return joined(pair)


TAKE_FOLDER = """
import os, socket, sys
os.setuid(65534)
os.mkdir(sys.argv[1], 0o777)
s = socket.socket(socket.AF_UNIX)
s.bind(sys.argv[2])
s.listen(100)
print("listening", flush=True)
sys.stdin.read()
os.unlink(sys.argv[2])
os.rmdir(sys.argv[1])
"""
# That user may be unable to read Python or the checkout, so what a start imports is imported before.
AS_OTHER_USER = ("import asyncio, concurrent.futures.thread, os, traceback, peer_worker; "
                 "import peerage._node.processes._private_cache, peerage._node.processes._member_log; "
                 "import peerage._node.processes._stamps, peerage._node.processes._state.warm_restart; "
                 "import peerage._node.processes._status_log; "
                 "os.setuid(12345); peer_worker.main()")


@pytest.mark.skipif(os.getuid() != 0, reason="takes root to become other users")
def test_a_socket_folder_of_another_user_is_not_used(peer_env, base_port, tmp_path):
    """Another user could create the folder first, and then keep callers waiting."""
    path = str(unix_path(f"127.0.0.1:{base_port}")).replace(f"peerage-{os.geteuid()}", "peerage-12345")
    squatter = subprocess.Popen([sys.executable, "-c", TAKE_FOLDER, os.path.dirname(path), path],
                                text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # fmt: skip
    try:
        assert squatter.stdout.readline() == "listening\n"
        with contextlib.ExitStack() as stack:
            def worker(**changes):
                made = Worker(peer_env(**changes), tmp_path / "log", [sys.executable, "-c", AS_OTHER_USER])
                stack.callback(made.end)
                return made

            owner, caller = two(worker)
            assert ask(caller, owner) == "owner" and ask(owner, caller) == "owner"
            assert over_unix(caller) == over_unix(owner) == 0
            assert caller("stats")["dials_failed"] == 0
    finally:
        squatter.stdin.close()
        squatter.wait(10)
        squatter.stdout.close()


@pytest.mark.skipif(os.getuid() != 0, reason="takes root to become another user")
def test_another_user_cannot_reach_the_socket(fleet):
    (node,) = fleet(1)
    tries = f"""
import os, socket
os.setuid(65534)
socket.socket(socket.AF_UNIX).connect({str(unix_path(node.address))!r})
"""
    said = subprocess.run([sys.executable, "-c", tries], stderr=subprocess.PIPE, text=True).stderr
    assert "PermissionError" in said


def test_a_new_node_takes_over_the_socket_name_of_a_killed_one(fleet, worker):
    owner, caller = fleet(2, PEER_BACKUP="false")
    ask(caller, owner)
    address = owner.address
    assert listens(address)
    owner.end()
    assert not listens(address)
    key = "anything"
    assert caller("lookup", "value", key)["value"] == f"{key} by {caller.pid}"
    successor = worker(PEER_BACKUP="false")
    successor("astart")
    assert next(m["address"] for m in successor("members") if m["self"]) == address
    assert listens(address)
    successor("close")
    assert not unix_path(address).exists()


def test_a_new_node_removes_the_socket_files_of_killed_ones(fleet, worker):
    *killed, lives = fleet(3)
    for one in killed:
        one.end()
    successor = worker(PEER_LABEL="another")
    successor("astart")
    assert listens(lives.address) and listens(successor("address"))
    left = [one.address for one in killed if unix_path(one.address).exists()]
    assert left == [successor("address")], "only the file of the new node may be there"


@pytest.mark.parametrize("mode", ["clear", "encrypted"])
def test_a_client_of_the_unix_socket_must_know_the_secret(tmp_path, mode):
    with Attacked(tmp_path, mode) as fleet:
        with fleet.unharmed(refused_tag=1, frames_in=1, connections_cut=1):
            with fleet.client(fleet.identity(secret="ab" * 32), near=True) as outsider:
                outsider.send(HELLO, request_id=1)
                assert outsider.rest() == b"", "the node answered a client without the secret"
            with fleet.client(near=True) as silent:
                assert silent.rest() == b""
            with fleet.client(near=True) as member:
                member.hello()


def test_silent_connections_do_not_keep_others_out(tmp_path):
    with Attacked(tmp_path) as fleet, fleet.unharmed(connections_refused_full=50):
        crowd = [fleet.client(near=True) for _ in range(600)]
        fleet.serves()
        for one in crowd:
            one.close()
