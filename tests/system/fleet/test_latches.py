"""Workers of one host write keys without copies under latches (locks in shared memory).

native/tests/cache/test_latches.c tests the rules.
"""

import sys

import pytest
from rig import settled, started, until
from rig.windows import PROGRAM, key_of

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="latches need Linux")
COMMAND = [sys.executable, "-c", PROGRAM]
KEYS = [f"key{number}" for number in range(600)]


@pytest.fixture
def workers(worker, tmp_path):
    """workers(count, **changes) -> a settled fleet of window_worker.py whose journal is complete."""

    def start(count, **changes):
        state = str(tmp_path / "state")
        fleet = settled(started([worker(COMMAND, PEER_STATE_DIR=state, **changes) for _ in range(count)]))
        until(lambda: {one("stats")["journal_state"] for one in fleet} == {1})
        return fleet

    return start


def until_latched(writer, key):
    """Wait until the writer, which is no replica of the key, sets it without a request."""
    until(lambda: writer("read", "set", key, "first")[2] == 0 and writer("stats")["writes_latched"])


def test_a_write_needs_no_request_and_each_worker_sees_it(workers):
    owner, backup, writer, _ = fleet = workers(4)
    key, latched = key_of(owner, backup), set()

    def write(verb, *value):
        """Write the key, and return the call's result and what all workers then read."""
        before = writer("stats")["writes_latched"]
        result, _, requests = writer("read", verb, key, *value)
        if not requests and writer("stats")["writes_latched"] > before:
            latched.add(verb)
        return result, {one("call", "sessions", "get", key) for one in reversed(fleet)}

    def has_latched_each_verb():  # on a busy machine, a write may find a replica with a stale view
        assert write("add", "first") == (True, {"first"})
        (acknowledged, unreached, existed), values = write("set", "second")
        assert existed
        assert (set(acknowledged), unreached, values) == ({owner.address, backup.address}, [], {"second"})
        (_, _, existed), values = write("delete")
        assert (existed, values) == (True, {None})
        return latched == {"add", "set", "delete"}

    until(has_latched_each_verb)


def test_of_racing_adds_and_deletes_one_wins_for_each_key(workers):
    fleet = workers(4)
    until_latched(fleet[2], key_of(*fleet[:2]))

    def race(*write):
        jobs = [one.ask("each", "sessions", *write) for one in fleet]
        return zip(*(job.result(120) for job in jobs), strict=True)

    assert {sum(results) for results in race("add", KEYS, 1)} == {1}
    assert {sum(existed for _, _, existed in reports) for reports in race("delete", KEYS)} == {1}


def test_confirmed_writes_outlive_a_kill_of_all_workers(workers):
    writer, *others = fleet = workers(3)
    until_latched(writer, key_of(*others))
    deleted, replaced, added = KEYS[:200], KEYS[200:400], KEYS[400:]
    others[0]("each", "sessions", "set", deleted + replaced, "old")
    before = writer("stats")["writes_latched"]
    writer("each", "sessions", "delete", deleted)
    writer("each", "sessions", "set", replaced, "new")
    writer("each", "sessions", "add", added, "new")
    assert writer("stats")["writes_latched"] > before
    for one in fleet:
        one.process.kill()
    for one in fleet:
        one.end()
    assert workers(1)[0]("each", "sessions", "get", KEYS) == [None] * 200 + ["new"] * 400


def test_more_sets_than_a_ring_holds_reach_idle_replicas(workers):
    writer, *others = workers(3, PEER_TIMEOUT="60")
    until_latched(writer, key_of(*others))
    writer("each", "sessions", "set", KEYS, "x" * 8000)
    assert [set(one("each", "sessions", "get", KEYS)) for one in others] == [{"x" * 8000}] * 2
