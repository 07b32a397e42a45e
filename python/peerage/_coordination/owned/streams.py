"""TCP connections of clients at one worker, handled at another, with the reader and writer of asyncio."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from ..._native import UnreachableError
from ..._adapters.django.connections import acheck_connections
from .relays import END, MORE, REFUSED, Connection

READ_BYTES = 1 << 16
Attached = Callable[[str, asyncio.StreamReader, asyncio.StreamWriter], Awaitable[Any]]


class Gate(asyncio.Transport):
    """Where a StreamReader says that it has enough for now."""

    def __init__(self, extra: dict[str, Any] | None = None) -> None:
        super().__init__(extra)
        self._may_read = asyncio.Event()
        self._may_read.set()

    def pause_reading(self) -> None:
        self._may_read.clear()

    def resume_reading(self) -> None:
        self._may_read.set()

    async def may_read(self) -> None:
        await self._may_read.wait()


class Stream(Gate):
    """A client at another worker. An empty message is the end of what one side sends."""

    asks = True         # for all that the client sends

    def __init__(self, connection: Connection, client: Any) -> None:
        super().__init__({"peername": client})
        self._connection, self._is_closing, self._is_full = connection, False, False
        self.is_lost = False
        self.reader = asyncio.StreamReader()
        self._protocol = asyncio.StreamReaderProtocol(self.reader)
        self._protocol.connection_made(self)
        loop = asyncio.get_running_loop()
        self.writer = asyncio.StreamWriter(self, self._protocol, self.reader, loop)
        connection.send(MORE)
        self._tasks = {loop.create_task(self._feed())}

    async def _feed(self) -> None:
        try:
            while True:
                await self.may_read()
                data = await self._connection.receive()
                if data and not self._is_closing:
                    self._protocol.data_received(data)
                elif not data:
                    self._protocol.eof_received()
        except UnreachableError as error:
            self.is_lost = True
            self._lose(error)

    def _lose(self, error: Exception | None) -> None:
        if not self._is_closing:
            self._is_closing = True
            asyncio.get_running_loop().call_soon(self._protocol.connection_lost, error)

    def end(self) -> None:
        self.close()
        for task in self._tasks:
            task.cancel()

    # -- as asyncio's StreamWriter needs it -------------------------------------------------------

    def write(self, data: Any) -> None:
        if not data or self._is_closing:
            return
        with contextlib.suppress(UnreachableError):     # `_feed` notices it, too
            for at in range(0, len(data), READ_BYTES):
                self._connection.send(bytes(data[at : at + READ_BYTES]))
        if self._connection.is_full and not self._is_full:
            self._is_full = True
            self._protocol.pause_writing()
            self._tasks.add(asyncio.get_running_loop().create_task(self._resume()))

    def get_write_buffer_size(self) -> int:
        return self._connection.waiting

    async def _resume(self) -> None:
        with contextlib.suppress(UnreachableError):
            await self._connection.drain()
        self._is_full = False
        self._protocol.resume_writing()
        self._tasks.discard(asyncio.current_task())

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        with contextlib.suppress(UnreachableError):
            self._connection.send(b"")

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        self._lose(None)

    abort = close


async def attach_here(function: Attached, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter,
                      first: bytes) -> None:  # fmt: skip
    """Handle a client of this worker, which has sent the first bytes already."""
    feeding = None
    if first:
        gate, rest, reader = Gate(), reader, asyncio.StreamReader()
        reader.set_transport(gate)
        reader.feed_data(first)
        feeding = asyncio.create_task(_feed_on(rest, reader, gate))
    try:
        await acheck_connections()
        await function(name, reader, writer)
    finally:
        if feeding is not None:
            feeding.cancel()


async def _feed_on(source: asyncio.StreamReader, reader: asyncio.StreamReader, gate: Gate) -> None:
    try:
        while data := await source.read(READ_BYTES):
            reader.feed_data(data)
            await gate.may_read()
        reader.feed_eof()
    except OSError as error:
        reader.set_exception(error)


async def attach_there(
    connection: Connection, question: Any, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> bool:
    """Have a client of this worker handled by the other one. False: it does not have the name, and has done nothing."""
    sending = None
    try:
        connection.send(question)
        said = await connection.receive()
        if said == REFUSED:
            return False
        assert said == MORE
        sending = asyncio.create_task(_send_on(reader, connection))
        while type(said := await connection.receive()) is bytes:
            if said:
                writer.write(said)
                await writer.drain()
            elif writer.can_write_eof():
                writer.write_eof()
        connection.send(END)
    except OSError:             # one of both sides has gone
        connection.close()
    except BaseException:
        connection.close()
        raise
    finally:
        if sending is not None:
            sending.cancel()
    return True


async def _send_on(reader: asyncio.StreamReader, connection: Connection) -> None:
    try:
        while data := await reader.read(READ_BYTES):
            connection.send(data)
            await connection.drain()
        connection.send(b"")
    except OSError:
        connection.close()
