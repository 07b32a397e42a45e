"""Loads that wait for each other, and signal handlers that interrupt a question for the same key. They end
soon, and never wait until PEER_LOAD_TIMEOUT."""

import asyncio
import concurrent.futures
import os
import signal
import sys
import threading
import time

import pytest
from rig import Failed, until
from rig.workers import until_waiting

import peerage

NEVER = 3600        # the load timeout: a deadlock that is not detected outlasts the test


@pytest.fixture
def cache(peers):
    return peers.cache("c", ttl=60, load_timeout=NEVER)


def crossing(cache, key, other):
    def load():
        time.sleep(0.1)
        return crossing(cache, other, key)

    return cache.get_or_load(key, load)


async def acrossing(cache, key, other):
    async def load():
        await asyncio.sleep(0.1)
        return await acrossing(cache, other, key)

    return await cache.aget_or_load(key, load)


def test_two_threads_whose_loads_wait_for_each_other_get_an_error(cache):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        asked = [pool.submit(crossing, cache, *keys) for keys in ("ab", "ba")]
        errors = [a.exception(60) for a in asked]
    assert [type(e) for e in errors] == [peerage.RecursiveLoadError] * 2


def test_two_tasks_whose_loads_wait_for_each_other_get_an_error(cache):
    async def main():
        return await asyncio.gather(
            *(acrossing(cache, *keys) for keys in ("ab", "ba")), return_exceptions=True)

    errors = asyncio.run(main())
    assert [type(e) for e in errors] == [peerage.RecursiveLoadError] * 2


def test_a_cached_function_may_call_itself_with_other_arguments(cache):
    @cache.cached(name="fibonacci")
    def fibonacci(n):
        return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

    assert fibonacci(60) == 1548008755920 and fibonacci.cache_info().load == 61


def test_a_long_circle_of_functions_ends_soon(cache):
    @cache.cached(name="next")
    def following(n):
        return following((n + 1) % 20)

    @cache.cached(name="anext")
    async def afollowing(n):
        return await afollowing((n + 1) % 20)

    with pytest.raises((RecursionError, peerage.RecursiveLoadError)):
        following(0)
    with pytest.raises((RecursionError, peerage.RecursiveLoadError)):
        asyncio.run(afollowing(0))


def test_loads_that_only_read_each_others_key_finish(cache):
    def ask(key, other):
        def load():
            time.sleep(0.1)
            return [key, cache.get(other)]

        return cache.get_or_load(key, load)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        made = list(pool.map(ask, "ab", "ba"))
    assert [key for key, _ in made] == ["a", "b"]


@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize(
    "question", ["lookup crossing", "alookup acrossing", "closures_crossing", "crossing_gets"])
def test_loads_of_two_processes_that_wait_for_each_other_end_soon(fleet, nodes, question):
    """Whichever node owns the keys, and whichever node loads them."""
    workers = fleet(nodes, PEER_LOAD_TIMEOUT=NEVER)
    name, *first = question.split()
    keys = [workers[i % nodes]("owned", 1, f"c{i}")[0] for i in range(6)]
    for i, pair in enumerate([(0, 1), (1, 2), (2, 3), (5, 4)]):
        one, other = keys[pair[0]], keys[pair[1]]
        asked = [workers[i % 2].ask(name, *first, one, other),
                 workers[(i + 1) % 2].ask(name, *first, other, one)]
        for answer in asked:
            try:
                value = answer.result(60)
            except Failed as e:
                assert e.said["error"] == "RecursiveLoadError"
            else:
                assert name == "crossing_gets" and value[0] in (one, other)


# -- signal handlers -------------------------------------------------------------------------------


def test_a_signal_handler_may_use_the_cache_at_any_line_of_a_load(cache):
    """A trace function stands for the handler, because Python runs both between two steps of the thread."""
    lines = []

    def handler(frame, event, _):
        if os.path.dirname(peerage.__file__) not in frame.f_code.co_filename:
            return None
        if event == "line":
            try:
                assert cache.get("k") in (None, "made")
            except peerage.RecursiveLoadError:
                pass
            lines.append(frame.f_lineno)
        return handler

    before = sys.gettrace()
    sys.settrace(handler)
    try:
        assert cache.get_or_load("k", lambda: "made") == "made"
    finally:
        sys.settrace(before)
    assert len(lines) > 10


def test_a_signal_handler_gets_the_value_that_its_thread_waits_for(fleet, peer_env):
    """Another process is loading the value."""
    (worker,) = fleet(1)
    peers = peerage.Peers.from_env(peer_env(PEERS=worker.address, PEER_LOAD_TIMEOUT=NEVER))
    before = signal.getsignal(signal.SIGUSR1)
    try:
        peers.start()
        cache, seen = peers.cache("tests"), []
        until(lambda: len(worker("members")) == 2)
        key = next(k for i in range(1000)
                   if peers.owner(bytes(cache.key(k := f"k{i}"))).address == worker.address)
        worker("shut_gate")
        loading = worker.ask("get_or_load", key)
        until(lambda: worker("loaded").get(key))

        def interrupt():
            until_waiting([worker], 1)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            until_waiting([worker], 2)
            worker("open_gate")

        signal.signal(signal.SIGUSR1, lambda *_: seen.append(cache.get(key)))
        threading.Thread(target=interrupt).start()
        assert cache.get(key) == loading.result(60)
        assert seen == [loading.result(0)]
    finally:
        signal.signal(signal.SIGUSR1, before)
        peers.close()
