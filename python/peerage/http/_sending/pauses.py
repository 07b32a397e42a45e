"""Reads from a response for how long its upstream wants a pause."""

from __future__ import annotations

import re
from datetime import datetime
from typing import NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.limits import is_limit, text_of, windows_of
from ..._base.interruptions import ignoring
from ..._monitoring.diagnosis.internal import RETRY_AFTER
from ..._throttles import _retry_after

LEAST_S = 1.0  # the pause for a limit that states no time, or whose reset has passed by our clock
UNTIMED = 0.0  # marks a limit in a body, which starts a pause only if a header states a time
_HEADERS_OF_MILLISECONDS = "retry-after-ms", "x-ms-retry-after-ms", "x-amz-retry-after"  # OpenAI, Azure and AWS
_MILLISECONDS = re.compile(r"[0-9]{1,11}(\.[0-9]+)?")
_RFC_3339 = re.compile(r"([0-9-]{10}T[0-9:]{5,8})(?:\.[0-9]+)?(Z|[+-][0-9:]{5})")


class Pause(NamedTuple):
    duration: str | float | None  # as `Throttle.pause` takes it
    is_for_all: bool  # otherwise it concerns only the credentials of its request
    cause: str  # what has stated the duration, for the monitors


def pause_of(
    status: int, headers: Headers, stated_s: float | None = None, *, is_declared: bool = False
) -> Pause | None:
    """Return the pause that a response asks for, or None.

    `stated_s` is the pause for a limit in the body. `is_declared` means that the option `failed` has returned true."""
    is_limited = stated_s is not None or is_limit(status, headers)
    is_outage = status >= 500 and not is_limited
    if not (is_limited or is_outage or is_declared):
        return None
    windows = windows_of(headers)
    spent = [window for window in windows if window.is_spent]
    if not (is_limited or is_outage or spent):
        return None
    if retry_after := text_of(headers, "retry-after"):
        is_readable = _retry_after.is_readable(retry_after)  # or the log would show the header
        return Pause(retry_after if is_readable else None, is_outage, RETRY_AFTER)
    for name in _HEADERS_OF_MILLISECONDS:
        if _MILLISECONDS.fullmatch(milliseconds := text_of(headers, name)):
            return Pause(f"{float(milliseconds) / 1000:.3f}", is_outage, name)
    # Some APIs send the reset with each response. While calls remain, it says nothing of this failure.
    if is_limited and not spent:
        spent = [window for window in windows if not window.remaining]
    resets = [(seconds, window.header) for window in spent if (seconds := _seconds_until(window.reset)) is not None]
    if not resets and (not is_limited or stated_s == UNTIMED):
        return None
    reset_s, header = max(resets, default=(0, ""))
    return Pause(reset_s or stated_s or LEAST_S, False, header if reset_s else f"HTTP {status}")


def bucket_of(headers: Headers) -> str:
    """Return the name of the limit that has refused a request, as GitHub and Discord send it, or an empty text.

    When GitHub's secondary limit refuses, it names a bucket with calls left. That limit applies to the whole token."""
    if any(window.is_spent for window in windows_of(headers)) and (bucket := text_of(headers, "x-ratelimit-resource")):
        return bucket
    return "" if text_of(headers, "x-ratelimit-global").lower() == "true" else text_of(headers, "x-ratelimit-bucket")


def _seconds_until(reset: str) -> float | None:
    """Read a number of seconds, a duration such as "6m0s", a Unix time or a date. The result is at most a day."""
    if date := _RFC_3339.fullmatch(reset):
        with ignoring(ValueError):
            reset = str(datetime.fromisoformat(date[1] + date[2].replace("Z", "+00:00")).timestamp())
    return _retry_after.pause_ms("", reset, 0) / 1000 if reset and _retry_after.is_readable(reset) else None
