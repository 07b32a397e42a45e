"""Lets the application answer a client, and ends the request properly if the application can't."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any

from .._lifespan import Application, Message, Receive, Scope, Send
from .work import LEAVE_S, MovedError, Work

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
    stream = EventStream(work, client) if scope.get("method") == "GET" else None

    async def run() -> None:
        try:
            await (app(scope, client.receive, client.send) if stream is None else stream.answer(app, scope))
        except ConnectionResetError:
            if client._closing is None:
                raise

    try:
        await work.visit(run(), leave)
    except MovedError:
        if stream is None or stream.ending is None:
            raise
    if stream is not None and stream.ending is not None:
        await stream.ending


class EventStream:
    """Watches the answer to a GET. Server-sent events never end by themselves, and browsers connect again. So they end
    at once when the name leaves. Other streams, such as downloads and the tokens that a POST gets, can't be resumed."""

    def __init__(self, work: Work, client: Client) -> None:
        self._work, self._client = work, client
        self.ending: asyncio.Task[None] | None = None

    async def answer(self, app: Application, scope: Scope) -> None:
        self._visit: Any = asyncio.current_task()
        try:
            await app(scope, self._client.receive, self._send)
        finally:
            self._work.at_end.discard(self._leave)

    async def _send(self, event: Message) -> None:
        if self.ending is not None:
            await asyncio.sleep(LEAVE_S)        # it is cancelled meanwhile, unless it runs in a stray task
            raise ConnectionResetError("the name of this event stream has moved to another worker")
        if event["type"] == "http.response.start":
            headers = list(event.get("headers", ()))        # they may be an iterator
            await self._client.send({**event, "headers": headers})
            if _is_endless(headers):
                self._work.at_end.add(self._leave)
                if self._work.is_ending:
                    self._leave()
            return
        if not event.get("more_body", False):       # background tasks may follow
            self._work.at_end.discard(self._leave)
        await self._client.send(event)

    def _leave(self) -> None:
        if self.ending is None:
            self.ending = asyncio.create_task(self._end())
            asyncio.get_running_loop().call_later(STREAM_S, self._visit.cancel)

    async def _end(self) -> None:
        with contextlib.suppress(OSError):      # the client has gone
            await self._client.send({"type": "http.response.body", "body": b""})


def _is_endless(headers: list[Any]) -> bool:
    found = {bytes(name).lower(): value for name, value in headers}
    kind = bytes(found.get(b"content-type", b"")).partition(b";")[0].strip().lower()
    return kind == b"text/event-stream" and b"content-length" not in found
