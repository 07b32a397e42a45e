"""The search for running event loops looks into the frames of other threads, whatever these are doing."""

import asyncio
import threading

import pytest

from peerage._node.processes._event_loops import running_loops

pytestmark = pytest.mark.quick


def test_a_loop_that_another_thread_is_constructing_does_not_run():
    has_begun, may_end = threading.Lock(), threading.Lock()

    def construct():
        loop = asyncio.SelectorEventLoop.__new__(asyncio.SelectorEventLoop)
        has_begun.release()
        may_end.acquire()
        loop.__init__()
        loop.close()

    has_begun.acquire()
    may_end.acquire()
    thread = threading.Thread(target=construct)
    thread.start()
    has_begun.acquire()
    try:
        assert running_loops() == set()
    finally:
        may_end.release()
        thread.join()


@pytest.mark.filterwarnings("error")
def test_the_search_reads_no_deprecated_property_of_aiohttp():
    aiohttp = pytest.importorskip("aiohttp")

    async def search_during_a_request():
        async def search(_request, _handler):
            raise LookupError(running_loops())

        async with aiohttp.ClientSession(middlewares=[search]) as session:
            with pytest.raises(LookupError) as ended:
                await session.get("http://127.0.0.1:9/")
        assert asyncio.get_running_loop() in ended.value.args[0]

    asyncio.run(search_during_a_request())
