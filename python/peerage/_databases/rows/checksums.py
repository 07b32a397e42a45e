"""Tells by a checksum whether a column still has the value with which its row was cached."""

from __future__ import annotations

import decimal
import enum
import json
import zlib

from ..._base.interruptions import ignoring

NUMBERS = int, float, decimal.Decimal
CONTAINERS = dict, list, tuple, set, frozenset


def checksum(value: object) -> int:
    """Return a checksum of a value that is equal in all processes.

    A value whose text contains its memory address never matches, and so counts as edited.
    """
    if type(value) is memoryview:
        value = bytes(value)
    return zlib.crc32(ascii(value).encode())


def fingerprint(value: object) -> int:
    """Return a checksum that is equal for all spellings of a number or of JSON, such as 5 and 5.00.

    A row that its function has just created has the application's spelling, and a query returns the database's."""
    with ignoring(Exception):  # JSON can't sort keys of several types
        if isinstance(value, NUMBERS):
            return zlib.crc32(_digits(value).encode())
        return zlib.crc32(json.dumps(value, sort_keys=True, default=_as_json).encode())
    return checksum(value)


def _digits(number: float | decimal.Decimal) -> str:
    text = format(decimal.Decimal(str(number + 0)), "f")  # adding 0 turns a boolean into an integer
    return text.rstrip("0").rstrip(".") if "." in text else text


def _as_json(part: object) -> object:
    if isinstance(part, decimal.Decimal):
        return _digits(part)
    if isinstance(part, (set, frozenset)):
        return sorted(map(fingerprint, part))
    if isinstance(part, enum.Enum):
        return part.value
    return getattr(part, "__dict__", None) or str(part)


def matches(stored: object, *cached: int | None) -> bool:
    """Return whether the database's value has one of these checksums or fingerprints."""
    return checksum(stored) in cached or fingerprint(stored) in cached


def is_computed(value: object) -> bool:
    """Return whether a new value is of a kind that is usually computed from the old one, so that its write is checked.

    These are numbers, booleans, JSON and arrays."""
    return isinstance(value, (*NUMBERS, *CONTAINERS)) and not isinstance(value, enum.Enum)
