"""Reports the recent failures of a function: the class of the last one, and the stale results that hide them.

The message of an exception may hold a URL with a token, or a visitor's data. So it appears only in the log.
"""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING

from ..._native import Node
from ..._node.told_stats import numbers
from ..._node.usage import Usage, shown
from . import refusals

if TYPE_CHECKING:
    from ..._node.usage import StaleResult
    from .rows import RecentFailure, WorkerRow

RECENT_S = 300.0  # a failure counts as recent for as long as the dashboard counts the failed run
PRESENT_S = 6  # a function that has not run for longer may have recovered, so its failure is shown with its age
MOMENT_S = 3.0  # a failure this recent counts as ongoing, even if another run has succeeded since
NAME_LENGTH_MAX = 120


def of_usage(native: Node, usage: Usage) -> RecentFailure | None:
    """Return the last failure in this process, unless it is old and no stale result hides it any more."""
    if usage.last_failure is None:
        return None
    kind, failed_at = usage.last_failure
    now = time.monotonic()
    ended_at = min(usage.last_success or -math.inf, now - MOMENT_S)  # failures before this time are resolved
    hiding = [item for item in usage.stale_results.copy().items() if item[1].failed_at >= ended_at]
    oldest_first = sorted(hiding, key=lambda item: item[1].stored_at)
    age = next((now - stale.stored_at for key, stale in oldest_first if _is_served(native, key, stale)), None)
    if age is None and now > failed_at + RECENT_S:
        return None
    if usage.last_fault is not None and now <= usage.last_fault[1] + RECENT_S:
        kind, failed_at = usage.last_fault
    return {
        "exception": name_of(kind),
        "ago_seconds": round(now - failed_at, 3),
        "stale_seconds": None if age is None else round(age, 3),
        "refused_ago_seconds": None if usage.last_refusal is None else round(now - usage.last_refusal, 3),
    }


def has_recovered(total: WorkerRow) -> bool:
    """Return whether a run that began after the last failure has succeeded, in any worker."""
    failure, succeeded_ago_s = total["failure"], total["succeeded_ago_seconds"]
    return failure is not None and succeeded_ago_s is not None and succeeded_ago_s < failure["ago_seconds"]


def is_over(total: WorkerRow) -> bool:
    """Return whether runs succeed, and none has failed within the last MOMENT_S."""
    if total["failure"] is None:
        return total["succeeded_ago_seconds"] is not None
    return has_recovered(total) and total["failure"]["ago_seconds"] > MOMENT_S


def of_fleet(total: WorkerRow) -> RecentFailure | None:
    """Return the fleet's last failure. After a function has recovered, return a throttle's refusal while those last.

    The worker that has served a stale result may not know of its replacement."""
    failure = total["failure"]
    if failure is None:
        return None
    if total["kind"] != "origin" and has_recovered(total) and (refusal := refusals.after(failure)):
        if not is_over({**total, "failure": refusal}):
            return refusal
    if is_over(total):
        return {**failure, "stale_seconds": None}
    return failure


def note_if_stale(native: Node, usage: Usage, key: bytes, negative_ms: int) -> None:
    """Note the age of the key's result after a failed run at its owner, if that result is stale."""
    entry = _describe_entry(native, key)
    if entry.get("ttl_ms") == 0:
        usage.note_stale(key, entry["age_ms"] / 1000, negative_ms)


def _describe_entry(native: Node, key: bytes) -> dict[str, float]:
    """Return `age_ms` and `ttl_ms` of the key's entry in this process, or nothing if it has none."""
    return numbers(native.own_stats("entry", key))


def _is_served(native: Node, key: bytes, stale: StaleResult) -> bool:
    """Return whether the stale result has hidden a failure lately, and this process knows of no newer result."""
    now = time.monotonic()
    if now > stale.reported_until:
        return False
    age_ms = _describe_entry(native, key).get("age_ms")
    # Ages from other workers are inexact, so a result counts as newer if it is closer in time to the failure.
    return age_ms is None or now - age_ms / 1000 < (stale.stored_at + stale.failed_at) / 2


def name_of(kind: type[BaseException] | str) -> str:
    """Return the name under which the monitors show a class of exceptions, or a status."""
    if isinstance(kind, str):
        return kind
    name = f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")
    return shown(name[-NAME_LENGTH_MAX:].encode(errors="replace").decode())
