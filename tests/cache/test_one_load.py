"""One load for everybody who asks at the same time, and what happens when somebody stops waiting."""

import asyncio
import concurrent.futures
import itertools
import signal
import threading
import time

import pytest
from threads import run_together
from rig import until
from rig.workers import until_waiting

import peerage

pytestmark = pytest.mark.quick


# -- one load for all -----------------------------------------------------------------------


def test_threads_that_ask_together_share_one_load(peers, cache):
    calls = []

    def loader():
        calls.append(1)
        until_waiting([peers], 7)
        return {"n": len(calls)}

    assert run_together(lambda: cache.get_or_load("k", loader), 8) == [{"n": 1}] * 8
    assert len(calls) == 1


def test_tasks_that_ask_together_share_one_load(cache):
    calls = []

    @cache.cached("{x}", name="f")
    async def f(x):
        calls.append(x)
        await asyncio.sleep(0.05)
        return [x, len(calls)]

    async def main():
        assert await asyncio.gather(*(f(1) for _ in range(50))) == [[1, 1]] * 50
        assert await f(1) == [1, 1]

    asyncio.run(main())
    assert calls == [1]


def test_a_result_for_its_caller_alone_frees_all_who_wait(peers, cache):
    """They then run their functions at the same time, and so does everybody until its ttl ends."""
    numbers, freed, later = itertools.count(1), threading.Barrier(7), threading.Barrier(8)

    def loader():
        number = next(numbers)
        if number == 1:
            until_waiting([peers], 7)
        else:
            (freed if number <= 8 else later).wait(30)
        return peerage.Loaded(number, ttl=300, shared=False)

    def ask():
        return cache.get_or_load("k", loader, load_timeout=3600)

    assert set(run_together(ask, 8)) == {*range(1, 9)}
    assert set(run_together(ask, 8)) == {*range(9, 17)}
    assert cache.get("k") is None


def test_a_thread_and_an_event_loop_share_one_load(peers, cache):
    calls, started = [], threading.Event()

    def loader():
        calls.append(1)
        started.set()
        until_waiting([peers], 1)
        return "made"

    async def ask():
        return await cache.aget_or_load("k", loader_of_loop)

    async def loader_of_loop():
        calls.append(2)
        return "made by the loop"

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        first = pool.submit(cache.get_or_load, "k", loader)
        assert started.wait(5)
        second = pool.submit(asyncio.run, ask())
        assert first.result() == second.result() == "made"
    assert calls == [1]


# -- giving up --------------------------------------------------------------------------------------


def test_the_others_get_the_value_although_the_first_caller_gives_up(cache):
    async def main():
        async def loader():
            began.set()
            await asyncio.sleep(0 if first.cancelled() or asyncio.current_task() in others else 60)
            return "made"

        others, began = [], asyncio.Event()
        first = asyncio.create_task(cache.aget_or_load("k", loader))
        await began.wait()
        others = [asyncio.create_task(cache.aget_or_load("k", loader)) for _ in range(3)]
        await asyncio.sleep(0.02)
        first.cancel()
        assert await asyncio.gather(*others) == ["made"] * 3
        with pytest.raises(asyncio.CancelledError):
            await first

    asyncio.run(main())


def test_a_function_is_cancelled_with_its_caller_and_the_next_one_runs(cache):
    async def main():
        ended = []

        async def loader(name):
            try:
                await asyncio.sleep(60 if name == "a" else 0)
                return name
            except asyncio.CancelledError:
                ended.append(name)
                raise

        await cache.aget("starts the node")
        tasks = [asyncio.create_task(cache.aget_or_load("k", lambda n=n: loader(n))) for n in "abc"]
        await asyncio.sleep(0.02)
        tasks[0].cancel()
        assert await asyncio.gather(*tasks[1:]) == ["b", "b"]
        assert ended == ["a"]

    asyncio.run(main())


def test_a_function_that_cancels_itself_ends_its_own_caller(cache):
    async def main():
        async def loader():
            raise asyncio.CancelledError

        with pytest.raises(asyncio.CancelledError):
            await cache.aget_or_load("k", loader)

    asyncio.run(main())


def test_a_load_goes_on_after_a_caller_has_timed_out(cache):
    started, go = threading.Event(), threading.Event()

    def loader():
        started.set()
        go.wait(60)
        return "made"

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(cache.get_or_load, "k", loader)
        assert started.wait(5)
        begun = time.monotonic()
        with pytest.raises(peerage.LoadTimeout) as caught:
            cache.get_or_load("k", loader, timeout=0.1)
        assert time.monotonic() - begun > 0.05 and not first.done()
        go.set()
        assert isinstance(caught.value, TimeoutError)
        assert first.result() == "made"
    assert cache.get("k") == "made"


def test_the_value_of_a_late_function_is_everybodys(cache):
    """Meanwhile one more caller after the other runs it too, since the first may hang."""
    calls = []

    def loader():
        calls.append(1)
        time.sleep(0.6)
        return "made"

    assert cache.get_or_load("alone", loader, load_timeout=0.2) == "made"
    assert cache.get("alone") == "made"
    begun = time.monotonic()
    assert run_together(lambda: cache.get_or_load("k", loader, load_timeout=0.2), 24) == ["made"] * 24
    assert len(calls) <= 3 + (time.monotonic() - begun) / 0.2, "more than one more run for each load timeout"


def test_a_function_that_hangs_holds_nobody_up(cache):
    calls, began, go = [], threading.Event(), threading.Event()

    def loader():
        calls.append(1)
        if len(calls) == 1:
            began.set()
            go.wait(60)
            return 1
        return 2

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        first = pool.submit(cache.get_or_load, "k", loader, load_timeout=0.2)
        assert began.wait(5)
        others = [pool.submit(cache.get_or_load, "k", loader, load_timeout=0.2) for _ in range(8)]
        assert [other.result(5) for other in others] == [2] * 8
        go.set()
        assert first.result(5) == 1


def test_ctrl_c_ends_a_wait_at_once(peers, cache):
    """The handler of the signal runs in the thread that waits."""
    started, go = threading.Event(), threading.Event()

    def loader():
        started.set()
        go.wait(60)
        return "made"

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(cache.get_or_load, "k", loader, load_timeout=3600)
        assert started.wait(5)

        def interrupt():
            until_waiting([peers], 1)
            time.sleep(0.1)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

        with pytest.raises(KeyboardInterrupt):
            threading.Thread(target=interrupt).start()
            cache.get_or_load("k", loader)
        assert not first.done()
        go.set()
        assert first.result(5) == "made"


def at_owner_slowly(number):
    slow_runs.append(number)
    may_end.wait(60)
    return number


async def aat_owner_slowly(number):
    return await asyncio.to_thread(at_owner_slowly, number)


slow_runs, may_end = [], threading.Event()


def test_a_function_at_the_owner_goes_on_if_its_caller_leaves(cache):
    async def main():
        slow_runs.clear()
        may_end.clear()
        function = cache.cached(at_owner=True)(aat_owner_slowly)
        first = asyncio.create_task(function(1))
        await asyncio.to_thread(until, lambda: slow_runs)
        first.cancel()
        with pytest.raises(asyncio.CancelledError):
            await first
        may_end.set()
        assert await function(1) == 1

    asyncio.run(main())
    assert slow_runs == [1]


@pytest.mark.parametrize("function", [at_owner_slowly, aat_owner_slowly])
def test_a_function_at_the_owner_that_takes_longer_than_its_callers_wait_has_its_value_later(cache, function):
    async def main():
        slow_runs.clear()
        may_end.clear()
        cached = cache.cached(at_owner=True, load_timeout=1)(function)
        with pytest.raises(peerage.LoadTimeout):
            await ask(cached)
        may_end.set()
        assert await ask(cached) == 1

    async def ask(cached):
        return await (cached(1) if cached.definition.is_async else asyncio.to_thread(cached, 1))

    asyncio.run(main())
    assert slow_runs == [1]
