"""Computes when a schedule is due: at intervals, or by a cron expression. Times are seconds since 1970."""

from __future__ import annotations

import datetime
import math
import re
import time
import zoneinfo
from collections.abc import Callable

from ..._base import checks, durations
from ..._base.durations import Seconds
from ..._native import UnsupportedError

LEAST_S = 1.0
EXPRESSION_CHARS_MAX = 1024  # twice what it takes to list every value of every field
ZONE_CHARS_MAX = 255
ALIASES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


class Interval:
    """A timetable that is due at each multiple of `interval` since 1970, plus `offset`."""

    def __init__(self, interval: Seconds, offset: Seconds) -> None:
        self._interval = durations.duration("interval", interval)
        self._offset = durations.duration("offset", offset)
        if self._interval < LEAST_S:
            raise ValueError(f"pass a longer interval: at least {LEAST_S:.0f} second, not {checks.shown(interval)}")
        self.text = f"every {_span(self._interval)}" + (f" + {_span(self._offset)}" if self._offset else "")

    def after(self, moment: float) -> float:
        """Return the first due time that is later than `moment`."""
        count = (moment - self._offset) // self._interval
        while (due := count * self._interval + self._offset) <= moment:
            count += 1
        return due


class Cron:
    """A timetable from a cron expression. Daylight saving time is handled by cronsim, as in Debian's cron."""

    def __init__(self, expression: str, tz: str | datetime.tzinfo) -> None:
        if not isinstance(expression, str):
            raise TypeError(
                f'expression: a text was expected, not {checks.kind(expression)}; pass one such as "30 2 * * *"'
            )
        if len(expression) > EXPRESSION_CHARS_MAX:
            raise ValueError(
                f"the expression has {len(expression):,} characters; pass at most {EXPRESSION_CHARS_MAX:,} characters"
            )
        try:
            from cronsim import CronSim, CronSimError
        except ImportError as error:
            raise UnsupportedError("cron expressions need cronsim: pip install cronsim") from error
        fields = ALIASES.get(expression.strip().lower(), expression).split()
        if len(fields) != 5:
            raise ValueError(
                f"the expression {checks.shown(expression)} has {len(fields)} fields; "
                "pass five fields (minute, hour, day, month, weekday)"
            )
        fields[4] = re.sub(r"(?<!sun)-sun", "-7", fields[4], flags=re.IGNORECASE)  # cronsim reads `sun` as 0
        self._times = CronSim
        self._expression = " ".join(fields)
        self._zone = _zone(tz)
        self.text = f"{self._expression} {self._zone}"
        try:
            first = self.after(time.time())
        except CronSimError as error:
            raise ValueError(
                f"expression: {str(error).lower()} in {checks.shown(expression)}; the fields are "
                "minute, hour, day, month and weekday"
            ) from None
        if first == math.inf:
            raise ValueError(f"expression: {checks.shown(expression)} is never due; check its day and month")

    def after(self, moment: float) -> float:
        # During a repeated hour, the first result may lie in that hour's first pass.
        times = self._times(self._expression, datetime.datetime.fromtimestamp(math.floor(moment), self._zone))
        return next((due.timestamp() for due in times if due.timestamp() > moment), math.inf)


Timetable = Interval | Cron


def latest(after: Callable[[float], float], first: float, now: float) -> float:
    """Return the last due time up to `now`, given an earlier due time `first`.

    The search looks back in growing steps, because `first` may be years ago.
    """
    span = 1.0
    while now - span > first and after(now - span) > now:
        span *= 2
    due = first if now - span <= first else after(now - span)
    while (following := after(due)) <= now:
        due = following
    return due


def _zone(tz: object) -> datetime.tzinfo:
    tz = getattr(tz, "zone", None) or tz  # the zones of pytz give wrong offsets without its own functions
    if isinstance(tz, datetime.tzinfo):
        return tz
    if not isinstance(tz, str):
        raise TypeError(f'tz: a name or a tzinfo was expected, not {checks.kind(tz)}; pass one such as "Europe/Berlin"')
    if len(tz) > ZONE_CHARS_MAX:
        raise ValueError(f"tz has {len(tz):,} characters; pass a name of at most {ZONE_CHARS_MAX} characters")
    try:
        if tz.upper() == "UTC":
            return datetime.timezone.utc
        return zoneinfo.ZoneInfo(tz)
    except (KeyError, ValueError, OSError):
        raise ValueError(
            f"tz: unknown time zone {checks.shown(tz)}; if this system has none: pip install tzdata"
        ) from None


def _span(seconds: float) -> str:
    for size, unit in (86400, "d"), (3600, "h"), (60, "m"):
        if not seconds % size:
            return f"{seconds / size:.0f}{unit}"
    return f"{seconds:.12g}s"
