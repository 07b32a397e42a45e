"""Extracts the plain value from an object of a subclass: the text of a `SafeString`, the number of an `IntEnum`.

Messages, codes and set values are sent as that plain value, as with JSON or MessagePack, so every release reads them.
native/binding/value.c calls `stand_in` for each object whose type it does not know.
"""

from __future__ import annotations

import builtins
import contextlib
import functools
import zoneinfo
from collections import OrderedDict
from collections.abc import Callable
from contextvars import ContextVar
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from enum import Enum
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any, TypeVar
from uuid import UUID

from .._base.interruptions import ignoring

Moment = TypeVar("Moment", datetime, time)
SCALARS = {type(None), bool, str, bytes, int, float}
WRITTEN = (Decimal, UUID, date, datetime, time, timedelta)  # the text of such a value describes it completely
DATA = (*SCALARS, *WRITTEN, Enum)  # a key has the whole value of these types
FROZENDICT: Any = getattr(builtins, "frozendict", dict)  # Python has a frozendict from 3.15 on
DICTS = (dict, FROZENDICT)
# These functions read what the base type holds, whatever a subclass overrides. For example, `str(member)` of an enum is
# not its value.
CONTENTS: dict[type, Callable[[Any], Any]] = {
    str: str.__str__,
    int: int.__int__,
    float: float.__float__,
    bytes: lambda value: bytes(memoryview(value)),
    list: list.copy,
    tuple: lambda value: tuple(tuple.__iter__(value)),
    set: set,
    frozenset: frozenset,
    FROZENDICT: lambda value: FROZENDICT(FROZENDICT.items(value)),
    dict: lambda value: dict(dict.items(value)),
    OrderedDict: lambda value: dict(OrderedDict.items(value)),
}
AS_JSON = ContextVar("as_json", default=False)  # if set, a multi-dict gives one value for each name, not a list
_STAND_INS: dict[type, Callable[[Any], Any]] = {
    **CONTENTS,
    dict: lambda value: dict(value.lists() if hasattr(type(value), "lists") and not AS_JSON.get() else value.items()),
    list: list,  # Django's ErrorList keeps its items elsewhere
    bytearray: bytes,
    memoryview: bytes,
    Decimal: Decimal,
    UUID: lambda value: UUID(int=value.int),
    datetime: lambda value: datetime.combine(datetime.date(value), datetime.timetz(value)),
    date: lambda value: date(value.year, value.month, value.day),
    time: lambda value: datetime.combine(date.min, value).timetz(),
    timedelta: timedelta.__pos__,
}


def stand_in(value: Any) -> Any:
    """Return a plain value to send in place of `value`, or None if there is none.

    Its members may need converting too.
    """
    if type(value) in (datetime, time):
        return in_standard_zone(value)
    for cls in type(value).__mro__:
        if cls in _STAND_INS:
            return _STAND_INS[cls](value)
    return None


def base_of(cls: type) -> type | None:
    """Return the nearest base class that `CONTENTS` can read, or None."""
    return next(filter(CONTENTS.__contains__, cls.__mro__), None)


def attributes_of(value: Any) -> dict[str, Any]:
    """Return an object's attributes: its `__dict__`, its slots, and the fields of a class written in C."""
    cls: Any = type(value)
    found = dict(getattr(value, "__dict__", ()))
    for name in slots_of(cls):
        with contextlib.suppress(AttributeError):
            found[name] = cls.__getattribute__(value, name)  # `__getattr__` may fill an empty slot
    return found


@functools.lru_cache(maxsize=1024)
def slots_of(cls: type) -> list[str]:
    # Getters of numbers are skipped, because they only derive values, as those of NumPy do.
    kinds: type | tuple[type, ...]
    if issubclass(cls, (int, float, str)):
        kinds = MemberDescriptorType
    else:
        kinds = MemberDescriptorType, GetSetDescriptorType
    return [
        name
        for base in cls.__mro__
        if base not in CONTENTS
        for name, member in vars(base).items()
        if isinstance(member, kinds) and name not in ("__dict__", "__weakref__", "__class__")
    ]


# -- time zones of other libraries, such as Pydantic, pytz and dateutil ---------------------------------


def zone_name(zone: tzinfo | None) -> str | None:
    """Return the IANA name of a time zone, or None. dateutil only remembers the file that it read."""
    name: str | None = getattr(zone, "key", None) or getattr(zone, "zone", None)
    return name or getattr(zone, "_filename", "").partition("/zoneinfo/")[2] or None


def in_standard_zone(moment: Moment) -> Moment | None:
    """Return the same wall time and offset in a time zone of the standard library, or None if it has no offset.

    The zone is a ZoneInfo if one agrees, and else a fixed offset.
    """
    try:
        offset = moment.utcoffset()
    except NotImplementedError:
        return None
    if name := zone_name(moment.tzinfo):
        with ignoring(LookupError, ValueError, OSError):
            named = moment.replace(tzinfo=zoneinfo.ZoneInfo(name))
            if named == moment:
                return named
    if offset is None:
        return None
    zone = timezone(offset)
    with contextlib.suppress(NotImplementedError):
        label = moment.tzname()
        if label and label != zone.tzname(None):
            zone = timezone(offset, label)
    return moment.replace(tzinfo=zone)
