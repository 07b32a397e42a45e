"""Counts the requests to each origin for the monitors, in this process alone and without a lock.

Each request passes either `count_hit` or `counted`, exactly once. Each fetch runs inside `sending`, also one that no
caller waits for. Nothing here keeps or shows a path, a query or the value of a header.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import time
import weakref
from collections.abc import Awaitable
from typing import Any

from ..._base.interruptions import is_interruption
from ..._keys.key_values import escaped
from ..._keys.keys import Names
from ..._node.diagnosis import origins, traffic, upstreams
from ..._node.diagnosis.rows import OTHER_ORIGINS
from ..._node.diagnosis.traffic import Traffic
from ..._node.diagnosis.usage import LABEL_BYTES_MAX, shown
from ..._node.node import Node
from ..._node.tracing import trace_run
from .._model.cache_status import CacheStatus
from .._model.calls import Call, Errors, Fault
from .._sending.answers import Answer
from .._sending.fetch import Fetch
from .miss_hints import Hints

ORIGINS_MAX = 100  # of one node, beside those that `upstream` has named
STALE_LOG_EVERY_S = 60.0

# The reasons whose `detail` means something else for a request that passes the cache by than for a response.
_OF_BYPASS = {"no-store": origins.CACHE_CONTROL, "stream": origins.UPLOAD}
_OF_FORWARD = {"request": origins.CACHE_CONTROL, "uri-miss": origins.MISS, "stale": origins.STALE}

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
        self.label = self.usage.owner_label  # under which a key's owner counts its entry and its misses
        self.hints = Hints(self.usage)
        node.figures.watch(self.usage)
        self._stale_logged_at = -STALE_LOG_EVERY_S

    def count_hit(self) -> None:
        """Count a request that a stored response has answered."""
        self.usage.answers["local"] += 1

    async def counted(self, call: Call, answering: Awaitable[Answer], bypass: CacheStatus | None = None) -> Answer:
        """Await the answer to a request, and count it. `bypass` says why the request passes the cache by, if so."""
        try:
            answer = await answering
        except BaseException as error:
            if not call.has_reached_hook:
                has_failed = isinstance(error, Exception) and not is_interruption(error)
                outcome = traffic.FAILED if has_failed else traffic.CANCELLED
                reason = _reason_of(bypass) if bypass else origins.FAILURE if has_failed else origins.MISS
                self.usage.count_request(outcome, reason, has_raised=True)
            raise
        if not call.has_reached_hook:
            self._count_answer(answer)
        return answer

    def _count_answer(self, answer: Answer) -> None:
        status = answer.status
        if status.is_hit:
            self.count_hit()
        elif not status.forward:
            self.usage.count_request(traffic.REFUSED, status.detail)
        elif status.detail == "stale-if-error":
            self.usage.count_request(traffic.HIDDEN, origins.FAILURE)
        elif answer.has_failed:
            is_passed = status.forward in ("bypass", "method")
            self.usage.count_request(traffic.FAILED, _reason_of(status) if is_passed else origins.FAILURE)
        elif status.is_collapsed:
            self.usage.count_wait()
        else:
            reason = _reason_of(status)
            self.usage.count_request(traffic.ANSWERED, reason)
            self.hints.note_reason(reason)

    def sending(self, fetch: Fetch, *, is_traced: bool = False) -> Sending:
        """Return the block in which a fetch runs. At its end, the fetch must know whether it has failed."""
        return Sending(self.usage, fetch, trace_run(self.usage) if is_traced else None)

    def note_hidden_failure(self, key: bytes, age_s: float, failure: str) -> None:
        """Note that a caller gets a stale response, because a fetch has failed in this way."""
        self.usage.note_stale(key, age_s, 0)
        now = time.monotonic()
        if now >= self._stale_logged_at + STALE_LOG_EVERY_S:
            self._stale_logged_at = now
            log.warning("A request to %s has failed with %s, so its callers get a stale response", self.name, failure)


class Sending:
    """One fetch, for `with`. The monitors look at those that run, so that a hang shows before its timeout."""

    __slots__ = ("_fetch", "_span", "_usage", "since")

    def __init__(self, usage: Traffic, fetch: Fetch, span: contextlib.AbstractContextManager[Any] | None) -> None:
        self._usage = usage
        self._fetch = fetch
        self._span = span
        self.since = time.monotonic()

    @property
    def unanswered_s(self) -> float:
        """For how long the upstream has had the request and has sent no content. A throttle's queue does not count."""
        fetch = self._fetch
        if fetch.sent_at is None or fetch.error is not None:
            return 0.0
        if fetch.reply is not None and (fetch.body.bytes_ahead or not fetch.is_flowing):
            return 0.0
        return max(time.time() - fetch.sent_at, 0.0)

    def __enter__(self) -> None:
        self._usage.fetches.add(self)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: Any) -> None:
        self._usage.fetches.discard(self)
        if not self._fetch.call.has_reached_hook:
            self._count(is_abandoned=error is not None)
        if self._span is not None:
            self._span.__exit__(kind, error, trace)

    def _count(self, *, is_abandoned: bool) -> None:
        usage = self._usage
        fetch = self._fetch
        if is_abandoned:
            usage.count_abandoned_fetch(self.since, self.unanswered_s, is_sent=fetch.sent_at is not None)
        elif fetch.has_failed:
            usage.count_failed_fetch(self.since, _failure_of(fetch), is_sent=fetch.sent_at is not None)
        else:
            usage.count_good_fetch(self.since)
            if fetch.body.is_followed:
                fetch.body.on_end(functools.partial(_count_break, usage, fetch.call.errors))


async def _count_break(usage: Traffic, errors: Errors, error: Exception | None) -> None:
    """Count a failure if the upstream has broken off a stream. Its request was counted when the stream began."""
    if error is not None and not is_interruption(error) and errors.fault_of(error) is Fault.UPSTREAM:
        usage.count_failed_run(type(error), time.monotonic())


def _failure_of(fetch: Fetch) -> type[BaseException] | str:
    if (error := fetch.refusal or fetch.error) is not None:
        return type(error)
    return origins.name_of_limit(fetch.failure_name()) if fetch.is_limited else fetch.failure_name()


def _reason_of(status: CacheStatus) -> str:
    """Return why a request was sent to the upstream, as a key of `origins.REASONS`."""
    if status.forward == "bypass":
        return _OF_BYPASS.get(status.detail, status.detail)
    return status.detail or _OF_FORWARD[status.forward]


def origin_named(node: Node, names: Names, name: str) -> Origin:
    """Return the counts of an origin. Beyond ORIGINS_MAX, it shares those of its wildcard, or of all others."""
    known = _of_nodes.setdefault(node, {})
    if (names.prefix, name) not in known and len(known) >= ORIGINS_MAX:
        name = upstreams.naming(name, upstreams.named) or OTHER_ORIGINS
    return known.get((names.prefix, name)) or known.setdefault((names.prefix, name), Origin(node, names, name))
