"""Says what to do about a function or an origin that fails, for the status headline and `peerage doctor`."""

from __future__ import annotations

from collections.abc import Sequence

from . import throttle_rows, throttle_text, usage_text
from .diagnosis import cures, origins, refusals
from .diagnosis.rows import is_origin


def of_function(row: usage_text.Row, throttles: Sequence[throttle_rows.Row]) -> str:
    """Return the advice on the last failure of a row. `throttles` holds the fleet's throttles."""
    if refusals.is_refusal(row["failure"]):
        return throttle_text.refusal_advice(throttles, row["failure"]["ago_seconds"])
    if is_origin(row["name"]):
        return origins.failure_advice(row["failure"])
    return f"Check its upstream. {cures.EXPECT_ANSWERS.replace('`', '').removesuffix('.')}"
