"""Workers of one host tell each other of writes through shared memory. See also native/tests/cache/test_posts.c."""

import os
import signal
import sys
from pathlib import Path

import pytest
from rig import settled, started, until
from rig.cluster import stalled
from rig.processes import descriptors_of
from rig.windows import PROGRAM

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="posts need Linux")
COMMAND = [sys.executable, "-c", PROGRAM]
INVALIDATIONS = [("delete", "home"), ("delete_many", ["home", "other"]), ("invalidate_tag", "news"), ("clear",)]


@pytest.fixture
def workers(worker):
    """workers(count, **changes) -> a settled fleet of window_worker.py, whose first worker has posted a write."""

    def start(count, **changes):
        fleet = settled(started([worker(COMMAND, **changes) for _ in range(count)]))
        until(lambda: is_posted(fleet[0], "invalidate_tag", "first"))
        return fleet

    return start


def is_posted(writer, *write):
    """Write, and return whether the writer has posted that itself."""
    before = writer("stats")["writes_posted"]
    writer("call", "pages", *write)
    return writer("stats")["writes_posted"] > before


def spread_copies(fleet):
    fleet[0]("call", "pages", "set", "home", "old", tags=["news"])
    assert [one("call", "pages", "get", "home") for one in fleet * 3] == ["old"] * 3 * len(fleet)


def bells_of(pid):
    return Path(f"/proc/{pid}/maps").read_text().count("peerage-bell")


def test_every_worker_sees_a_posted_write_at_its_next_read(workers):
    fleet = workers(4)
    for writer in fleet:
        for write, left in [*((write, None) for write in INVALIDATIONS), (("set", "home", "new"), "new")]:
            spread_copies(fleet)
            acknowledged, unreached, _ = writer("call", "pages", *write)
            assert (len(acknowledged), unreached) == (4, [])
            assert [one("call", "pages", "get", "home") for one in fleet] == [left] * 4, write
    assert all(one("stats")["writes_posted"] for one in fleet)


def test_stalled_workers_delay_no_invalidation_and_apply_it_when_they_resume(workers):
    writer, *others = fleet = workers(3, PEER_TIMEOUT="60")
    spread_copies(fleet)
    with stalled(others):
        acknowledged, unreached, _ = writer("call", "pages", "invalidate_tag", "news")
        reads = [one.ask("call", "pages", "get", "home") for one in others]
    assert (len(acknowledged), unreached) == (3, [])
    assert [read.result(60) for read in reads] == [None, None]


def test_the_posts_of_a_killed_writer_take_effect(workers):
    writer, *others = fleet = workers(3, PEER_TIMEOUT="60")
    spread_copies(fleet)
    with stalled(others):
        assert is_posted(writer, "invalidate_tag", "news")
        os.kill(writer.pid, signal.SIGKILL)
    assert [one("call", "pages", "get", "home") for one in others] == [None, None]
    until(lambda: [bells_of(one.pid) for one in others] == [2, 2], what="the killed worker's bell stays mapped")


def test_more_writes_than_a_ring_holds_reach_an_idle_worker(workers):
    writer, *others = workers(3)
    keys = [f"{number:0500}" for number in range(600)]
    writer("each", "pages", "set", keys, "old")
    assert [set(one("each", "pages", "get", keys)) for one in others] == [{"old"}] * 2
    writer("each", "pages", "delete", keys)
    assert [set(one("each", "pages", "get", keys)) for one in others] == [{None}] * 2


@pytest.mark.parametrize("changes", [{"PEER_UNIX_SOCKETS": "false"}, {"PEER_ROLE": "guest"}], ids=["worker", "guest"])
def test_a_member_without_shared_memory_gets_a_message(workers, worker, changes):
    fleet = workers(3)
    (outsider,) = started([worker(COMMAND, **changes)])
    until(lambda: all(len(one("members")) == 4 for one in [*fleet, outsider]))
    for write in INVALIDATIONS:
        spread_copies([*fleet, outsider])
        fleet[0]("call", "pages", *write)
        until(lambda: outsider("call", "pages", "get", "home") is None, what=f"{write} did not reach it")
    assert bells_of(outsider.pid) == 0


def test_nobody_can_shrink_a_bell_and_a_closed_worker_offers_none(workers):
    fleet = workers(2)
    (descriptor,) = descriptors_of(fleet[0].pid, "peerage-bell")
    with open(descriptor, "r+b", buffering=0) as reopened, pytest.raises(PermissionError):
        os.ftruncate(reopened.fileno(), 0)
    fleet[0]("close")
    assert descriptors_of(fleet[0].pid, "peerage-bell") == []
