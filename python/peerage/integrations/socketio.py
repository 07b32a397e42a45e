"""For python-socketio, and so for Flask-SocketIO: events reach the clients of all workers.

    import socketio
    from peerage.integrations.socketio import AsyncPeerageManager

    server = socketio.AsyncServer(async_mode="asgi", client_manager=AsyncPeerageManager(lost="resync"))

`PeerageManager` is the same for `socketio.Server`, with threads or gevent.
"""

from __future__ import annotations

import asyncio
import contextlib
import json as standard_json
import threading
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

from socketio.async_pubsub_manager import AsyncPubSubManager  # type: ignore[import-untyped]
from socketio.pubsub_manager import PubSubManager  # type: ignore[import-untyped]

from .._base import checks
from .._native import TooBigError, encode
from .._values.unwrapping import AS_JSON, DICTS
from .._coordination.bus import LostError
from .._peers.default import get_peers
from ._parts import MESSAGE_BYTES_MAX, MISSED, Joiner
from ._sender import Sender


def _check_size(data: Any, options: dict[str, Any]) -> None:
    """python-socketio walks through all of the data, and serves this worker's clients, before it publishes them."""
    if not options.get("ignore_queue"):
        with contextlib.suppress(TypeError):
            size = len(encode(data, False, None, MESSAGE_BYTES_MAX)[1])
            if size * 4 // 3 > MESSAGE_BYTES_MAX and size + _binary_bytes(data) // 3 > MESSAGE_BYTES_MAX:
                raise TooBigError("too big: the event exceeds 32 MiB, with its binary data in Base64; "
                                  "send it in several events")


def _binary_bytes(data: Any) -> int:
    if isinstance(data, (list, tuple, *DICTS)):
        return sum(map(_binary_bytes, data.values() if isinstance(data, DICTS) else data))
    return len(data) if isinstance(data, bytes | bytearray) else 0


class _Manager:
    """The common part of both managers. python-socketio asks them only for `_publish` and `_listen`."""

    name = "peerage"
    channel: str
    rooms: dict[str, Any]       # by namespace

    def __init__(
        self, channel: str = "socketio", *, lost: str | None = None, write_only: bool = False, logger: Any = None,
        json: Any = None,
    ) -> None:  # fmt: skip
        super().__init__(channel, write_only, logger)       # type: ignore[call-arg]
        if json is not None:        # older releases of python-socketio have no such parameter
            self.json = json
        if lost is not None:
            checks.name("the event for lost events", lost)
        self._lost = lost
        self._bus = get_peers().bus("socketio")
        self._sender, self._joiner = Sender(self._bus), Joiner()

    def _send(self, data: dict[str, Any]) -> None:
        token = AS_JSON.set(True)       # as this server's own clients get it
        try:
            self._sender.publish(self.channel, data)
        except TypeError:
            # Half an emoji, or what only the application's encoder knows. python-socketio reads text as JSON.
            self._sender.publish(self.channel, getattr(self, "json", standard_json).dumps(data))
        finally:
            AS_JSON.reset(token)

    def _take(self, message: Any) -> Iterable[dict[str, Any]]:
        whole = self._joiner.take(message)
        return self._tell_lost() if whole and whole[0] is MISSED else whole

    def _tell_lost(self) -> list[dict[str, Any]]:
        """As if another worker had emitted this event for all clients."""
        self._joiner.forget()
        if self._lost is None:
            return []
        return [{"method": "emit", "event": self._lost, "data": (), "namespace": namespace} for namespace in self.rooms]


class AsyncPeerageManager(_Manager, AsyncPubSubManager):  # type: ignore[misc]
    """The client manager of a `socketio.AsyncServer`.

    - `lost`: the name of an event, such as "resync". All clients of a worker get it, in order, where that worker may
      have missed events: because another worker died, or the network failed. They can then ask again for what they
      show. Without `lost`, nobody is told.
    - `channel`: servers with different ones don't hear each other.
    - `write_only`: for a process that emits events and has no clients."""

    async def emit(self, event: Any, data: Any, *args: Any, **kwargs: Any) -> Any:
        _check_size(data, kwargs)
        return await super().emit(event, data, *args, **kwargs)

    async def _publish(self, data: dict[str, Any]) -> None:
        await self._sender.await_turn()
        self._send(data)

    async def _listen(self) -> AsyncIterator[dict[str, Any]]:
        async with self._bus.subscribe(self.channel) as events:
            for event in self._tell_lost():     # to the first client: its connection came before the subscription
                yield event
            while True:
                try:
                    for event in self._take(await anext(events)):
                        yield event
                except LostError as lost:
                    for event in self._tell_lost():
                        yield event
                    if lost.reason == "closed":     # python-socketio would take an end for a failure
                        await asyncio.get_running_loop().create_future()


class PeerageManager(_Manager, PubSubManager):  # type: ignore[misc]
    """The client manager of a `socketio.Server`, with the parameters of AsyncPeerageManager."""

    def emit(self, event: Any, data: Any, *args: Any, **kwargs: Any) -> Any:
        _check_size(data, kwargs)
        return super().emit(event, data, *args, **kwargs)

    def _publish(self, data: dict[str, Any]) -> None:
        self._sender.wait()
        self._send(data)

    def _listen(self) -> Iterator[dict[str, Any]]:
        with self._bus.subscribe(self.channel) as events:
            yield from self._tell_lost()
            while True:
                try:
                    yield from self._take(next(events))
                except LostError as lost:
                    yield from self._tell_lost()
                    if lost.reason == "closed":     # python-socketio would take an end for a failure
                        threading.Event().wait()
