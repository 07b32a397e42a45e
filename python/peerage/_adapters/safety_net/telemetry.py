"""Recognizes measurements and clock readings. They differ for each request, so a page does not vary on them."""

from __future__ import annotations

import re
import time
from datetime import date, datetime, timezone, tzinfo
from enum import Enum
from typing import Any

from django.db.models import Model

from ..._values.modules import package_of

METRIC_NAMES = re.compile(
    r"(^|[\W_])(timer|timings?)([\W_]|$)|(^|\.)_?(requests?|query|sql|db)_(count|counter|time|stats|queries)$",
    re.IGNORECASE,
)
# Variables of these names are ignored only if they hold the current time.
TIMESTAMP_NAMES = re.compile(r"(^|[\W_])(start|started|time)([\W_]|$)", re.IGNORECASE)
NON_METRIC_TYPES = str, date, tzinfo, Enum, Model
LIBRARIES = {"ddtrace", "logging", "loguru", "opentelemetry", "sentry_sdk", "structlog"}
NOW_S = 10
CLOCKS = time.time, time.monotonic, time.perf_counter


def is_telemetry(name: str, value: Any) -> bool:
    cls = type(value)
    if package_of(cls) in LIBRARIES or (METRIC_NAMES.search(name) and not issubclass(cls, NON_METRIC_TYPES)):
        return True
    return bool(TIMESTAMP_NAMES.search(name) or (cls is int and value > 10**11)) and _may_be_now(value)


def is_now(value: Any) -> bool:
    """Return whether the value looks like a current timestamp.

    A number must be greater than a coordinate, and have more decimals than a price.
    """
    if issubclass(type(value), datetime):
        utc = datetime.now(timezone.utc)
        if value.tzinfo:
            nows = [utc]
        else:
            nows = [datetime.now(), utc.replace(tzinfo=None)]
        return any(0 <= (now - value).total_seconds() < NOW_S for now in nows)
    return _has_many_decimals(value) and value > 1000 and any(0 <= clock() - value < NOW_S for clock in CLOCKS)


def _may_be_now(value: Any) -> bool:
    """Return whether a number could be the current time in seconds, milliseconds, microseconds or nanoseconds.

    A year or an offset is too small or too round.
    """
    if _has_many_decimals(value) and any(0 <= clock() - value < NOW_S for clock in (*CLOCKS, time.process_time)):
        return True
    return (
        type(value) in (int, float)
        and 10**5 < value < 10**20
        and any(0 <= clock() - value / unit < NOW_S for clock in CLOCKS for unit in (1, 1e3, 1e6, 1e9))
    )


def _has_many_decimals(value: Any) -> bool:
    return type(value) is float and round(value, 4) != value
