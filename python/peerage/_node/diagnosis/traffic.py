"""Counts the requests of this process to one origin (http/_caching/origin_counts.py).

A request has one outcome. Unless it is a hit, it also has one reason, from `REASONS` in origins.py. A fetch counts as
a function's run does, so that monitors of 0.13.0 see an outage too.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Protocol

from .usage import Usage

if TYPE_CHECKING:
    from ..._keys.keys import Names

# The outcomes of the requests that are no hits.
ANSWERED = "answered"  # by the upstream, without a failure
FAILED = "failed"
HIDDEN = "stale"  # a stale response has hidden a failure or a refusal
REFUSED = "refused"  # peerage has not sent it
CANCELLED = "cancelled"  # its caller has left


class OpenFetch(Protocol):
    """A fetch that has not ended."""

    @property
    def unanswered_s(self) -> float: ...


class Traffic(Usage):
    """The usage of an origin."""

    __slots__ = ("fetches", "requests")

    def __init__(self, names: Names, origin: str) -> None:
        super().__init__(names, origin)
        self.fetches: set[OpenFetch] = set()
        self.requests: dict[tuple[str, str], int] = {}  # by outcome and reason

    def count_wait(self) -> None:
        """Count a request that has got the response of another caller's fetch."""
        self.answers["load"] += 1
        self.waited += 1

    def count_request(self, outcome: str, reason: str, *, has_raised: bool = False) -> None:
        """Count a request that was no hit."""
        self.requests[outcome, reason] = self.requests.get((outcome, reason), 0) + 1
        if has_raised:
            self.errors += 1
        else:
            self.answers["load"] += 1

    def count_good_fetch(self, began: float) -> None:
        """`began` is a time of `time.monotonic`, here and below."""
        self.last_success = self._count_fetch(began)

    def count_failed_fetch(self, began: float, kind: type[BaseException] | str, *, is_sent: bool) -> None:
        self.count_failed_run(kind, self._count_fetch(began))

    def count_abandoned_fetch(self, began: float, unanswered_s: float, *, is_sent: bool) -> None:
        self._count_fetch(began)

    def _count_fetch(self, began: float) -> float:
        now = time.monotonic()
        self.runs += 1
        self.seconds += now - began
        self.longest = max(self.longest, now - began)
        return now
