"""Passes the failure of a fetch to the callers that wait for it, as plain values. The failure is never cached."""

from __future__ import annotations

import math
import time
from typing import Any, NamedTuple

from .._model.calls import SHARED_ERROR, Call, Reply
from .._sending.fetch import Fetch
from .._sending.refusals import refusal_of
from .._sending.waits import QUEUE_SHARE

SHARED_BYTES_MAX = 40_000  # an exception travels between workers in at most 64 KiB, including its traceback
HEADER_BYTES = 16  # the serialization overhead of each header


class FetchError(Exception):
    """Ends the load of a failed fetch. The engine lets one waiter retry, and passes a second failure to all waiters."""

    def __init__(self, failure: Failure) -> None:
        super().__init__()
        self.fields: tuple[Any, ...] = tuple(failure)


class Failure(NamedTuple):
    """A failed fetch as its waiters see it: a refusal, a response, a transport error, or a response that broke off.

    If the failure is none of these, it concerns only the caller that has fetched.
    """

    name: str = ""  # for the log; for an error, the name of its class in the library
    reply: Reply | None = None
    throttle: str = ""  # the name of the throttle that has refused the request
    reason: str = ""  # the reason of that refusal
    # This is the read timeout of the request that got the error, or that left the queue because of this timeout.
    read_timeout_s: float | None = None
    text: str = SHARED_ERROR  # the text of that error; the library's own text may have a URL or a header

    def concerns(self, call: Call) -> bool:
        """Return whether a waiter would have failed too. With more time left or another throttle, it may not."""
        if self.reason:
            had_less_time = (self.read_timeout_s or math.inf) < (call.read_timeout_s or math.inf)
            return any(turn.name == self.throttle for turn in call.turns) and not had_less_time
        if self.read_timeout_s is None:
            return self.reply is not None
        return call.is_time_over or self.read_timeout_s >= (call.capped_s(call.read_timeout_s) or math.inf)


def failure_of(fetch: Fetch, reply: Reply | None, *, is_shareable: bool) -> Failure:
    """Return what the waiters learn of a failed fetch. If `is_shareable` is false, they learn only of a refusal."""
    name = fetch.failure_name()
    if fetch.refusal is not None:
        refusal = refusal_of(fetch.refusal, fetch.call)
        timeout_s = fetch.call.read_timeout_s
        is_cut_short = timeout_s and timeout_s * QUEUE_SHARE < sum(turn.wait_s for turn in fetch.turns)
        reason = fetch.refusal.reason
        return Failure(name, refusal, fetch.refused_by, reason, timeout_s if is_cut_short else None)
    if not is_shareable or (reply is not None and _size_of(reply) > SHARED_BYTES_MAX):
        return Failure()
    if fetch.error is None:
        return Failure(name, reply)
    return Failure(name, reply, read_timeout_s=float(_deciding_timeout_s(fetch) or math.inf))


def _deciding_timeout_s(fetch: Fetch) -> float | None:
    """Return the timeout to report for a failed request: the shortened one, or the whole one after an early error."""
    left_s = fetch.call.head_timeout_s
    is_early = left_s and time.time() - fetch.call.sent_at < left_s / 2
    return fetch.call.capped_s(fetch.call.read_timeout_s) if is_early else left_s


def _size_of(reply: Reply) -> int:
    _, reason, _, headers, body = reply
    return len(reason) + sum(len(name) + len(value) + HEADER_BYTES for name, value in headers) + len(body)
