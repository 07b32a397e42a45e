"""Makes a stand-in for a cursor acceptable to psycopg2, whose C functions check the real type of their arguments."""

from __future__ import annotations

import functools
import sys
from typing import Any


def disguised(stand_in: object, cursor: Any) -> Any:
    """Return an object that behaves as `stand_in`, and that the driver of `cursor` takes for one of its own."""
    base = getattr(sys.modules.get("psycopg2.extensions"), "cursor", None)
    if base is None or not issubclass(type(cursor), base):
        return stand_in
    made = _subclass_of(base)(cursor.connection)
    object.__setattr__(made, "stand_in", stand_in)
    return made


@functools.cache
def _subclass_of(base: type) -> type:
    return type(base.__name__, (_Forwarding, base), {})


def _behind(cursor: object) -> Any:
    return object.__getattribute__(cursor, "stand_in")


class _Forwarding:
    def __getattribute__(self, name: str) -> Any:
        return getattr(_behind(self), name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(_behind(self), name, value)

    def __iter__(self) -> Any:
        return iter(_behind(self))

    def __next__(self) -> Any:
        return next(iter(self))
