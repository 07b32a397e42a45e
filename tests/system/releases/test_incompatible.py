"""A node refuses a worker older than the last release, and its log, `doctor` and `status` say what to do."""

import itertools
import json
import subprocess
import sys

import pytest
from rig import Worker, joined, until
from rig.releases import FIRST, LAST, PRESENT, PROTOCOL_1, V0_2, V0_13, python

pytestmark = pytest.mark.timeout(600)  # the first run builds the releases

ADVICE = "Upgrade through 0.14.0, or stop the whole fleet first"
KEYS = [f"key-{number}" for number in range(60)]
IDLE_WORKER = """
import peerage, time
peers = peerage.Peers.from_env().start()
print(peers.address, flush=True)
time.sleep(600)
"""


@pytest.fixture(params=[1, 2], ids=["one host", "two hosts"])
def hosts(request):
    return [f"127.0.0.{1 + number}" for number in range(request.param)]


@pytest.fixture
def start(hosts, peer_env, tmp_path, request):
    """start(release) -> a started worker on the next host."""
    numbers = itertools.count()

    def start(release):
        number = next(numbers)
        host = hosts[number % len(hosts)]
        env = peer_env(PEER_LISTEN=host, PEER_ADVERTISE_ADDR=host, PEERS=",".join(hosts), PEER_TIMEOUT=3)
        program = python(release, "import release_worker; release_worker.main()")
        worker = Worker(env, tmp_path / f"{number}-{release}.log", program)
        request.addfinalizer(worker.end)
        worker.env = env
        worker("start")
        worker.address = until(lambda: [member["address"] for member in worker("members") if member["self"]])[0]
        return worker

    return start


def ask(command, env):
    done = subprocess.run(
        [sys.executable, "-m", "peerage", command, "--json"], env=env, capture_output=True, check=False
    )
    assert done.returncode == 1, done
    return json.loads(done.stdout)


def advised_against(env):
    """Return the addresses for which `doctor` gives the advice."""
    faults = [found for found in ask("doctor", env)["findings"] if found["level"] == "fault"]
    return [found["about"] for found in faults if found["kind"] == "release" and ADVICE in found["fix"]]


def states(env):
    return {member["address"]: member["state"] for member in ask("status", env)["members"]}


def members_of(worker):
    return {member["address"] for member in worker("members") if not member["observer"]}


def await_refusal(new, old):
    line = f"{old.address}: it runs a release before 0.14.0. {ADVICE}"
    until(lambda: line in new.log.read_text(), what="the refusal was not logged")


@pytest.mark.parametrize("order", [(V0_13, PRESENT), (PRESENT, V0_13)], ids=["old first", "new first"])
def test_a_worker_of_0_13_and_this_release_stay_apart(start, order):
    workers = {release: joined([start(release)])[0] for release in order}
    old, new = workers[V0_13], workers[PRESENT]
    await_refusal(new, old)
    new("call", "copies", "set_many", dict.fromkeys(KEYS, "new"))
    old("call", "copies", "set_many", dict.fromkeys(KEYS[::2], "old"))
    assert new("read", "copies", KEYS) == dict.fromkeys(KEYS, "new")
    assert old("read", "copies", KEYS[1::2]) == dict.fromkeys(KEYS[1::2])
    assert advised_against(new.env) == [old.address]
    assert states(new.env) == {old.address: "incompatible", new.address: "ready"}
    assert (members_of(old), members_of(new)) == ({old.address}, {new.address})


@pytest.mark.parametrize("order", [(V0_13, PRESENT), (PRESENT, V0_13)], ids=["old first", "new first"])
def test_a_worker_of_0_13_that_has_joined_through_the_last_release_is_no_member(start, order):
    between, first = joined([start(LAST), start(order[0])])
    workers = dict(zip(order, (first, start(order[1])), strict=True))
    old, new = workers[V0_13], workers[PRESENT]
    await_refusal(new, old)
    until(lambda: members_of(between) == members_of(old) == {old.address, between.address, new.address})
    assert members_of(new) == {between.address, new.address}
    assert advised_against(new.env) == [old.address]

    old("call", "copies", "set_many", dict.fromkeys(KEYS, "old"))
    before = old("stats")
    assert all(new("load", f"loaded-{key}", key) == key for key in KEYS)
    after = old("stats")
    assert [after[name] - before[name] for name in ("served_hits", "served_misses", "served_loads")] == [0, 0, 0]

    old("close")
    joined([between, new])
    new("call", "copies", "set_many", dict.fromkeys(KEYS, "new"))
    assert between("read", "copies", KEYS) == dict.fromkeys(KEYS, "new")


@pytest.mark.parametrize("order", [(LAST, PRESENT), (PRESENT, LAST)], ids=["old first", "new first"])
def test_the_last_release_joins_and_is_told_from_this_release_by_its_protocol(start, order):
    (first,) = joined([start(order[0])])
    first("call", "copies", "set_many", dict.fromkeys(KEYS, 1))
    second = start(order[1])
    assert second("read", "copies", KEYS) == dict.fromkeys(KEYS, 1)
    joined([first, second])
    told = subprocess.check_output([sys.executable, "-m", "peerage", "status", "--json"], env=first.env)
    protocols = {member["address"]: member["protocol"] for member in json.loads(told)["members"]}
    expected = {LAST: [3, 4], PRESENT: [4, 5]}
    assert protocols == {first.address: expected[order[0]], second.address: expected[order[1]]}
    assert "Refused" not in first.log.read_text() + second.log.read_text()


def test_a_command_of_0_13_is_refused_and_the_worker_logs_why(start):
    (new,) = joined([start(PRESENT)])
    new("call", "copies", "set_many", dict.fromkeys(KEYS, "new"))
    program = python(V0_13, "import runpy; runpy.run_module('peerage', run_name='__main__')")
    done = subprocess.run([*program, "clear", "copies"], env=new.env, capture_output=True, check=False)
    assert done.returncode == 1, done
    assert ADVICE in new.log.read_text()
    assert new("read", "copies", KEYS) == dict.fromkeys(KEYS, "new")


@pytest.mark.parametrize("release", [FIRST, PROTOCOL_1, V0_2])
def test_the_first_releases_are_named_too(release, spawn, peer_env, worker):
    env = peer_env()
    old = spawn(python(release, IDLE_WORKER), env=env, stdout=subprocess.PIPE, stderr=None, text=True)
    address = old.stdout.readline().strip()
    assert advised_against(env) == [address]
    assert states(env) == {address: "incompatible"}
    new = worker()
    new("start")
    until(lambda: ADVICE in new.log.read_text(), what="the refusal was not logged")
    assert len(new("members")) == 1
