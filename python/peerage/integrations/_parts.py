"""A message of Channels or Socket.IO that exceeds a frame travels in parts. Only a part is a list."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from typing import Any

from .._native import decode, encode

MESSAGE_BYTES_MAX = 32 << 20    # where Redis disconnects a subscriber
ENVELOPE_BYTES = 1 << 20        # for the names of channels, rooms and events
PART_BYTES_MAX = 4 << 20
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
        self._begun: dict[bytes, list[bytes]] = {}

    def take(self, message: Any) -> tuple[Any, ...]:
        """The message that this one completes, if any. It is MISSED if earlier parts are missing."""
        if type(message) is not list:
            return (message,)
        name, at, count, kind, part = message
        self._begun.setdefault(name, []).append(part)
        if at + 1 < count:
            return ()
        parts = self._begun.pop(name)
        return (decode(kind, b"".join(parts), False) if len(parts) == count else MISSED,)

    def forget(self) -> None:
        """After a loss, the other parts may never come."""
        self._begun.clear()
