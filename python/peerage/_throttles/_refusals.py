"""Turns the engine's refusal into a `ThrottledError`."""

from __future__ import annotations

from collections.abc import Container

from .._base import checks
from .._errors.throttled import UNKNOWN_RETRY_S, ThrottledError
from .._native import wall_ms

NO_ROOM = "at most 131,072 throttles can be in use at once, with 65,536 waiting callers"

# Maps each value of the engine's `enum throttle_answer` to a reason and its explanation.
_REASONS = {
    2: ("concurrency", "its concurrency limit is reached, and no slot became free in time"),
    3: ("rate", "its rate limit is reached"),
    4: ("paused", "it is paused"),
    5: ("breaker", "its circuit breaker is open, after too many failures in a row"),
    6: ("full", NO_ROOM),
    7: ("closed", "this worker has shut down while the throttle was in use"),
}


def refusal(name: str, answer: int, retry_after_ms: int, limits: Container[str]) -> ThrottledError:
    """Return the exception for a refusal. Its message contains no time, so that the log can recognize duplicates."""
    reason, explanation = _REASONS[answer]
    if reason == "rate" and "quota" in limits:  # the engine has one answer for both
        explanation = f"its quota is spent, or {explanation}" if "rate" in limits else "its quota is spent"
    text = f"the throttle {checks.shown(name)} has refused this call: {explanation}"
    error = ThrottledError(text, name=name, reason=reason, retry_after=retry_after_ms / 1000 or UNKNOWN_RETRY_S)
    if retry_after_ms:
        error._ends_at_ms = wall_ms() + retry_after_ms
    return error
