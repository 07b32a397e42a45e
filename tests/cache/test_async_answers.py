"""Several tasks get their answers together. If one of them cancels others, raises an error, closes the node
or forks, the others still get their answers. (The questions themselves: test_async_get.py)"""

import asyncio
import gc
import weakref

import pytest
from rig.async_loads import Loading, a_child_asks_anew, waiting, with_a_client


pytestmark = pytest.mark.quick

EAGER = getattr(asyncio, "eager_task_factory", None)


def python_task(loop, coroutine, **options):
    return asyncio.tasks._PyTask(coroutine, loop=loop, **options)


async def answered(cache, questions, made="made"):
    """Start a task for each question, let them wait for the same load, and finish it. Returns the tasks."""
    with Loading(cache, made) as loading:
        tasks = [await waiting(question) for question in questions]
        loading.go.set()
        await asyncio.wait(tasks, timeout=5)
    return tasks


@pytest.mark.parametrize("factory", [None, python_task], ids=["C", "Python"])
def test_cancelling_or_timing_out_one_task_leaves_the_others_waiting(cache, factory):
    async def main():
        await with_a_client(cache)
        asyncio.get_running_loop().set_task_factory(factory)
        with Loading(cache, "made") as loading:
            task, shielded = await waiting(cache.aget("k")), await waiting(cache.aget("k"))
            task.cancel("enough")
            with pytest.raises(asyncio.CancelledError):
                await task
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(cache.aget("k"), 0.02)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(asyncio.shield(shielded), 0.02)
            loading.go.set()
            assert await asyncio.wait_for(shielded, 5) == "made"

    asyncio.run(main())


def test_a_task_may_cancel_others_whose_answer_came_with_its_own(cache):
    tasks = []

    async def asks():
        await cache.aget("k")
        for task in tasks:
            if task is not asyncio.current_task():
                task.cancel()
        return await cache.aget("k")

    async def main():
        await with_a_client(cache)
        with Loading(cache, "made") as loading:
            tasks.extend([await waiting(asks()) for _ in range(3)])
            loading.go.set()
            got = await asyncio.gather(*tasks, return_exceptions=True)
        assert got[0] == "made"
        assert [type(error) for error in got[1:]] == [asyncio.CancelledError] * 2

    asyncio.run(main())


@pytest.mark.parametrize("error", [SystemExit, KeyboardInterrupt])
@pytest.mark.parametrize("factory", [None, python_task], ids=["C", "Python"])
def test_the_others_get_their_answers_although_one_task_ends_the_loop(cache, factory, error):
    """They get them when the loop runs again."""
    got, tasks = [], []

    async def asks(n):
        value = await cache.aget("k")
        if n == 1:
            raise error(n)
        got.append((n, value))

    async def main():
        await with_a_client(cache)
        loop.set_task_factory(factory)
        with Loading(cache, "made") as loading:
            tasks.extend([await waiting(asks(n)) for n in range(4)])
            loading.go.set()
            await asyncio.sleep(5)

    async def others():
        await asyncio.wait(tasks, timeout=5)

    loop = asyncio.new_event_loop()
    try:
        first = loop.create_task(main())
        with pytest.raises(error, match="1"):
            loop.run_until_complete(first)
        assert got == [(0, "made")]
        loop.run_until_complete(others())
        assert got == [(n, "made") for n in (0, 2, 3)]
        with pytest.raises(error):
            tasks[1].result()
        first.cancel()
        loop.run_until_complete(asyncio.sleep(0))
    finally:
        loop.close()


@pytest.mark.parametrize("how", ["close", "aclose"])
@pytest.mark.parametrize("again", [False, True], ids=["", "and starts it again"])
def test_the_others_get_their_answers_although_one_task_closes_the_node(cache, peers, how, again):
    async def asks(n):
        value = await cache.aget("k")
        if n == 1:
            done = getattr(peers, how)()
            if done is not None:
                await done
            if again:
                await peers.astart()
                assert await cache.aget("other", n) == n
        return value

    async def main():
        await with_a_client(cache)
        tasks = await answered(cache, [asks(n) for n in range(4)])
        assert [task.result() for task in tasks] == ["made"] * 4

    asyncio.run(main())


def test_the_others_get_their_answers_although_one_task_forks(cache):
    async def asks(n):
        value = await cache.aget("k")
        if n == 1:
            a_child_asks_anew(cache)
        return value

    async def main():
        await with_a_client(cache)
        tasks = await answered(cache, [asks(n) for n in range(3)])
        assert [task.result() for task in tasks] == ["made"] * 3

    asyncio.run(main())


def test_a_loader_may_wait_for_another_key(cache):
    """When that key arrives, the loader and everybody who waits for it finish in the same call."""
    async def loader():
        return await cache.aget("k")

    async def main():
        await with_a_client(cache)
        tasks = await answered(
            cache, [cache.aget_or_load("outer", loader), cache.aget("outer"), cache.aget("k")])
        assert [task.result() for task in tasks] == ["made"] * 3

    asyncio.run(main())


@pytest.mark.skipif(EAGER is None, reason="since Python 3.12")
def test_a_load_that_ends_at_once_in_an_eager_task_leaves_nothing_behind(cache, peers):
    async def loader():
        return "made"

    async def main():
        await with_a_client(cache)
        asyncio.get_running_loop().set_task_factory(EAGER)
        assert await cache.aget_or_load("k", loader) == "made"
        assert not peers._node.native.loop_client(asyncio.get_running_loop()).tasks

    asyncio.run(main())


class Nesting(asyncio.SelectorEventLoop):
    """A loop that a task can run again, as with nest_asyncio."""

    _nest_patched = True

    def run_within(self, coroutine, seconds=5):
        task, until = asyncio.current_task(), self.time() + seconds
        inner = self.create_task(coroutine)
        self.call_later(seconds, lambda: None)
        asyncio._leave_task(self, task)
        try:
            while not inner.done() and self.time() < until:
                self._run_once()
        finally:
            asyncio._enter_task(self, task)
        assert inner.done(), "the answer did not come"
        return inner.result()


def test_a_task_may_ask_from_a_nested_event_loop(cache, peers):
    other = peers.cache("other")

    async def asks(loading):
        assert await cache.aget("k") == "made"
        loop.call_later(0.05, loading.go.set)
        return loop.run_within(other.aget("k"))

    async def main():
        await with_a_client(cache)
        with Loading(other, "made there") as loading:
            (task,) = await answered(cache, [asks(loading)])
        assert task.result() == "made there"

    loop = Nesting()
    try:
        loop.run_until_complete(main())
    finally:
        loop.close()


# Python 3.10 closes the sockets of the loop first, and then warns that it can't close the loop.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_dropping_a_loop_frees_the_tasks_that_wait_on_it(cache):
    async def main():
        await with_a_client(cache)
        asks = asyncio.create_task(in_vain())
        await asyncio.sleep(0.02)
        return weakref.ref(asks), weakref.ref(asks._fut_waiter)

    async def in_vain():
        await cache.aget("k")

    with Loading(cache, "made"):
        loop = asyncio.new_event_loop()
        seen = [*loop.run_until_complete(main()), weakref.ref(loop)]
        loop.set_exception_handler(lambda *_: None)     # "Task was destroyed but it is pending!"
        with pytest.warns(ResourceWarning, match="unclosed event loop"):
            del loop
            gc.collect()
        assert [each() for each in seen] == [None] * 3
