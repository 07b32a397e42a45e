"""A worker that has stalled serves nothing that was deleted meanwhile, and a sleep counts against each ttl."""

import contextlib
import subprocess
import sys
import time
from functools import partial

import pytest
from rig import until
from rig.cluster import Cluster, agree, preloading, stalled

KEYS = [f"k{i}" for i in range(8)]


@pytest.fixture
def workers(peer_env, tmp_path):
    with contextlib.closing(Cluster(peer_env(PEER_TIMEOUT=0.25), tmp_path)) as cluster:
        started = cluster.start([0] * 4)
        until(lambda: agree(started))
        yield started


def assert_unseen_after_a_stall(sleeper, poll, delete):
    """The sleeper reads in a loop, so its next read races with the news of the delete."""
    until(lambda: not sleeper("stats")["rebalancing"])
    polled = sleeper.ask(*poll)
    time.sleep(0.3)
    with stalled([sleeper]):
        delete()
        deleted_at = time.monotonic()
    assert polled.result(60) < deleted_at, poll


@pytest.mark.both_ways
def test_a_worker_that_resumes_serves_no_deleted_copy(workers):
    writer, *_, sleeper = workers
    for delete in ("delete_many", KEYS), ("clear",):
        writer("each", "pages", "set", KEYS, "in")
        assert_unseen_after_a_stall(sleeper, ("poll", "pages", "get", KEYS), partial(writer, "call", "pages", *delete))


@pytest.mark.both_ways
@pytest.mark.parametrize(
    "cache, read, value",
    [
        ("pages", "get_many", "in"),
        ("pages", "aget", "in"),
        ("pages", "get", {str(i): [i] for i in range(100)}),
        ("sessions", "get", "in"),
        ("sessions", "get_many", "in"),
    ],
    ids=["batch", "async", "kept object", "replica or window", "batch without copies"],
)
def test_no_way_to_a_local_hit_finds_a_deleted_value(workers, cache, read, value):
    writer, *_, sleeper = workers
    writer("each", cache, "set", KEYS, value, tags=["users"])
    assert_unseen_after_a_stall(
        sleeper, ("poll", cache, read, KEYS), lambda: writer("call", cache, "invalidate_tag", "users")
    )


@pytest.mark.both_ways
def test_a_worker_that_resumes_serves_no_invalidated_result(workers):
    writer, *_, sleeper = workers
    for key in KEYS[:3]:
        assert_unseen_after_a_stall(
            sleeper, ("poll_result", key), lambda: writer("call", "pages", "invalidate_tag", "versions")
        )


def test_a_worker_whose_gil_is_held_confirms_deletes(workers):
    writer, *_, busy = workers
    writer("each", "pages", "set", KEYS, "in")
    assert busy("each", "pages", "get", KEYS) == ["in"] * len(KEYS)
    read = busy.ask("hold_gil", 3, "pages", KEYS)
    time.sleep(0.5)
    _, unreached, existed = writer("call", "pages", "delete_many", KEYS)
    assert existed and not unreached
    assert read.result(60) == [None] * len(KEYS)


def test_a_short_stall_without_writes_drops_no_copy(workers):
    writer, *_, sleeper = workers
    writer("each", "pages", "set", KEYS, "in")
    until(lambda: not any(worker("stats")["rebalancing"] for worker in workers))
    sleeper("each", "pages", "get", KEYS)
    entries = sleeper("stats")["entries"]
    with stalled([sleeper]):
        time.sleep(0.5)
    until(lambda: not sleeper("stats")["rebalancing"])
    assert sleeper("stats")["entries"] == entries


SLEEPER = """
import ctypes, itertools, peerage

cache, runs = peerage.cache(ttl="1h"), itertools.count()
token = cache.cached(lambda: str(next(runs)))
for _ in range(5):
    cache.set_many({"small": "in", "kept": {str(i): [i] for i in range(100)}})
    cache.set("lasting", "in", ttl="1d")
    before = {token() for _ in range(20) if cache.get("small") and cache.get("kept")}
    ctypes.CDLL(None).machine_sleep(7200)
    assert len(before) == 1 and token() not in before
    ctypes.CDLL(None).machine_sleep(7200)
    assert [cache.get(key) for key in ("small", "kept", "lasting")] == [None, None, "in"]
"""


@pytest.mark.skipif(sys.platform != "linux", reason="it preloads a library")
def test_a_sleep_of_the_machine_counts_against_each_ttl(peer_env, tmp_path):
    env = peer_env(ENABLE_PEERS="false") | preloading("machine_sleep", tmp_path)
    subprocess.run([sys.executable, "-c", SLEEPER], env=env, check=True, timeout=60)
