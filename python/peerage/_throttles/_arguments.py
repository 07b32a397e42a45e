"""Checks the arguments of a throttle, and converts them to the engine's units."""

from __future__ import annotations

import functools
import math
import re
import unicodedata

from .._base import checks, durations
from .._base.durations import BOUNDED_S_MAX
from .._base.warn_once import warn_once
from .._node.throttle_names import NAME_BYTES_MAX

COUNT_MAX = 10**9
UNLIMITED = -1

_RATE = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*(?:/|per\s)\s*(\S.*)")
_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}\.[0-9]{2}0")  # a trailing 0 suggests that the point separates thousands
# Matches a count as people write it in prose: with thousands separators, or with a suffix such as "k".
_WRITTEN = re.compile(r"\s*([0-9]+(?:[^0-9/a-zA-Z][0-9]+)*)(?:\s?([kKM]))?(\s*(?:/|per\s).*)")
_GROUPED = re.compile(r"[1-9][0-9]{0,2}(?P<separator>[^0-9])(?:[0-9]{2,3}(?P=separator))*[0-9]{3}(?:\.[0-9]+)?")
_ZEROS = {"k": 3, "K": 3, "M": 6}


def name_bytes(name: str) -> bytes:
    encoded = checks.name("a throttle", name, NAME_BYTES_MAX)
    checks.readable("a throttle", name)
    return encoded


def optional_count(what: str, value: int | None) -> int:
    """Return a limit, or 0 for none."""
    return 0 if value is None else checks.whole(what, value, COUNT_MAX, least=1)


def wait_ms(wait: object) -> int:
    return UNLIMITED if wait is None or wait == math.inf else durations.to_bounded_ms("wait", wait)


def rest_ms(rest: object) -> int:
    if found := durations.to_bounded_ms("rest", rest):
        return found
    raise ValueError(f"rest: seconds, more than 0, not {checks.shown(rest)}")


def burst_count(burst: int, rate: object) -> int:
    if checks.whole("burst", burst, COUNT_MAX, least=1) > 1 and rate is None:
        raise ValueError("burst needs a rate, which is not set; pass that too, or leave burst out")
    return burst


def interval_us(rate: object) -> int:
    """Return the time between two entries for a rate such as "30/s", "100/5m" or 30, or 0 for none."""
    if rate is None:
        return 0
    if isinstance(rate, bool) or not isinstance(rate, (str, int, float)):
        raise TypeError(f"rate: a text such as '30/s', or a number per second, not {checks.kind(rate)}")
    per_second = _read_rate(rate) if isinstance(rate, str) else rate
    if not 1 / BOUNDED_S_MAX <= per_second <= COUNT_MAX:
        raise ValueError(f"rate: from one in 366 days to {COUNT_MAX} a second, not {checks.shown(rate)}")
    return min(math.ceil(1e6 / per_second), BOUNDED_S_MAX * 10**6)


def quota(text: object) -> tuple[int, int]:
    """Return the size of a quota such as "90000/m" and the milliseconds in which it refills, or zeros for none."""
    if text is None:
        return 0, 0
    if not isinstance(text, str):
        raise TypeError(f"quota: a count and a period as a text, such as '90000/m', not {checks.kind(text)}")
    count, seconds = _read_count_and_period(text)
    if not count.isdigit():
        _refuse_thousands("quota", text)
        raise ValueError(f"quota: a whole count and a period, such as '90000/m' or '5000/1h', not {checks.shown(text)}")
    if not 1 <= int(count) <= COUNT_MAX:
        raise ValueError(f"quota: a count from 1 to {COUNT_MAX}, not {checks.shown(text)}")
    if seconds > BOUNDED_S_MAX:
        raise ValueError(f"quota: a period of at most 366 days, not {checks.shown(text)}")
    return int(count), math.ceil(seconds * 1000)


def cost(value: object) -> int:
    return checks.whole("cost", value, COUNT_MAX)


def _read_rate(text: str) -> float:
    count, seconds = _read_count_and_period(text)
    if not count:
        _refuse_thousands("rate", text)
        raise ValueError(f"rate: a count and a period, such as '30/s' or '100/5m', not {checks.shown(text)}")
    if _THOUSANDS.fullmatch(count):
        warn_once(
            f"The rate {checks.shown(text)} counts {float(count):g} in that period, because its point is a decimal "
            f"point. If you mean {count.replace('.', '')}, leave the point out"
        )
    return float(count) / seconds


def _refuse_thousands(what: str, text: str) -> None:
    """Raise an error that names the cause if a count is unreadable because of a thousands separator or a suffix."""
    written = _WRITTEN.fullmatch(text) if len(text) <= durations.DURATION_CHARS_MAX else None
    if written is None:
        return
    count, letter, period = written.groups()
    if letter:
        cause = f"the abbreviation {letter!r}"
        plain = f"{float(count) * 10 ** _ZEROS[letter]:.0f}" if _RATE.fullmatch(count + period) else "90000"
    elif grouped := _GROUPED.fullmatch(count):
        separator = grouped["separator"]
        cause = f"the thousands separator {separator!r} ({unicodedata.name(separator, 'unnamed').lower()})"
        plain = count.replace(separator, "")
    else:
        return
    raise ValueError(
        f"{what}: {checks.shown(text)} has {cause}; write the count in digits alone, as in {plain + period!r}"
    )


@functools.lru_cache  # a program may make a throttle for each call
def _read_count_and_period(text: str) -> tuple[str, float]:
    """Split "100/5m" into the count's text and the period in seconds. The count is empty if the text is malformed."""
    if len(text) <= durations.DURATION_CHARS_MAX and (found := _RATE.fullmatch(text)):
        count, period = found.groups()
        if period[0].isalpha():
            period = "1" + period
        if durations.reads_as_duration(period) and (seconds := durations.seconds("period", period)):
            return count, seconds
    return "", 0.0
