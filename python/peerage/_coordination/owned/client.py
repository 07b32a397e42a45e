"""Lets the application answer a client, and ends the request properly if the application can't."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any

from ..._adapters.lifespan import Application, Message, Receive, Scope, Send
from ..._node.processes._shutdown import shutdown
from ._event_streams import EventStream
from .work import MovedError, Work

TRY_AGAIN = 1013            # "Try Again Later", as websocket clients know it
INTERNAL_ERROR = 1011
RETRY_S = b"1"
STREAM_S = 0.1              # for the application to notice that its event stream has ended
BEGINNINGS = ("http.response.start", "websocket.accept", "websocket.http.response.start")
ENDS = ("websocket.close", "websocket.disconnect", "http.disconnect")


class Client:
    """The client's `receive` and `send`. Notes how far its request is, so `refuse` can end it."""

    def __init__(self, scope: Scope, receive: Receive, send: Send, first: Message | None = None) -> None:
        self.is_websocket = scope["type"] == "websocket"
        self.is_get = scope.get("method") == "GET"
        self.first = first
        self._receive, self._send = receive, send
        self._has_begun = self._has_ended = False
        self._closing: asyncio.Task[None] | None = None

    async def receive(self) -> Message:
        event, self.first = self.first or await self._receive(), None
        self._has_ended |= event["type"] in ENDS
        return event

    async def peek(self) -> Message:
        """The first event, which `receive` will return again."""
        self.first = await self.receive()
        return self.first

    async def send(self, event: Message) -> None:
        if self._closing is not None:
            raise ConnectionResetError("the name of this websocket has moved to another worker")
        await self._pass_on(event)

    async def _pass_on(self, event: Message) -> None:
        self._has_begun |= event["type"] in BEGINNINGS
        self._has_ended |= event["type"] in ENDS
        await self._send(event)

    async def refuse(self, status: int) -> None:
        """The application has not answered, or not to the end. If an answer has begun, the server notices that its rest
        is missing, and closes the connection."""
        if self.is_websocket:
            await self.close(INTERNAL_ERROR if status == 500 else TRY_AGAIN)
        elif not self._has_begun:
            body = STATUS[status]
            headers = [(b"content-type", b"text/plain"), (b"content-length", b"%d" % len(body))]
            if status == 503:
                headers.append((b"retry-after", RETRY_S))
            await self._pass_on({"type": "http.response.start", "status": status, "headers": headers})
            await self._pass_on({"type": "http.response.body", "body": body})

    async def close(self, code: int) -> None:
        """Accept the websocket first, because browsers don't tell why one was refused."""
        with contextlib.suppress(OSError):      # the client has gone
            if not self._has_begun and not self._has_ended:
                await self._pass_on({"type": "websocket.accept"})
            if not self._has_ended:
                await self._pass_on({"type": "websocket.close", "code": code})

    def leave(self) -> None:
        """The name moves: ask the client to come again."""
        if self._closing is None:
            self._closing = asyncio.create_task(self.close(TRY_AGAIN))


STATUS = {
    500: b"Internal Server Error",
    502: b"The worker that had this request has ended",
    503: b"No worker has this name at the moment",
}


async def answer_here(work: Work, app: Application, scope: Scope, client: Client) -> None:
    """Run the application where the name is. A MovedError if the name leaves before it has ended."""
    leave: Callable[[], Any] | None = client.leave if client.is_websocket else None
    visit: Any = None

    def stop() -> None:
        asyncio.get_running_loop().call_later(STREAM_S, visit.cancel)

    stream = EventStream(client.send, stop, work, shutdown)

    async def run() -> None:
        nonlocal visit
        visit = asyncio.current_task()
        try:
            await app(scope, client.receive, stream.send if client.is_get else client.send)
        except ConnectionResetError:
            if client._closing is None:
                raise

    try:
        await work.visit(run(), leave)
    except MovedError:
        if not stream.is_cut:
            raise
    finally:
        await stream.close()
