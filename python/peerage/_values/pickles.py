"""Pickling that stops at a limit, for native/binding/value.c."""

from __future__ import annotations

import pickle
from typing import Any


class _Full(Exception):
    pass


class _Parts:
    """A file for the pickler, which writes frames of 64 KiB, and larger buffers without a copy."""

    def __init__(self, room: int) -> None:
        self.room = room
        self.written: list[bytes] = []

    def write(self, part: Any) -> None:
        view = pickle.PickleBuffer(part).raw()
        self.room -= len(view)
        if self.room < 0:
            raise _Full
        self.written.append(part if type(part) is bytes else bytes(view))


def dumps(value: Any, bytes_max: int) -> bytes | None:
    """None: the pickle would be larger."""
    parts = _Parts(bytes_max)
    try:
        pickle.dump(value, parts)
    except _Full:
        return None
    return b"".join(parts.written)
