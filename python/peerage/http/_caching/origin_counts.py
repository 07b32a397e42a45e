"""Counts the requests to each origin for the monitors, in this process alone and without a lock.

Each request passes `count` exactly once, with the outcome that its exchange gives. Each fetch has a `Sending`,
also one that no caller waits for. Nothing here keeps or shows a path, a query or the value of a header.
"""

from __future__ import annotations

import functools
import logging
import os
import time
import weakref

from ..._base.interruptions import is_interruption
from ..._keys.key_values import escaped
from ..._keys.keys import Names
from ..._monitoring.diagnosis import origins, traffic, upstreams
from ..._monitoring.diagnosis.rows import OTHER_ORIGINS
from ..._monitoring.diagnosis.traffic import Traffic
from ..._node.node import Node
from ..._node.tracing import trace_run
from ..._node.usage import LABEL_BYTES_MAX, shown
from .._model.calls import Errors, Fault
from .._sending.fetch import Fetch
from .miss_hints import Hints

ORIGINS_MAX = 100  # the most origins of one node, apart from those that `upstream` has named
STALE_LOG_EVERY_S = 60.0
LEAST_S = 1e-6  # an unanswered request has waited at least so long, whatever the clock says

# The reasons whose `detail` has another meaning for a request that bypasses the cache than for a response.
_OF_BYPASS = {"no-store": origins.CACHE_CONTROL, "stream": origins.UPLOAD}
_OF_FORWARD = {"request": origins.CACHE_CONTROL, "uri-miss": origins.MISS, "stale": origins.STALE}
# `enum http_outcome`. The monitors count all but the first three with a reason.
_UNCOUNTED, _HIT, _WAITED = range(3)
_OUTCOMES = "", "", "", traffic.ANSWERED, traffic.FAILED, traffic.HIDDEN, traffic.REFUSED, traffic.CANCELLED

log = logging.getLogger("peerage")

_of_nodes: weakref.WeakKeyDictionary[Node, dict[tuple[bytes, str], Origin]] = weakref.WeakKeyDictionary()


class Origin:
    """The counts of one origin in one cache, for all clients of a process."""

    def __init__(self, node: Node, names: Names, name: str) -> None:
        self.name = shown(name)
        self.usage = Traffic(names, name)
        room = LABEL_BYTES_MAX - len(names.prefix) - 2
        if room > 0:
            self.usage.tally += b"/" + escaped(name)[:room]
        # The label under which a key's owner counts the origin's entries and misses.
        self.label = self.usage.owner_label
        self.hints = Hints(self.usage)
        node.figures.watch(self.usage)
        self._stale_logged_at = -STALE_LOG_EVERY_S

    def count(self, outcome: int, forward: str, detail: str, *, has_raised: bool) -> None:
        """Count a request as its exchange has ended. `forward` and `detail` give its reason."""
        if outcome == _HIT:
            self.usage.answers["local"] += 1
        elif outcome == _WAITED:
            self.usage.count_wait()
        elif outcome != _UNCOUNTED:
            name = _OUTCOMES[outcome]
            reason = _reason_of(forward, detail) or (origins.MISS if name == traffic.CANCELLED else origins.FAILURE)
            self.usage.count_request(name, reason, has_raised=has_raised)
            if name == traffic.ANSWERED:
                self.hints.note_reason(reason)

    def note_hidden_failure(self, key: bytes, age_s: float, failure: str) -> None:
        """Note that a caller gets a stale response, because a fetch has failed in this way."""
        self.usage.note_stale(key, age_s, 0)
        now = time.monotonic()
        if now >= self._stale_logged_at + STALE_LOG_EVERY_S:
            self._stale_logged_at = now
            log.warning("A request to %s has failed with %s, so its callers get a stale response", self.name, failure)


class Sending:
    """One fetch. The monitors look at those that run, so that a hang shows before its timeout.

    One that `is_for_cache` has a span, as a function's run does."""

    __slots__ = ("_fetch", "_is_for_cache", "_span", "_usage", "since")

    def __init__(self, usage: Traffic, fetch: Fetch, *, is_for_cache: bool) -> None:
        self._usage = usage
        self._fetch = fetch
        self._is_for_cache = is_for_cache
        self._span = trace_run(usage) if is_for_cache else None
        self.since = time.monotonic()
        usage.fetches.add(self)

    @property
    def unanswered_s(self) -> float:
        """For how long the upstream has had the request and has sent no content. A throttle's queue does not count."""
        fetch = self._fetch
        if fetch.sent_at is None or (fetch.reply is not None and not self._awaits_content()):
            return 0.0
        return max(time.time() - fetch.sent_at, LEAST_S)

    def _awaits_content(self) -> bool:
        """Return whether the headers have come, and its caller still waits for a body of which nothing has."""
        fetch = self._fetch
        return self in self._usage.fetches and fetch.is_flowing and not fetch.call.incoming.bytes_ahead

    def end(self, error: BaseException | None) -> None:
        """Count the fetch, which must know by now whether it has failed. With an `error`, it was abandoned."""
        self._usage.fetches.discard(self)
        fetch = self._fetch
        if not fetch.call.has_reached_hook:
            if fetch.refusal is not None:
                self._usage.count_refusal(type(fetch.refusal))
            elif fetch.sent_at is not None:
                self._count(is_abandoned=error is not None)
        if self._span is not None:
            self._span.__exit__(error and type(error), error, error and error.__traceback__)

    def _count(self, *, is_abandoned: bool) -> None:
        usage = self._usage
        fetch = self._fetch
        has_failed = not is_abandoned and fetch.has_failed
        usage.count_fetch(self, is_good=not (is_abandoned or has_failed))
        if not self._is_for_cache:
            usage.note_passed(self, has_failed=has_failed)
        if has_failed:
            usage.count_failed_run(_failure_of(fetch), time.monotonic())
        elif fetch.call.incoming.is_followed and not is_abandoned:
            fetch.call.incoming.on_end(functools.partial(_count_break, usage, fetch.call.errors))


async def _count_break(usage: Traffic, errors: Errors, error: Exception | None) -> None:
    """Count a failure if the upstream has broken off a stream. Its request was counted when the stream began."""
    if error is not None and not is_interruption(error) and errors.fault_of(error) is Fault.UPSTREAM:
        usage.count_broken_stream(type(error))


def _failure_of(fetch: Fetch) -> type[BaseException] | str:
    if fetch.error is not None:
        return type(fetch.error)
    return origins.name_of_limit(fetch.failure_name()) if fetch.is_limited else fetch.failure_name()


def _reason_of(forward: str, detail: str) -> str:
    """Return the parameters of a `Cache-Status` as the reason that the monitors show."""
    if forward == "bypass":
        return _OF_BYPASS.get(detail, detail)
    return detail or _OF_FORWARD.get(forward, "")


def origin_named(node: Node, names: Names, name: str) -> Origin:
    """Return the counts of an origin. Beyond ORIGINS_MAX, it shares those of its wildcard, or of all others."""
    known = _of_nodes.setdefault(node, {})
    if (names.prefix, name) not in known and len(known) >= ORIGINS_MAX:
        name = upstreams.naming(name, upstreams.named) or OTHER_ORIGINS
    return known.get((names.prefix, name)) or known.setdefault((names.prefix, name), Origin(node, names, name))


def _forget_fetches() -> None:
    """Forget all running fetches in a forked child, because those of its parent's threads never end there."""
    for known in list(_of_nodes.values()):
        for origin in known.values():
            origin.usage.fetches.clear()


os.register_at_fork(after_in_child=_forget_fetches)
