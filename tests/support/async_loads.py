"""An async loader that a test holds and releases, and ways to wait for it."""

import asyncio
import os
import threading


class Loading:
    """A load in another thread. It ends when `go` is set."""

    def __init__(self, cache, made, key="k"):
        self.key = key
        self.begun, self.go, self.made = threading.Event(), threading.Event(), made
        self.thread = threading.Thread(target=self.run, args=(cache,))

    def load(self):
        self.begun.set()
        assert self.go.wait(10)
        if isinstance(self.made, Exception):
            raise self.made
        return self.made

    def run(self, cache):
        try:
            cache.get_or_load(self.key, self.load)
        except Exception as error:
            assert error is self.made

    def __enter__(self):
        self.thread.start()
        assert self.begun.wait(5)
        return self

    def __exit__(self, *error):
        self.go.set()
        self.thread.join(10)


async def with_a_client(cache):
    """Ask once: the first question of an event loop takes the slow way, and creates the client of the
    loop."""
    assert await cache.aget("first") is None


async def waiting(question):
    task = asyncio.ensure_future(question)
    await asyncio.sleep(0.05)
    assert not task.done()
    return task


def a_child_asks_anew(cache):
    """Fork while an event loop runs. The child finds nothing in the cache."""
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            asyncio._set_running_loop(None)
            assert asyncio.run(cache.aget("k", 5)) == 5
            status = 0
        finally:
            os._exit(status)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0
