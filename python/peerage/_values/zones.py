"""Time zones of other libraries, such as Pydantic, pytz and dateutil, as those of the standard library."""

from __future__ import annotations

import contextlib
import zoneinfo
from datetime import datetime, time, timezone, tzinfo
from typing import TypeVar

Moment = TypeVar("Moment", datetime, time)


def zone_name(zone: tzinfo | None) -> str | None:
    """Its IANA name, if it has one. dateutil only remembers the file that it read."""
    name: str | None = getattr(zone, "key", None) or getattr(zone, "zone", None)
    return name or getattr(zone, "_filename", "").partition("/zoneinfo/")[2] or None


def in_standard_zone(moment: Moment) -> Moment | None:
    """The same wall time and offset, in a ZoneInfo if one agrees, else at a fixed offset. None: it has no offset."""
    try:
        offset = moment.utcoffset()
    except NotImplementedError:
        return None
    if name := zone_name(moment.tzinfo):
        with contextlib.suppress(LookupError, ValueError, OSError):
            named = moment.replace(tzinfo=zoneinfo.ZoneInfo(name))
            if named == moment:
                return named
    if offset is None:
        return None
    zone = timezone(offset)
    with contextlib.suppress(NotImplementedError):
        if (label := moment.tzname()) and label != zone.tzname(None):
            zone = timezone(offset, label)
    return moment.replace(tzinfo=zone)
