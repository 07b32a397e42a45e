"""A message of Channels or Socket.IO that exceeds a frame travels in parts. Only a part is a list."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from typing import Any

from .._native import decode, encode

MESSAGE_BYTES_MAX = 32 << 20    # where Redis disconnects a subscriber
ENVELOPE_BYTES = 1 << 20        # for the names of channels, rooms and events
PART_BYTES_MAX = 4 << 20
SILENCE_S = 30.0        # a sender sends all parts at once; after so long without one, it has ended
MISSED = object()


def split(message: Any) -> Iterator[list[Any]]:
    """The parts have equal sizes, so each is too large for a worker of protocol 1, which could not join them."""
    kind, packed = encode(message, False, None, MESSAGE_BYTES_MAX + ENVELOPE_BYTES)
    name, size = secrets.token_bytes(16), len(packed)
    count = -(-size // PART_BYTES_MAX)
    for at in range(count):
        yield [name, at, count, kind, packed[size * at // count : size * (at + 1) // count]]


class Joiner:
    """Belongs to one subscription."""

    def __init__(self) -> None:
        self._begun: dict[bytes, tuple[float, list[bytes]]] = {}        # with the time of the last part

    def take(self, message: Any) -> tuple[Any, ...]:
        """The message that this one completes, if any. It is MISSED if earlier parts are missing."""
        found = self._join(*message) if type(message) is list else (message,)
        if self._begun:
            oldest = time.monotonic() - SILENCE_S
            self._begun = {name: begun for name, begun in self._begun.items() if begun[0] > oldest}
        return found

    def _join(self, name: bytes, at: int, count: int, kind: int, part: bytes) -> tuple[Any, ...]:
        parts = [*self._begun.pop(name, (0, ()))[1], part]
        if at + 1 < count:
            self._begun[name] = time.monotonic(), parts
            return ()
        return (decode(kind, b"".join(parts), False) if len(parts) == count else MISSED,)

    def forget(self) -> None:
        """After a loss, the other parts may never come."""
        self._begun.clear()
