"""`await cache.aget(...)` and async decorated functions, when the value is not in the cache. The peer layer
is off, so a question waits for a load of the same process. (Answers of other nodes: test_peers.py)"""

import asyncio
import contextlib
import contextvars
import gc
import os
import threading
import weakref

import pytest
from rig.async_loads import Loading, a_child_asks_anew, waiting, with_a_client

import peerage

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("made", [b"x" * 2000, b"", "text", None, {"a": [1]}], ids=repr)
def test_everybody_who_waits_gets_the_value(cache, made):
    async def main():
        await with_a_client(cache)
        with Loading(cache, made) as loading:
            tasks = [await waiting(cache.aget("k", "none")) for _ in range(2)]
            loading.go.set()
            first, second = await asyncio.gather(*tasks)
        assert first == second == made
        assert first is not second or not isinstance(made, dict), "both got the same object"

    asyncio.run(main())


def test_a_question_without_a_function_gets_its_default_if_the_load_fails(cache):
    async def main():
        await with_a_client(cache)
        with Loading(cache, KeyError("no")) as loading:
            tasks = [await waiting(cache.aget("k", 5)) for _ in range(2)]
            loading.go.set()
            assert await asyncio.gather(*tasks) == [5, 5]

    asyncio.run(main())


def test_a_remembered_error_is_no_value(cache):
    def loader():
        raise KeyError("no")

    async def main():
        await with_a_client(cache)
        with pytest.raises(KeyError):
            cache.get_or_load("kept", loader, negative_ttl=30)
        assert await cache.aget("kept", 5) == cache.get("kept", 5) == 5

    asyncio.run(main())


def test_a_loader_that_asks_for_its_own_key_gets_an_error(cache):
    async def loader():
        return await cache.aget("k")

    async def main():
        await with_a_client(cache)
        with pytest.raises(peerage.RecursiveLoadError):
            await asyncio.wait_for(cache.aget_or_load("k", loader), 5)

    asyncio.run(main())


def test_a_pickled_value_is_a_miss_for_a_cache_without_pickle(peers):
    pickling, plain = peers.cache("p", pickle=True), peers.cache("q")

    async def main():
        await with_a_client(plain)
        await pickling.aset("k", {1, 2})
        key = pickling.key("k")
        assert await plain.aget(key.replace(b"p=", b"q="), 5) == 5
        assert await plain.aget(key) is None
        assert await pickling.aget(key) == {1, 2}

    asyncio.run(main())


def test_nothing_is_asked_before_the_await(cache):
    async def main():
        await with_a_client(cache)
        question = cache.aget("k")
        cache.set("k", "since")
        assert await question == "since"

    asyncio.run(main())
    assert asyncio.run(cache.aget("nowhere", 5)) == 5, "aget() was called before the loop had started"


def test_aget_behaves_like_a_coroutine(cache):
    async def main():
        await with_a_client(cache)
        assert await asyncio.create_task(cache.aget("a", 1)) == 1
        assert await asyncio.wait_for(cache.aget("a", 1), 30) == 1
        assert await asyncio.gather(cache.aget("a", 1), cache.aget("b", 2)) == [1, 2]
        task = asyncio.create_task(cache.aget("a"))
        assert "Cache.aget" in repr(task)
        await task
        question = cache.aget("a")
        await question
        with pytest.raises(RuntimeError, match="already awaited"):
            await question
        with Loading(cache, "made") as loading:
            question = cache.aget("k")
            future = question.send(None)
            assert asyncio.isfuture(future) and future.get_loop() is asyncio.get_running_loop()
            loading.go.set()
            while not future.done():
                await asyncio.sleep(0.01)
            with pytest.raises(StopIteration) as stop:
                question.send(None)
            assert stop.value.value == "made"

    asyncio.run(main())


def test_a_call_that_is_never_awaited_warns(cache):
    async def main():
        await with_a_client(cache)
        with pytest.warns(RuntimeWarning, match="coroutine 'Cache.aget' was never awaited"):
            cache.aget("k")
            gc.collect()
        cache.aget("k").close()     # does not warn
        with pytest.raises(ZeroDivisionError):
            cache.aget("k").throw(ZeroDivisionError)

    asyncio.run(main())


@pytest.mark.parametrize("slowly", [False, True], ids=["by the client", "by the slow way"])
def test_giving_up_ends_only_the_callers_own_wait(cache, slowly):
    async def main():
        if not slowly:
            await with_a_client(cache)
        with Loading(cache, "made") as loading:
            tasks = [await waiting(cache.aget("k")) for _ in range(3)]
            tasks[0].cancel()
            with pytest.raises(asyncio.CancelledError):
                await tasks[0]
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(cache.aget("k"), 0.05)
            closed = cache.aget("k")
            closed.send(None)
            closed.close()
            with pytest.raises(RuntimeError, match="already awaited"):
                closed.send(None)
            dropped = cache.aget("k")
            dropped.send(None)
            del dropped
            thrown = cache.aget("k")
            thrown.send(None)
            with pytest.raises(ZeroDivisionError):
                thrown.throw(ZeroDivisionError("x"))
            loading.go.set()
            assert await asyncio.gather(*tasks[1:]) == ["made"] * 2

    asyncio.run(main())


def test_wrong_arguments_raise_when_the_call_is_awaited(cache):
    async def main():
        await with_a_client(cache)
        for wrong in ((), ("k", 1, 2)):
            with pytest.raises(TypeError, match=r"aget\(\)"):
                await cache.aget(*wrong)
        for named in ({"of": 1}, {"default": 1, "channel": None, "more": 2}):
            with pytest.raises(TypeError, match="unexpected keyword argument"):
                await cache.aget("k", **named)
        with pytest.raises(TypeError, match="multiple values"):
            await cache.aget("k", 1, default=2)
        questions = [
            cache.aget("", channel="x"), cache.aget("k", channel=5), cache.aget(5),
        ]
        errors = await asyncio.gather(*questions, return_exceptions=True)
        assert [type(e) for e in errors] == [ValueError, TypeError, TypeError]

    asyncio.run(main())


def test_each_event_loop_has_its_own_client(cache, peers):
    """After the node was closed and started again, it gets a new one."""
    first, second = asyncio.new_event_loop(), asyncio.new_event_loop()
    try:
        for loop in (first, second, first, second):
            loop.run_until_complete(with_a_client(cache))
        clients = [peers._node.native.loop_client(loop) for loop in (first, second)]
        assert None not in clients and clients[0] is not clients[1]
        peers.close()
        for loop in (first, second):
            assert loop.run_until_complete(cache.aget("k")) is None
            with pytest.raises(peerage.ClosedError):
                loop.run_until_complete(cache.aset("k", 1))
        peers.start()
        for loop in (first, second):
            assert peers._node.native.loop_client(loop) is None
            assert loop.run_until_complete(cache.aget("k", 5)) == 5
            assert loop.run_until_complete(cache.aget("k", 5)) == 5
            assert peers._node.native.loop_client(loop) is not None
    finally:
        first.close()
        second.close()
    del loop, first, second, clients
    gc.collect()


def test_a_forked_child_starts_with_an_empty_cache(cache):
    async def main():
        await with_a_client(cache)
        cache.set("k", "parent's")
        a_child_asks_anew(cache)
        assert await cache.aget("k") == "parent's"

    asyncio.run(main())


def test_closing_a_loop_while_a_question_waits_leaks_no_descriptor(cache):
    with Loading(cache, "made"):
        gc.collect()
        before = len(os.listdir("/proc/self/fd"))
        for _ in range(5):
            loop = asyncio.new_event_loop()
            loop.run_until_complete(with_a_client(cache))
            task = loop.run_until_complete(waiting_task(cache))
            task._log_destroy_pending = False
            loop.close()
            del loop, task
        gc.collect()
        assert len(os.listdir("/proc/self/fd")) <= before


async def waiting_task(cache):
    return await waiting(cache.aget("k"))


# -- decorated functions ------------------------------------------------------------------------------


async def awaited(function, *args):
    return await function(*args)


def test_callers_that_come_together_share_one_load(cache):
    """The function runs in the context of the first caller. Everybody gets an object of its own."""
    variable, calls = contextvars.ContextVar("variable"), []

    @cache.cached("{x}", ignore=["unseen"], name="f")
    async def f(x, unseen=None):
        calls.append(x)
        await asyncio.sleep(0.05)
        return {"x": x, "of": variable.get(), "unseen": unseen}

    async def main():
        await with_a_client(cache)
        variable.set("the caller")
        question = f(1, unseen=3)
        assert "f" in repr(asyncio.ensure_future(question))
        made = await asyncio.gather(*(f(1) for _ in range(5)))
        assert made == [{"x": 1, "of": "the caller", "unseen": 3}] * 5
        assert len({id(each) for each in made}) == 5 and calls == [1]
        assert await f(1) == made[0]
        info = f.cache_info()
        assert (info.load, info.local, info.error) == (6, 1, 0)
        with pytest.warns(RuntimeWarning, match=r"coroutine '.*<locals>\.f' was never awaited"):
            f(2)
            gc.collect()

    asyncio.run(main())
    assert calls == [1]


def test_the_second_failure_of_a_function_goes_to_all_who_wait(cache):
    """The first failure is its caller's, the second is everybody's: the exceptions themselves."""
    raised = []

    @cache.cached("{x}", name="f")
    async def f(x):
        await asyncio.sleep(0.05)
        raised.append(KeyError(x))
        raise raised[-1]

    async def main():
        await with_a_client(cache)
        errors = await asyncio.gather(*(f(1) for _ in range(4)), return_exceptions=True)
        assert len(raised) == 2 and errors[0] is raised[0]
        assert all(error is raised[1] for error in errors[1:])
        assert f.cache_info().error == 4 and f.cache_info().load == 0

    asyncio.run(main())


def test_a_finished_load_releases_its_arguments(cache):
    class Argument:
        def __str__(self):
            return "a"

    @cache.cached("{x}", ignore=["argument"], name="f")
    async def f(x, argument=None):
        return x

    async def main():
        await with_a_client(cache)
        argument = Argument()
        gone = weakref.ref(argument)
        assert await f(1, argument) == 1
        del argument
        await asyncio.sleep(0.01)
        assert gone() is None, "only the garbage collector would free the argument"

    gc.collect()
    gc.disable()
    try:
        asyncio.run(main())
    finally:
        gc.enable()


# -- calls that end early -----------------------------------------------------------------------------


class Lost:
    """A load in another thread that is lost when lose() is called. Then the next one who waits must load."""

    def __init__(self, cache, key):
        self.begun, self.go = threading.Event(), threading.Event()
        self.thread = threading.Thread(target=self.run, args=(cache, key))

    def load(self):
        self.begun.set()
        assert self.go.wait(10)
        raise KeyboardInterrupt

    def run(self, cache, key):
        with contextlib.suppress(KeyboardInterrupt):
            cache.get_or_load(key, self.load)

    def __enter__(self):
        self.thread.start()
        assert self.begun.wait(5)
        return self

    def lose(self):
        self.go.set()
        self.thread.join()

    def __exit__(self, *_):
        self.lose()


@pytest.mark.parametrize("how", [
    lambda question: question, asyncio.ensure_future, lambda question: asyncio.gather(question),
], ids=["awaited", "a task", "gathered"])  # fmt: skip
def test_a_remembered_stop_iteration_is_not_taken_for_a_value(cache, how):
    @cache.cached("{x}", name="f", negative_ttl=30)
    async def f(x):
        return x

    def load():
        raise StopIteration("not the value")

    async def main():
        await f("first")
        with pytest.raises(StopIteration):
            cache.get_or_load(f.key("k"), load, negative_ttl=30)

        async def asks():
            return await how(f("k"))

        with pytest.raises(RuntimeError, match="StopIteration"):
            await asyncio.wait_for(asks(), 5)

    asyncio.run(main())


def test_a_dropped_call_does_not_load(cache):
    ran = []

    @cache.cached("{x}", name="f")
    async def f(x):
        ran.append(x)
        return x

    async def main():
        await f("first")
        with Lost(cache, f.key("k")) as lost:
            dropped = f("k")
            future = weakref.ref(dropped.send(None))
            del dropped
            gc.collect()
            assert future() is None
            lost.lose()
            await asyncio.sleep(0.1)
        assert ran == ["first"], "nobody waits for it"

    asyncio.run(main())


def test_a_finished_call_releases_its_arguments(cache):
    """A finished task keeps its coroutine, which may not keep the arguments."""
    class Large:
        pass

    @cache.cached("{x}", ignore=["extra"], name="f")
    async def f(x, extra=None):
        return x

    async def main():
        await f("first")
        for ask in (lambda large: f("k", extra=large), lambda large: cache.aget("none", large)):
            large = Large()
            seen = weakref.ref(large)
            question = ask(large)
            await question
            del large
            gc.collect()
            assert seen() is None

    asyncio.run(main())
