"""Passes a failed fetch on to those who wait for it, as plain values. Nothing of it is stored."""

from __future__ import annotations

import math
from typing import Any, NamedTuple

from . import _rules
from ._calls import SHARED_ERROR, Call, Fault
from ._fetch import Fetch
from ._limits import Limits, refusal_of
from ._responses import made_response, refused_response
from ._rules import Reply

SHARED_BYTES_MAX = 40_000  # an exception crosses with at most 64 KiB, which includes its traceback
HEADER_BYTES = 16  # what packing adds to each header


class FetchError(Exception):
    """Ends the load of a failed fetch. The engine then lets one waiter try, and gives a second failure to all."""

    def __init__(self, failure: Failure) -> None:
        super().__init__()
        self.fields: tuple[Any, ...] = tuple(failure)

    @property
    def failure(self) -> Failure:
        return Failure(*self.fields)


class Failure(NamedTuple):
    """A refusal, a response or a transport error. With none of them, it concerns only its own caller."""

    name: str = ""  # for the log; of an error, its class in the library
    reply: tuple[Any, ...] | None = None  # the fields of a Reply
    throttle: str = ""  # the one that has refused
    reason: str = ""  # of that refusal
    read_timeout_s: float | None = None  # of the request that has got the error
    text: str = SHARED_ERROR  # of that error. The library's own may have a URL or a header

    def concerns(self, call: Call, limits: Limits) -> bool:
        """Return whether a waiter would have failed too. A more patient one may not, nor one with another throttle."""
        if self.reason:
            return self.throttle == limits.name
        if self.reply is not None:
            return True
        return self.read_timeout_s is not None and self.read_timeout_s >= (call.read_timeout_s or math.inf)

    def response(self, call: Call, parameters: bytes) -> Any:
        """Return a waiter's response, or raise its library's error."""
        if self.reply is None:
            raise call.error_named(self.name, self.text)
        if self.reason:
            return refused_response(call, Reply(*self.reply), self.reason)
        return made_response(call, Reply(*self.reply), parameters)


def failure_of(fetch: Fetch, *, fits_key: bool) -> Failure:
    """Return what the waiters learn of a failed fetch. Unless it `fits_key`, they learn only of a refusal."""
    name = fetch.failure_name()
    if fetch.refusal is not None:
        return Failure(name, tuple(refusal_of(fetch.refusal)), fetch.limits.name, fetch.refusal.reason)
    if not fits_key:
        return Failure()
    if fetch.error is not None:
        if fetch.fault is not Fault.UPSTREAM:
            return Failure()
        return Failure(name, read_timeout_s=float(fetch.call.read_timeout_s or math.inf))
    reply = fetch.reply
    if reply is None or not fetch.is_whole or _size_of(reply) > SHARED_BYTES_MAX:
        return Failure()
    return Failure(name, tuple(reply._replace(headers=_rules.for_others(reply.headers))))


def _size_of(reply: Reply) -> int:
    headers = sum(len(name) + len(value) + HEADER_BYTES for name, value in reply.headers)
    return len(reply.reason) + headers + len(reply.body)
