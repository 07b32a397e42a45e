"""Keeps the counts of each origin for the monitors. native/core/http/counts.h counts, and calls us for rare events.

Nothing here keeps or shows a path, a query or the value of a header.
"""

from __future__ import annotations

import logging
import time
import weakref
from typing import Any

from ..._base.interruptions import is_interruption
from ..._errors.throttled import ThrottledError
from ..._keys.key_values import escaped
from ..._keys.keys import Names
from ..._monitoring.diagnosis import origins, upstreams
from ..._monitoring.diagnosis.rows import OTHER_ORIGINS
from ..._monitoring.diagnosis.traffic import Traffic
from ..._native import Counts, Sending
from ..._node.node import Node
from ..._node.tracing import trace_run
from ..._node.usage import LABEL_BYTES_MAX, shown
from .._model.bodies import Watcher
from .._model.calls import Call, Fault
from .miss_hints import Hints

ORIGINS_MAX = 100  # the most origins of one node, apart from those that `upstream` has named
STALE_LOG_EVERY_S = 60.0

log = logging.getLogger("peerage")

_of_nodes: weakref.WeakKeyDictionary[Node, dict[tuple[bytes, str], Origin]] = weakref.WeakKeyDictionary()


class Origin(Counts):
    """The counts of one origin in one cache, for all clients of a process."""

    def __init__(self, names: Names, name: str) -> None:
        self.name = shown(name)
        self.usage = Traffic(names, name, self)
        room = LABEL_BYTES_MAX - len(names.prefix) - 2
        if room > 0:
            self.usage.tally += b"/" + escaped(name)[:room]
        # The label under which a key's owner counts the origin's entries and misses.
        self.label = self.usage.owner_label
        self.hints = Hints(self.usage)
        self.note_passed = self.hints.note_passed
        self._stale_logged_at = -STALE_LOG_EVERY_S

    def note_failure(self, error: Exception | None, status: int, is_limited: bool, is_declared: bool) -> str:
        """Note a failed fetch, and return the name of its cause."""
        if error is not None:
            return self.usage.note_cause(type(error))
        name = "a declared failure" if is_declared else f"HTTP {status}"
        return self.usage.note_cause(origins.name_of_limit(name) if is_limited else name)

    def note_refusal(self, error: ThrottledError) -> str:
        """Note a fetch that a throttle has refused, and return the reason."""
        self.usage.note_cause(type(error))
        return error.reason

    def begin_span(self) -> Any:
        return trace_run(self.usage)

    def end_span(self, span: Any, error: BaseException | None) -> None:
        if span is not None:
            span.__exit__(error and type(error), error, error and error.__traceback__)

    def follow(self, sending: Sending, call: Call) -> None:
        """Watch the streaming body of a counted fetch, which may still stall or break off."""
        if call.incoming.is_followed or call.can_flow:
            sending.follow()
            call.incoming.watcher = watcher = _Flow(self.usage, sending, call)
            call.incoming.on_end(watcher.end)

    def note_hidden_failure(self, key: bytes, age_s: float, failure: str) -> None:
        """Record that a caller gets a stale response, because a fetch has failed with `failure`."""
        self.usage.note_stale(key, age_s, 0)
        now = time.monotonic()
        if now >= self._stale_logged_at + STALE_LOG_EVERY_S:
            self._stale_logged_at = now
            log.warning("A request to %s has failed with %s, so its callers get a stale response", self.name, failure)


class _Flow(Watcher):
    """Forwards the events of a streaming body to its fetch, and to the body's previous watcher."""

    def __init__(self, usage: Traffic, sending: Sending, call: Call) -> None:
        self._usage = usage
        self._sending = sending
        self._errors = call.errors
        self._earlier = call.incoming.watcher
        self._body = weakref.ref(call.incoming)  # a cycle would keep the connection of a dropped response open

    def note_reading(self, *, is_reading: bool) -> None:
        self._sending.note_reading(is_reading=is_reading)
        self._earlier.note_reading(is_reading=is_reading)

    def note_part(self, part: bytes) -> None:
        self._sending.note_part(part)
        self._earlier.note_part(part)

    async def end(self, error: Exception | None) -> None:
        is_broken = error is not None and not is_interruption(error) and self._errors.fault_of(error) is Fault.UPSTREAM
        body = self._body()
        failure = self._usage.note_cause(type(error)) if error is not None and is_broken else ""
        self._sending.end_body(body is not None and body.is_whole, failure)


def origin_named(node: Node, names: Names, name: str) -> Origin:
    """Return an origin's counts. Origins beyond ORIGINS_MAX share the counts of their wildcard, or OTHER_ORIGINS."""
    known = _of_nodes.setdefault(node, {})
    if (names.prefix, name) not in known and len(known) >= ORIGINS_MAX:
        name = upstreams.naming(name, upstreams.named) or OTHER_ORIGINS
    if (names.prefix, name) not in known:
        new = Origin(names, name)
        if known.setdefault((names.prefix, name), new) is new:
            node.figures.watch(new.usage)
    return known[names.prefix, name]
