"""The command `peerage` with real workers. For most tests of `peerage doctor` two hosts (network namespaces)
have exactly one thing wrong between them."""

import json
import os
import pty
import re
import secrets
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import clean_environment, hosts as namespaces, new_fleet, started, until
import pytest
from rig.workers import COMMAND

PEERAGE = [sys.executable, "-m", "peerage"]
REASON = namespaces.why_not()


def peerage(*arguments, env=None, host=()):
    """Run the command. Returns (exit code, standard output, standard error)."""
    done = subprocess.run([*host, *PEERAGE, *arguments], env=env or clean_environment(),
                          capture_output=True, text=True, timeout=60)  # fmt: skip
    return done.returncode, done.stdout, done.stderr


def told(*arguments, env=None, host=(), code=0):
    """Run the command with `--json`. Returns what it printed."""
    found, out, errors = peerage(*arguments, "--json", env=env, host=host)
    assert found == code, (out, errors)
    return json.loads(out)


# -- keygen, usage ---------------------------------------------------------------------------------


def test_keygen_makes_a_new_secret_each_time():
    code, first, _ = peerage("keygen")
    assert code == 0 and re.fullmatch(r"[0-9a-f]{64}\n", first)
    assert told("keygen")["secret"] != first.strip()


def test_wrong_usage_and_wrong_settings_print_one_line_and_exit_2(peer_env):
    for wrong in ([], ["nonsense"], ["status", "--nonsense"], ["owner"]):
        code, out, errors = peerage(*wrong)
        assert (code, out) == (2, "") and "usage: peerage" in errors, errors
    code, out, errors = peerage("status", env=peer_env(PEER_SECRET="abc123wrong"))
    assert (code, out) == (2, "") and errors.count("\n") == 1
    assert errors.startswith("peerage: PEER_SECRET: ") and "abc123wrong" not in errors
    code, _, errors = peerage("owner", "durov", "--env-file", "/nonexistent", env=peer_env())
    assert code == 2 and errors.startswith("peerage: --env-file: ")
    code, out, errors = peerage("top", env=peer_env())
    assert (code, out) == (2, "") and errors.startswith("peerage: top needs ") and errors.count("\n") == 1


def test_commands_exit_1_if_no_peer_answers(peer_env):
    commands = (["status"], ["owner", "durov"], ["upstreams"], ["status", "--json"])
    with ThreadPoolExecutor(4) as pool:     # each command searches for some seconds
        *plain, as_json = pool.map(lambda command: peerage(*command, env=peer_env()), commands)
    for code, out, errors in plain:
        assert (code, out) == (1, "") and "no peer answers" in errors and "doctor" in errors
    assert "PEER_STATE_DIR" in plain[-1][2]
    assert as_json[0] == 1 and json.loads(as_json[1]) == {"error": "no peer answers"}


# -- status and owner ------------------------------------------------------------------------------


@pytest.mark.parametrize("encrypted", ["false", "true"])
def test_status_lists_every_member_and_what_it_sees(fleet, peer_env, encrypted):
    workers = fleet(3, PEER_ENCRYPTION=encrypted)
    env = peer_env(PEER_ENCRYPTION=encrypted)
    found = told("status", env=env)
    assert [m["address"] for m in found["members"]] == sorted(w.address for w in workers)
    assert found["agree"] is True
    for m in found["members"]:
        assert (m["state"], m["sees"], m["lacks"], m["extra"]) == ("ready", 3, [], [])
        assert m["protocol"] == [4, 5] and m["answers"]
    assert [found["coordinator"]] == [m["address"] for m in found["members"] if m["coordinator"]] == [min(w.address for w in workers)]
    # the command itself was an observer on a port of the range, and has left
    assert found["observer"] not in {w.address for w in workers}
    assert int(found["observer"].rpartition(":")[2]) == int(env["PEER_PORT"]) + 15
    for worker in workers:
        assert sum(not m["observer"] for m in worker("members")) == 3


def test_status_lists_a_member_once_if_peers_names_another_address_of_it(fleet, peer_env):
    workers = fleet(2, PEER_LISTEN=None)
    found = told("status", env=peer_env(PEERS="127.0.0.1,127.0.1.1"))
    assert [m["address"] for m in found["members"]] == sorted(w.address for w in workers)


def test_status_prints_plain_columns_to_a_pipe_and_a_table_to_a_terminal(fleet, peer_env):
    fleet(2)
    code, out, _ = peerage("status", env=peer_env())
    assert code == 0
    lines = out.splitlines()
    assert lines[0].split() == ["MEMBER", "STATE", "UP", "PROTOCOL", "SEES", "ROLE", "DIFFERS"]
    assert len(lines) == 5 and "all see the same members" in lines[3] and lines[4].startswith("A crash of all")
    assert "\x1b" not in out and "│" not in out and "─" not in out
    pytest.importorskip("rich")
    ours, theirs = pty.openpty()
    process = subprocess.Popen([*PEERAGE, "status"], env=peer_env() | {"TERM": "xterm", "COLUMNS": "120"},
                               stdout=theirs, stderr=theirs, stdin=subprocess.DEVNULL)  # fmt: skip
    os.close(theirs)
    shown = b""
    while True:
        try:
            more = os.read(ours, 65536)
        except OSError:     # the other end is closed
            break
        if not more:
            break
        shown += more
    os.close(ours)
    assert process.wait(20) == 0
    assert "─" in shown.decode() and "MEMBER" in shown.decode()


def test_owner_names_the_same_node_as_the_workers(fleet, peer_env):
    workers = fleet(3)
    for channel in ("durov", "key-1", "key-2", "ключ"):
        found = told("owner", channel, env=peer_env())
        assert [r["role"] for r in found["ranks"]] == ["owner", "backup", "third"]
        assert found["ranks"][0]["address"] == workers[0]("owner", channel)
        scores = [int(r["score"], 16) for r in found["ranks"]]
        assert scores == sorted(scores, reverse=True)


def test_settings_can_be_read_from_a_file(fleet, peer_env, tmp_path):
    fleet(2)
    env = peer_env()
    given = {name: env.pop(name) for name in list(env) if name.startswith("PEER")}
    path = tmp_path / "environment"
    path.write_text("# as systemd reads it\n" + "".join(f'{n}="{v}"\n' for n, v in given.items()))
    assert len(told("status", "--env-file", str(path), env=env)["members"]) == 2


def test_member_lists_are_compared_with_what_half_of_the_members_see():
    from peerage._cli.cli import agree, compare
    from peerage._node.processes._probes import Seen

    def table(*live, dead=()):
        return [Seen(a, 1, 1, 0, False, False, False, 1, 1) for a in live] + [
            Seen(a, 1, 1, 2, False, False, False, 1, 1) for a in dead
        ]

    one = {"a": table("a", "b", "c"), "b": table("a", "b", "c"), "c": table("a", "b", "c")}
    assert agree(one, compare(one))
    lost = one | {"b": table("a", "b", dead="c")}
    assert compare(lost)["b"] == {"lacks": ["c"], "extra": []}
    assert compare(lost)["a"] == {"lacks": [], "extra": []} and not agree(lost, compare(lost))
    ghost = one | {"c": table("a", "b", "c", "d")}
    assert compare(ghost)["c"] == {"lacks": [], "extra": ["d"]}
    two = {"a": table("a", "b"), "b": table("b")}
    assert compare(two)["b"] == {"lacks": ["a"], "extra": []}
    silent = one | {"c": None}
    assert not agree(silent, compare(silent))


# -- the doctor ------------------------------------------------------------------------------------


def faults(found):
    return [(f["about"], f["kind"]) for f in found["findings"] if f["level"] == "fault"]


def test_the_doctor_finds_no_fault_in_a_healthy_fleet(fleet, peer_env):
    workers = fleet(2)
    found = told("doctor", env=peer_env())
    reached = {f["about"] for f in found["findings"] if f["kind"] == "reached"}
    assert found["well"] and reached == {w.address for w in workers}
    code, out, _ = peerage("doctor", env=peer_env())
    assert code == 0 and out.endswith("all is well\n")


def test_the_doctor_reports_wrong_settings_of_this_host(peer_env, ports):
    found = told("doctor", env=peer_env(PEER_SECRET="zz"), code=1)
    assert faults(found) == [("settings", "secret")]
    found = told("doctor", env=peer_env(PEERS="no-such-name.invalid"), code=1)
    assert ("no-such-name.invalid", "name") in faults(found)
    found = told("doctor", env=peer_env(), code=1)
    assert faults(found) == [("peers", "nobody")]


def test_the_doctor_reports_that_all_ports_are_taken(fleet, peer_env):
    fleet(2, PEER_PORT_RANGE=2)
    found = told("doctor", env=peer_env(PEER_PORT_RANGE=2), code=1)
    assert ("ports", "ports") in faults(found)


def test_the_doctor_does_not_call_another_fleet_on_this_host_a_fault(fleet, worker, peer_env):
    workers = fleet(1)
    worker(PEER_LABEL="another")("astart")
    found = told("doctor", env=peer_env())
    assert found["well"] and len(workers) == 1
    assert [f["level"] for f in found["findings"] if f["kind"] == "label"] == ["note"]


@pytest.mark.parametrize("others", [1, 0])
def test_the_doctor_reports_a_stopped_worker(fleet, peer_env, others):
    """The kernel still accepts connections for it, but nothing answers."""
    stopped, *_ = fleet(1 + others)
    os.kill(stopped.pid, signal.SIGSTOP)
    try:
        found = told("doctor", env=peer_env(), code=1)
    finally:
        os.kill(stopped.pid, signal.SIGCONT)
    assert faults(found) == [(stopped.address, "silent")]
    (fault,) = [f for f in found["findings"] if f["level"] == "fault"]
    assert "stands still" in fault["said"] and "PEER_PORT" not in fault["fix"]


def test_the_doctor_reports_another_program_on_the_port(peer_env, ports):
    """The doctor tells it from a stopped worker, because a worker also has the port for UDP."""
    with socket.create_server(("127.0.0.1", ports.base)):
        found = told("doctor", env=peer_env(), code=1)
    assert faults(found) == [(f"127.0.0.1:{ports.base}", "foreign")]


@pytest.fixture
def pair():
    if REASON:
        pytest.skip(REASON)
    made = namespaces.Hosts(2)
    yield made
    made.close()


@pytest.fixture
def far(pair, launch):
    """far(**changes) starts a worker on host 1. far.env(host) has the settings for a host."""
    fleet = new_fleet(PEER_PORT=7946, PEER_PORT_RANGE=4, PEER_TIMEOUT=1)

    def env(i, **changes):
        return fleet | {"PEERS": pair.address(1 - i), "PEER_ADVERTISE_ADDR": pair.address(i)} | changes

    def start(**changes):
        return started([launch(env(1, **changes), pair.command(1, *COMMAND))])[0]

    start.env = env
    return start


PEER = "10.77.0.2:7946"


def near(pair, far, code=1, **changes):
    """Run the doctor on host 0."""
    return told("doctor", env=far.env(0, **changes), host=pair.command(0), code=code)


def rules(pair, i, *lines):
    namespaces.run(*pair.command(i, "nft", "add table inet wrong; "
        "add chain inet wrong in { type filter hook input priority 0; }; "
        + "; ".join(f"add rule inet wrong in {line}" for line in lines)))  # fmt: skip


def test_the_doctor_finds_no_fault_between_two_healthy_hosts(pair, far):
    far()
    found = near(pair, far, code=0)
    assert found["well"] and PEER in {f["about"] for f in found["findings"] if f["kind"] == "reached"}


@pytest.fixture
def public(pair):
    """Both hosts also have a public address, and the default route leads there."""
    for i in (0, 1):
        for line in ("link add public type veth peer name internet", "link set internet up",
                     "link set public up", f"addr add 203.0.113.{i + 1}/24 dev public", "route add default via 203.0.113.254"):  # fmt: skip
            namespaces.run("ip", "-n", pair.names[i], *line.split())


def test_hosts_with_a_public_default_route_meet_in_the_private_network_of_their_peers(pair, far, public):
    assert far(PEERS=pair.peers, PEER_ADVERTISE_ADDR="")("address") == PEER
    assert near(pair, far, code=0, PEER_ADVERTISE_ADDR="")["well"]


def test_the_doctor_reports_an_address_that_other_hosts_cannot_reach(pair, far, public):
    """PEERS has a name, which resolves after this host has chosen its address. (This one needs no name server.)"""
    far()
    found = near(pair, far, PEERS="0x0a4d0002", PEER_ADVERTISE_ADDR="")
    assert faults(found) == [("this host", "address")] and "PEER_ADVERTISE_ADDR" in str(found)


@pytest.mark.parametrize(
    "where, rule, kind, says",
    [
        (1, "udp dport 7946-7949 drop", "udp-out", "UDP to it is lost"),
        (0, "udp dport 7946-7949 drop", "udp-in", "UDP from it"),
        (0, "tcp dport 7946-7949 drop", "tcp-in", "can't open a TCP connection"),
    ],
)
def test_the_doctor_names_a_closed_port_and_its_direction(pair, far, where, rule, kind, says):
    far()
    rules(pair, where, rule)
    found = near(pair, far)
    assert faults(found) == [(PEER, kind)]
    (fault,) = [f for f in found["findings"] if f["level"] == "fault"]
    assert says in fault["said"] and "7946-7949" in fault["fix"]


@pytest.mark.parametrize(
    "rule, kind, says",
    [
        ("tcp dport 7946-7949 drop", "tcp-out", "no answer"),
        ("tcp dport 7946-7949 reject with icmpx type host-unreachable", "tcp-out", "No route to host"),
        ("tcp dport 7946-7949 reject with tcp reset", "nobody", "refused"),
    ],
)
def test_the_doctor_tells_a_firewall_from_a_host_without_workers(pair, far, rule, kind, says):
    far()
    rules(pair, 1, rule)
    found = near(pair, far)
    assert faults(found) == [("10.77.0.2", kind)]
    assert says in str(found)


def test_the_doctor_reports_another_secret(pair, far):
    far(PEER_SECRET=secrets.token_hex(32))
    assert faults(near(pair, far)) == [(PEER, "secret")]


def test_the_doctor_accepts_two_secrets_during_a_rotation(pair, far):
    far()
    own = far.env(0)["PEER_SECRET"]
    new = secrets.token_hex(32)
    assert near(pair, far, code=0, PEER_SECRET=f"{own},{new}")["well"]


@pytest.mark.parametrize("here, there", [("prefer", "false"), ("true", "prefer")])
def test_the_doctor_accepts_prefer_beside_either_mode(pair, far, here, there):
    far(PEER_ENCRYPTION=there)
    assert near(pair, far, code=0, PEER_ENCRYPTION=here)["well"]


@pytest.mark.parametrize("change, kind", [({"PEER_LABEL": "other"}, "label"),
                                          ({"PEER_ENCRYPTION": "true"}, "mode")])  # fmt: skip
def test_the_doctor_reports_another_label_and_another_mode(pair, far, change, kind):
    far(**change)
    assert faults(near(pair, far, PEER_ENCRYPTION="false")) == [(PEER, kind)]


@pytest.mark.parametrize("skew, way", [("+40", "ahead of"), ("-40", "behind")])
def test_the_doctor_reports_a_clock_that_is_40_seconds_off(pair, far, skew, way):
    library = next(iter(sorted(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))), None)
    if library is None:
        pytest.skip("libfaketime is not installed")
    # not through the program `faketime`, which would be the parent of the worker
    far(LD_PRELOAD=str(library), FAKETIME=f"{skew}s", FAKETIME_DONT_FAKE_MONOTONIC="1")
    found = near(pair, far)
    assert faults(found) == [(PEER, "clock")]
    (said,) = [f["said"] for f in found["findings"] if f["kind"] == "clock"]
    assert re.search(rf"\b(3[6-9]|4[0-4]) s {way} this host's", said)


def test_the_doctor_reports_that_this_host_does_not_allow_the_peer(pair, far):
    far()
    found = near(pair, far, PEER_ALLOW_CIDR="10.77.0.1/32,192.168.0.0/16")
    assert faults(found) == [(PEER, "cidr")] and "this host's PEER_ALLOW_CIDR" in str(found)


def test_the_doctor_reports_that_the_peer_does_not_allow_this_host(pair, far):
    far(PEER_ALLOW_CIDR="10.77.0.2/32,192.168.0.0/16")
    found = near(pair, far)
    assert faults(found) == [(PEER, "cidr")] and "its PEER_ALLOW_CIDR" in str(found)


def test_hosts_with_a_round_trip_of_90_ms_are_one_fleet(pair, far):
    pair.move_away(1, 90)
    far()
    found = told("status", env=far.env(0), host=pair.command(0))
    assert [m["address"] for m in found["members"]] == [PEER] and found["agree"]


def test_a_peer_with_a_round_trip_of_900_ms_is_reported_as_too_slow(pair, far, launch):
    pair.move_away(1, 900)
    far()
    here = launch(far.env(0), pair.command(0, *COMMAND))
    here("astart")
    until(lambda: here("state") == "ready")
    found = told("status", env=far.env(0), host=pair.command(0), code=1)
    assert [(m["address"], m["state"]) for m in found["members"]] == [
        ("10.77.0.1:7946", "ready"), (PEER, "apart")]  # fmt: skip
    _, out, _ = peerage("status", env=far.env(0), host=pair.command(0))
    said = re.search(r"10\.77\.0\.2:7946 .* too slow: a round trip takes (\d+) ms", out)
    assert said and 850 <= int(said[1]) < 2000, out     # the wire rounds its delays
    assert (PEER, "slow") in faults(near(pair, far))
    until(lambda: "too slow, a round trip takes" in here.log.read_text())


def test_status_names_the_member_that_sees_other_members(stack, launch):
    """PEER_ALLOW_CIDR of the first of three hosts leaves out the third. So only the first does not see the
    third."""
    if REASON:
        pytest.skip(REASON)
    made, workers = namespaces.Hosts(3), []
    stack.callback(made.close)
    fleet = new_fleet(PEERS=made.address(1))

    def env(i, **changes):
        return fleet | {"PEER_ADVERTISE_ADDR": made.address(i)} | changes

    lists = [{"PEER_ALLOW_CIDR": f"{made.address(0)}/32,{made.address(1)}/32"}, {}, {}]
    for i in (1, 0, 2):
        workers += started([launch(env(i, **lists[i]), made.command(i, *COMMAND))])
    until(lambda: [sum(not m["observer"] for m in worker("members")) for worker in workers] == [3, 2, 3])
    found = told("status", env=env(1), host=made.command(1), code=1)
    assert not found["agree"]
    differs = {m["address"]: m["lacks"] for m in found["members"] if m["lacks"] or m["extra"]}
    assert differs == {"10.77.0.1:7946": ["10.77.0.3:7946"]}
    code, out, _ = peerage("status", env=env(1), host=made.command(1))
    assert code == 1 and "SOME SEE OTHER MEMBERS" in out
    (line,) = [line for line in out.splitlines() if line.startswith("10.77.0.1:7946")]
    assert line.endswith("lacks 10.77.0.3:7946")


def test_commands_work_with_accents_in_an_ascii_locale(fleet, peer_env, tmp_path):
    label = f"café {secrets.token_hex(4)}"
    fleet(1, PEER_LABEL=label)
    env = peer_env(PEER_LABEL=label, LC_ALL="C", PYTHONUTF8=0, PYTHONCOERCECLOCALE=0)
    assert told("owner", "crème", env=env)["channel"] == "crème"
    (tmp_path / "env").write_text(f"PEER_LABEL={label}", encoding="utf-8")
    _, out, errors = peerage("doctor", "--env-file", tmp_path / "env", env=env)
    assert 'label "caf\\xe9 ' in out and not errors
    (tmp_path / "env").write_text(f"PEER_STATE_DIR={tmp_path}/é", encoding="utf-8")
    code, _, errors = peerage("status", "--env-file", tmp_path / "env", env=env)
    assert code == 2 and "PYTHONUTF8=1" in errors
