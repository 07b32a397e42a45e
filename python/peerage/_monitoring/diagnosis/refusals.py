"""Recognizes a function whose runs fail only because a throttle refuses them."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .rows import RecentFailure

# `expected=` would delete the stale results, and whether a higher limit helps depends on the reason.
ADVICE = "are refused by a throttle. To see why, run `peerage throttle`."
EXCEPTION = "peerage.ThrottledError"
TRIAL_S = 6.0  # a failure so soon after a refusal does not end the refusals, because it may be a breaker's trial


def is_refusal(failure: RecentFailure | None) -> bool:
    """Return whether this failure is a `ThrottledError`."""
    return failure is not None and failure["exception"] == EXCEPTION


def after(failure: RecentFailure) -> RecentFailure | None:
    """Return the last refusal by a throttle in the form of a failure, or None unless it came after this failure."""
    ago_s = failure["refused_ago_seconds"]
    if ago_s is None or ago_s >= failure["ago_seconds"]:
        return None
    return {**failure, "exception": EXCEPTION, "ago_seconds": ago_s}


def have_followed(failure: RecentFailure | None) -> bool:
    """Return whether this failure is a refusal, or runs have been refused since, or just before."""
    if failure is None or (ago_s := failure["refused_ago_seconds"]) is None:
        return False
    return ago_s <= failure["ago_seconds"] + TRIAL_S
