"""Splits a message of Channels or Socket.IO that exceeds a frame into parts, and joins them again.

A receiver recognizes a part by its type: a part is a list, and a whole message never is.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from typing import Any

from .._native import decode, encode

MESSAGE_BYTES_MAX = 32 << 20  # the largest message; at this size, Redis disconnects a subscriber
ENVELOPE_BYTES = 1 << 20  # extra room for the names of channels, rooms and events
PART_BYTES_MAX = 4 << 20
SILENCE_S = 30.0  # an incomplete message is dropped after this long without a part: its sender has ended
MISSED = object()


def split(message: Any) -> Iterator[list[Any]]:
    """Encode a message, and yield its parts.

    The parts have equal sizes, so each is too large for a worker of protocol 1, which could not join them.
    """
    kind, packed = encode(message, False, None, MESSAGE_BYTES_MAX + ENVELOPE_BYTES)
    name = secrets.token_bytes(16)
    size = len(packed)
    count = -(-size // PART_BYTES_MAX)
    for at in range(count):
        yield [name, at, count, kind, packed[size * at // count : size * (at + 1) // count]]


class Joiner:
    """Joins the parts that arrive on one subscription into whole messages."""

    def __init__(self) -> None:
        self._begun: dict[bytes, tuple[float, list[bytes]]] = {}  # by message: the last part's time, the parts

    def take(self, message: Any) -> tuple[Any, ...]:
        """Accept a message or a part, and return a tuple with the message that is now complete, if there is one.

        The tuple has MISSED in place of a message whose earlier parts are missing.
        """
        if type(message) is list:
            found = self._join(*message)
        else:
            found = (message,)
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
        """Drop all incomplete messages. After a loss, their other parts may never come."""
        self._begun.clear()
