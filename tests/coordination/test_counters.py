"""Counters that add up over all nodes, and limits that are made of them.

The tests of a limit send 1,000 requests of one client to six nodes, and 100 of them may pass.
"""

import asyncio
import os
import subprocess
import sys
import threading
import time

import peerage
import pytest
from rig import joined, until
from rig.redis_server import PROGRAM

needs_redis = pytest.mark.skipif(PROGRAM is None, reason="no redis-server")
NODES, LIMIT, REQUESTS = 6, 100, 1000
WINDOW = 300
ROUND = 40          # requests between two exchanges of counts: fewer than these pass beyond the limit


@pytest.fixture(autouse=True)
def within_one_hour():
    """Windows of an hour begin with the hours of the clock. No test may run across that moment."""
    left = 3600 - time.time() % 3600
    if left < 30:
        time.sleep(left + 0.1)


def fresh_window(least):
    """The length of a window that has just begun, so that no test waits for one: `least` seconds, or up to
    an eighth more."""
    now_ms = time.time_ns() // 10**6
    return min(range(int(least * 1000), int(least * 1125)), key=lambda ms: now_ms % ms) / 1000


def rush(workers, midway=None, how="atake_many"):
    """Send the requests to all nodes, in rounds. After each, wait until every node knows the sum. Return how many
    passed."""
    window = fresh_window(WINDOW)
    alive, through = list(workers), 0
    for _ in range(REQUESTS // ROUND):
        if midway and through >= LIMIT // 2:
            alive, midway = midway(alive), None
        asked = [worker.ask(how, "clients", window, "one client", LIMIT, len(range(i, ROUND, len(alive))))
                 for i, worker in enumerate(alive)]
        through += sum(sum(future.result(60)) for future in asked)
        until(lambda: all(w("counter_total", "clients", window, "one client") >= min(through, LIMIT) for w in alive))
    assert midway is None
    return through


# -- one process ----------------------------------------------------------------------------


def test_a_process_without_peers_counts_alone():
    peers = peerage.Peers(enable_peers=False)
    hits = peers.counter("hits", window=60)
    after_a_boundary_of_seconds = hits.ends_in()
    if after_a_boundary_of_seconds < 5:
        time.sleep(after_a_boundary_of_seconds + 0.01)
    assert hits.total("durov") == 0
    assert hits.add("durov") == 1
    assert hits.add(b"durov", 4) == 5
    assert peers.counter("hits", window=60).total("durov") == 5
    assert peers.counter("hits", window=61).total("durov") == 0
    assert peers.counter("others", window=60).total("durov") == 0
    assert hits.total("another") == 0


def test_take_counts_only_what_is_within_the_limit():
    visits = peerage.Peers(enable_peers=False).counter("visits", window=3600)
    assert [bool(visits.take("a", 3)) for _ in range(5)] == [True, True, True, False, False]
    assert visits.total("a") == 3
    refused = visits.take("a", 10, 8)
    assert (refused, refused.total) == (0, 3)
    assert visits.take("a", 11, 8).total == 11
    assert not visits.take("b", 0)


def test_each_window_starts_at_zero():
    short = peerage.Peers(enable_peers=False).counter("short", window=0.3)
    assert short.add("a", 7) == 7
    assert 0 < short.ends_in() <= 0.3
    time.sleep(short.ends_in() + 0.01)
    assert short.total("a") == 0


def test_the_async_methods_count_the_same():
    async def story():
        async with peerage.Peers(enable_peers=False) as peers:
            visits = peers.counter("visits", window=3600)
            taken = [await visits.atake("a", 2) for _ in range(3)]
            return taken, await visits.atotal("a"), visits.total("a")

    assert asyncio.run(story()) == ([1, 1, 0], 2, 2)


@pytest.mark.parametrize(
    "call, error",
    [
        (lambda t, p: t.add("a", True), TypeError),
        (lambda t, p: t.take("a", True), TypeError),
        (lambda t, p: t.take("a", 5, False), TypeError),
        (lambda t, p: t.add("a", 10**5000), ValueError),
        (lambda t, p: p.counter("x", window=None), TypeError),
        (lambda t, p: p.counter("x", window="soon"), ValueError),
        (lambda t, p: p.counter("x", window=10**400), ValueError),
        (lambda t, p: p.counter("x", window=float("nan")), ValueError),
        (lambda t, p: p.counter(5), TypeError),
        (lambda t, p: t.add("k" * 1025), peerage.TooBigError),
        (lambda t, p: t.add(3), TypeError),
        (lambda t, p: t.add("a", -1), ValueError),
        (lambda t, p: t.add("a", 1.0), TypeError),
        (lambda t, p: t.take("a", -1), ValueError),
        (lambda t, p: t.take("a", 2**60), ValueError),
        (lambda t, p: p.counter("", window=1), ValueError),
        (lambda t, p: p.counter("n" * 256, window=1), ValueError),
        (lambda t, p: p.counter("x", window=0), ValueError),
        (lambda t, p: p.counter("x", window=float("inf")), ValueError),
        (lambda t, p: p.counter("x", window=2**32), ValueError),
    ],
)
def test_wrong_arguments_of_a_counter_are_refused(call, error):
    peers = peerage.Peers(enable_peers=False)
    hits = peers.counter("hits", window=3600)
    hits.add("a", 3)
    with pytest.raises(error) as caught:
        call(hits, peers)
    assert type(caught.value) is error
    assert "\n" not in str(caught.value) and len(str(caught.value)) < 200
    assert hits.total("a") == 3


def test_keys_beyond_the_maximum_share_their_counts():
    """So a client that invents a name for each request can't fill the memory."""
    peers = peerage.Peers(enable_peers=False)
    visits = peers.counter("visits", window=86400)
    for i in range(100_000):
        assert visits.take(f"client {i}", 100)
    assert peers.stats()["counter_keys"] == 65_536
    assert peers.stats()["counter_shared"] == 100_000 - 65_536
    assert visits.add("client 1") == 2 and visits.add("client 99999") >= 2


# -- a fleet --------------------------------------------------------------------------------


def test_every_node_knows_the_sum_of_all_nodes(fleet):
    workers = fleet(3)
    for i, worker in enumerate(workers):
        worker("counter_add", "hits", 3600, "durov", 1 + i)
    for worker in workers:
        until(lambda: worker("counter_total", "hits", 3600, "durov") == 6)


def test_a_limit_holds_for_all_nodes_together(fleet):
    through = rush(fleet(NODES))
    assert LIMIT <= through < LIMIT + ROUND


def test_a_limit_holds_while_a_node_is_killed(fleet):
    def kill(alive):
        alive[0].end()
        return alive[1:]

    through = rush(fleet(NODES), kill)
    assert LIMIT <= through < LIMIT + ROUND


def test_a_new_node_learns_the_counts_of_dead_nodes(fleet, worker):
    workers = fleet(3)
    workers[2]("counter_add", "hits", 3600, "durov", 40)
    workers[1]("counter_add", "hits", 3600, "durov", 2)
    for one in workers:
        until(lambda: one("counter_total", "hits", 3600, "durov") == 42)
    workers[2].end()
    until(lambda: len(workers[0]("members")) == 2)
    late = worker()
    late("astart")
    joined([*workers[:2], late])
    until(lambda: late("counter_total", "hits", 3600, "durov") == 42)


def test_nothing_is_sent_while_nothing_is_counted(fleet):
    workers = fleet(2)
    workers[0]("counter_add", "hits", 3600, "durov", 1)
    until(lambda: workers[1]("counter_total", "hits", 3600, "durov") == 1)

    def is_quiet():
        before = workers[0]("stats")["counter_pages_sent"]
        time.sleep(2.5)         # more than two rounds
        return workers[0]("stats")["counter_pages_sent"] == before > 0

    until(is_quiet)


def test_counts_from_before_the_start_are_sent_after_it(fleet, worker):
    [first] = fleet(1)
    late = worker()
    late("counter_add", "hits", 3600, "durov", 4)
    assert late("state") == "new"       # counting starts nothing
    late("astart")
    until(lambda: first("counter_total", "hits", 3600, "durov") == 4)


ADDS = "import peerage; hits = peerage.counter('hits', window=3600); hits.add('durov', 3); hits.add('durov')"


def test_the_counts_of_a_script_reach_the_workers(fleet, peer_env):
    [first] = fleet(1)
    for _ in range(8):      # each ends right after its last add
        subprocess.run([sys.executable, "-c", ADDS], env=peer_env(), check=True, timeout=60)
    until(lambda: first("counter_total", "hits", 3600, "durov") == 32)


@needs_redis
def test_the_counts_of_a_script_reach_redis(redis, peer_env):
    env = peer_env(ENABLE_PEERS="false", PEER_REDIS_URL=redis.url)
    subprocess.run([sys.executable, "-c", ADDS], env=env, check=True, timeout=60)
    assert [redis("GET", key) for key in redis.keys("*:counter:*")] == [b"4"]


@pytest.fixture
def late_redis(redis):
    """A Redis that answers a new connection only after half a second."""
    redis.stop()
    resuming = threading.Timer(0.5, redis.go_on)
    resuming.start()
    yield redis
    resuming.join()


@needs_redis
@pytest.mark.parametrize("timeout", [0.01, 10])
def test_adds_before_the_first_connection_reach_redis(late_redis, secret, timeout):
    peers = peerage.Peers(enable_peers=False, redis_url=late_redis.url, secret=secret, timeout=timeout)
    hits = peers.counter("hits", window=3600)
    hits.add("durov", 3)
    hits.add("durov")
    peers.close()
    assert [late_redis("GET", key) for key in late_redis.keys("*:counter:*")] == [b"4"]


@needs_redis
@pytest.mark.parametrize("is_async", [False, True])
def test_a_take_before_the_first_connection_keeps_the_limit(redis, secret, request, is_async):
    settings = {"enable_peers": False, "redis_url": redis.url, "secret": secret, "timeout": 10}
    with peerage.Peers(**settings) as first:
        assert first.counter("hits", window=3600).take("durov", 1)
    request.getfixturevalue("late_redis")
    second = peerage.Peers(**settings)
    hits = second.counter("hits", window=3600)
    try:
        assert not (asyncio.run(hits.atake("durov", 1)) if is_async else hits.take("durov", 1))
    finally:
        second.close(0)


@needs_redis
@pytest.mark.timeout(50)  # below the node's timeout
def test_a_take_waits_no_longer_for_a_redis_that_refuses_the_first_connection(ports, secret):
    peers = peerage.Peers(enable_peers=False, redis_url=f"redis://127.0.0.1:{ports.base}", secret=secret, timeout=60)
    hits = peers.counter("hits", window=3600)
    try:
        assert [bool(hits.take("durov", 1)) for _ in range(2)] == [True, False]
    finally:
        peers.close(0)


def test_a_node_that_leaves_sends_its_last_counts(fleet):
    stays, goes = fleet(2)
    goes("counter_add", "hits", 3600, "durov", 1)
    until(lambda: stays("counter_total", "hits", 3600, "durov") == 1)
    goes("add_and_close", "hits", 3600, "durov", 5)
    until(lambda: stays("counter_total", "hits", 3600, "durov") == 6)


def test_a_forked_child_starts_counting_at_zero():
    hits = peerage.Peers(enable_peers=False).counter("hits", window=3600)
    hits.add("durov", 5)
    child = os.fork()
    if child == 0:
        os._exit(hits.add("durov", 2))
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 2
    assert hits.total("durov") == 5


# -- with Redis -----------------------------------------------------------------------------


@needs_redis
def test_a_limit_is_exact_with_redis(fleet, redis):
    workers = fleet(NODES, REDIS_URL=redis.url, PEER_TIMEOUT=10)
    for one in workers:
        until(lambda: one("stats")["redis_state"] == 2)
    for how in ("atake_many", "take_many"):
        assert rush(workers, how=how) == LIMIT
        [key] = redis.keys("*:counter:*")
        assert int(redis("GET", key)) == LIMIT
        assert 0 < redis("PTTL", key) <= (WINDOW * 9 / 8 + 60) * 1000
        redis("DEL", key)


@needs_redis
def test_a_limit_holds_while_redis_is_killed(fleet, redis):
    def kill(alive):
        redis.kill()
        return alive

    workers = fleet(NODES, REDIS_URL=redis.url)
    for one in workers:
        until(lambda: one("stats")["redis_state"] == 2)
    through = rush(workers, kill)
    assert LIMIT <= through < LIMIT + ROUND


@needs_redis
def test_a_limit_holds_when_redis_loses_its_data(fleet, redis):
    def forget(alive):
        redis("FLUSHALL")
        return alive

    workers = fleet(NODES, REDIS_URL=redis.url)
    for one in workers:
        until(lambda: one("stats")["redis_state"] == 2)
    assert LIMIT <= rush(workers, forget) < LIMIT + ROUND


@needs_redis
def test_an_add_reaches_redis_in_the_background(redis, secret):
    with peerage.Peers(enable_peers=False, redis_url=redis.url, secret=secret, timeout=10) as peers:
        hits = peers.counter("hits", window=3600)
        assert hits.add("durov", 3) == 3
        until(lambda: [redis("GET", key) for key in redis.keys("*:counter:*")] == [b"3"])
        other = peerage.Peers(enable_peers=False, redis_url=redis.url, secret=secret, timeout=10).start()
        try:
            assert other.counter("hits", window=3600).total("durov") == 3
            assert other.counter("hits", window=3600).take("durov", 3) == 0
            assert other.counter("hits", window=3600).take("durov", 4).total == 4
        finally:
            other.close(0)


@needs_redis
def test_a_redis_that_hangs_costs_one_timeout_and_no_error(redis, secret):
    with peerage.Peers(
        enable_peers=False, redis_url=redis.url, secret=secret, timeout=1
    ) as peers:
        hits = peers.counter("hits", window=3600)
        assert hits.take("durov", 10)
        until(lambda: peers.stats()["redis_state"] == 2)
        before = peers.stats()["redis_timeouts"]
        redis.stop()
        try:
            begun = time.monotonic()
            assert hits.take("durov", 10)
            assert time.monotonic() - begun > 0.9
            until(lambda: peers.stats()["redis_timeouts"] == before + 1)
        finally:
            redis.go_on()


@needs_redis
def test_a_cancelled_take_does_not_disturb_the_others(redis, secret):
    async def story():
        async with peerage.Peers(
            enable_peers=False, redis_url=redis.url, secret=secret, timeout=10
        ) as peers:
            hits = peers.counter("hits", window=3600)
            assert await hits.atake("durov", 10)
            redis.stop()
            try:
                one = asyncio.create_task(hits.atake("durov", 10))
                two = asyncio.create_task(hits.atake("durov", 10))
                await asyncio.sleep(0.1)
                one.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await one
            finally:
                redis.go_on()
            return await two, await hits.atotal("durov")

    taken, total = asyncio.run(story())
    assert (taken, taken.total, total) == (1, 3, 3)     # Redis had already counted the cancelled one
