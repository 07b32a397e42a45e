"""Ends streams of server-sent events when their owned name (cluster singleton) moves, or the web server shuts down.

Such streams never end by themselves, and browsers reconnect. Otherwise the server would wait for them, and no name
would be saved meanwhile.

Only responses to a GET are ended. Other streams, such as downloads and tokens streamed to a POST, can't be resumed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any

from ..._adapters.lifespan import Message, Send
from ..._node.processes._shutdown import Shutdown
from .work import LEAVE_S, Work


class EventStream:
    """Forwards the response to a GET, and ends it early if it is an event stream and one of the `causes` ends.

    A cause is the work of an owned name, or the server. When it ends, it calls the functions in its `at_end`. `stop`
    tells the application that its stream has ended.
    """

    def __init__(self, send: Send, stop: Callable[[], Any], *causes: Work | Shutdown) -> None:
        self._send = send
        self._stop = stop
        self._causes = causes
        self._ending: asyncio.Task[None] | None = None

    @property
    def is_cut(self) -> bool:
        return self._ending is not None

    async def send(self, event: Message) -> None:
        if self.is_cut:
            await asyncio.sleep(LEAVE_S)  # the application is cancelled meanwhile, unless this is a detached task
            raise ConnectionResetError("this event stream has ended, because its name moves")
        if event["type"] == "http.response.start":
            headers = list(event.get("headers", ()))  # the headers may be an iterator
            await self._send({**event, "headers": headers})
            if _is_endless(headers):
                self._watch()
            return
        if not event.get("more_body", False):  # background tasks may follow
            self._unwatch()
        await self._send(event)

    async def close(self) -> None:
        """Stop watching, and wait until the stream's end is sent. Call this method when the application returns."""
        self._unwatch()
        if self._ending is not None:
            await self._ending

    def _watch(self) -> None:
        for cause in self._causes:
            cause.at_end.add(self._cut)
            if cause.is_ending:
                self._cut()

    def _unwatch(self) -> None:
        for cause in self._causes:
            cause.at_end.discard(self._cut)

    def _cut(self) -> None:
        if not self.is_cut:
            self._ending = asyncio.create_task(self._end())
            self._stop()

    async def _end(self) -> None:
        with contextlib.suppress(OSError):  # the client has disconnected
            await self._send({"type": "http.response.body", "body": b""})


def _is_endless(headers: list[Any]) -> bool:
    """Return whether these response headers begin an event stream without a length."""
    found = {bytes(name).lower(): value for name, value in headers}
    kind = bytes(found.get(b"content-type", b"")).partition(b";")[0].strip().lower()
    return kind == b"text/event-stream" and b"content-length" not in found
