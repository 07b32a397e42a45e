"""HTTP requests and websockets that come to one worker, and that the application answers at another. Both sides are here:
`RemoteClient` stands in for the web server where the application runs, and `answer_there` passes on the real one's events.

The application may answer without reading what the client sends. So the client's events follow only when it asks for
them. Most requests are one message there, and one write back.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterator
from typing import Any

from ..._native import Error, UnreachableError
from ..._adapters.lifespan import Message, Scope
from ..._node.processes._shutdown import shutdown
from ._event_streams import EventStream
from .client import Client
from .relays import END, FAILED, MORE, MOVED, REFUSED, Connection

log = logging.getLogger("peerage")

PART_BYTES = 1 << 18        # of a body
WITHOUT_BODY = ("GET", "HEAD", "OPTIONS")
# The rest concerns the server at the front, or is the application's own.
SCOPE = (
    "type", "asgi", "http_version", "method", "scheme", "path", "raw_path", "query_string", "root_path", "client",
    "server", "subprotocols")
DISCONNECTS = ("http.disconnect", "websocket.disconnect")
EXTENSIONS = ("websocket.http.response",)


def plain_scope(scope: Scope) -> dict[str, Any]:
    found = {key: scope[key] for key in SCOPE if key in scope}
    found["headers"] = [tuple(header) for header in scope["headers"]]
    found["extensions"] = {name: {} for name in scope.get("extensions") or () if name in EXTENSIONS}
    return found


def has_body(scope: Scope) -> bool:
    return scope["method"] not in WITHOUT_BODY or any(
        name in (b"content-length", b"transfer-encoding") for name, _ in scope["headers"])


def _parts(event: Message) -> Iterator[Message]:
    """A large body travels in parts, so that nobody has to keep it as a whole."""
    body = event.get("body", b"")
    if event["type"] != "http.response.body" or len(body) <= PART_BYTES:
        yield event
        return
    for at in range(0, len(body), PART_BYTES):
        is_last = at + PART_BYTES >= len(body)
        yield {**event, "body": body[at : at + PART_BYTES], "more_body": event.get("more_body", False) or not is_last}


def _plain(event: Message) -> Message:
    """Headers may be any iterable."""
    if "headers" not in event:
        return event
    return {**event, "headers": [(name, value) for name, value in event["headers"]]}


class RemoteClient:
    """`receive` and `send`, as a web server gives them, for a client at another worker."""

    def __init__(self, scope: Scope, connection: Connection) -> None:
        self._connection = connection
        self._is_websocket = scope["type"] == "websocket"
        self._end = "websocket.disconnect" if self._is_websocket else "http.disconnect"
        version = [int(part) for part in scope["asgi"].get("spec_version", "2.0").split(".") if part.isdecimal()]
        self._raises = self._is_websocket or version >= [2, 4]    # what ASGI says if the client has gone
        self._has_ended = self._is_answered = self.asks = self.is_lost = False

    async def receive(self) -> Message:
        if not self._has_ended:
            try:
                if not self.asks:
                    self.asks = True
                    self._connection.send(MORE)
                event: Message | None = await self._connection.receive(lambda: self._has_ended)
                if event is not None:
                    self._has_ended = event["type"] == self._end
                    return event
            except UnreachableError:
                self._has_ended = self.is_lost = True
        return {"type": self._end, "code": 1006} if self._is_websocket else {"type": self._end}

    async def send(self, event: Message) -> None:
        try:
            for part in _parts(event):
                await self._connection.drain()      # first, because several tasks may send
                if self._is_answered:
                    raise UnreachableError("the answer is complete already, so nothing more can be sent")
                self._connection.send(_plain(part), self._is_websocket)
        except UnreachableError:
            self._has_ended = self.is_lost = True
            if self._raises:
                raise
        if event["type"] == "http.response.body" and not event.get("more_body", False):
            self.end()

    def end(self) -> None:
        """The answer is complete. A part of the application that still waits for the client hears now that it has gone,
        because the next message of this connection belongs to another request."""
        self._has_ended = self._is_answered = True
        self._connection.wake()


async def answer_there(connection: Connection, question: Any, client: Client) -> bool:
    """Have the client's request answered by the other worker. False: it does not have the name, and has done nothing."""
    sending, stream = None, EventStream(client.send, connection.close, shutdown)
    send = stream.send if client.is_get else client.send
    try:
        connection.send(question)
        while (said := await connection.receive()) not in (REFUSED, END, FAILED, MOVED):
            if said == MORE:
                client.first = None         # was in the question
                sending = asyncio.create_task(_send_on(client, connection))
            else:
                try:
                    await send(said)
                except OSError:         # the client has gone
                    connection.close()
                    return True
        if sending is not None:
            with contextlib.suppress(UnreachableError):     # what it has said stands
                connection.send(END)
    except UnreachableError:
        said = MOVED
    except BaseException:
        connection.close()
        raise
    finally:
        if sending is not None:
            sending.cancel()
        await stream.close()
    if said in (FAILED, MOVED):
        await client.refuse(500 if said == FAILED else 502)
    return bool(said != REFUSED)


async def _send_on(client: Client, connection: Connection) -> None:
    """Send on all events of the client, until it leaves."""
    try:
        event: Message = {"type": ""}
        while event["type"] not in DISCONNECTS:
            event = await client.receive()
            connection.send(event, now=True)
            await connection.drain()
    except Error:           # the connection has ended, or the message is too big: `answer_there` notices both
        connection.close()
    except Exception:       # the application must not wait for ever for a client that it can't hear
        log.exception("an event of a client can't be relayed, so its request ends")
        connection.close()
