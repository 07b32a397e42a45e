"""Collects what the run of a dependent function uses, and decides whether its result may be stored.

A local hit adds itself to the run in C. The miss of an inner call (_loading) reports all else to the run around it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from .._changes import Item, Place
from .._native import (
    ERROR_TYPE,
    OVERTAKEN,
    PASS_TYPE,
    PLAIN_TYPE,
    TOO_MANY,
    UNHEARD,
    USES_TYPE_AT,
    WHOLE_BYTES_MAX,
    Collector,
    Node,
    collecting,
)
from ..greenlets import restore
from ..terms import FOREVER_MS, PASS_MS, Loaded, Terms, to_ttl_ms
from . import threads

HEADERS_BYTES_MAX = 16 << 20        # of one run. Each id of a list gets all that the run has used

REASONS = {
    UNHEARD: "it uses a result of a cache with copies=False or of other Peers, whose invalidations it can't follow",
    TOO_MANY: "it uses too many cached results. Their keys, channels and tags may be 32,768 in all",
}
TOO_LARGE = "a dependent result may take 8 MiB, and the ids of one list may use a million keys and tags in all"


class Run(Collector):
    """Holds the names that one run has used, and the reasons not to store its result."""

    __slots__ = ("is_private", "oldest_moment", "refusal", "tables", "terms")

    def __init__(self, node: Node) -> None:
        self.terms: Terms
        self.tables: Any = None                 # with `tables=True`, its Reads (_databases/tables/run_reads.py)
        self.is_private = False                 # it has used data that only its caller may see
        self.oldest_moment: int | None = None   # of the oldest data that it may have read (_databases/moments.py)
        self.refusal = ""                       # why no run of this call can be stored

    def withhold(self) -> None:
        """Give the result to its own caller alone, because it is made of uncommitted or outdated data."""
        self.is_private = True
        self.add_flaws(OVERTAKEN)

    def refuse(self, reason: str) -> None:
        """Let the call run uncached for a minute, and report the reason. It continues "...is not shared: "."""
        self.refusal = self.refusal or reason

    def note_age(self, moment: int | None) -> None:
        """Note that the run reads data from this moment. It is withheld if anything that it uses has changed since."""
        if moment is not None and (self.oldest_moment is None or moment < self.oldest_moment):
            self.oldest_moment = moment

    def note_result(self, node: Node, terms: Terms, place: Place, tags: Iterable[str], result: object) -> None:
        """Add an inner call whose function has run in this process, with what it has returned."""
        ttl_ms = terms.ttl_ms if terms.ttl is None else to_ttl_ms(terms.ttl - terms.jitter)
        if isinstance(result, Loaded):
            tags, ttl_ms = (*tags, *result.tags), ttl_ms if result.ttl is None else to_ttl_ms(result.ttl)
            if not result.shared:
                self.refuse(f"it uses a result of {terms.function_name} that is for one caller alone")
        self._note_call(node, terms, place, tags, ttl_ms)

    def note_failure(self, node: Node, terms: Terms, place: Place, tags: Iterable[str]) -> None:
        """Add an inner call that has raised. The run may catch that, and return something else."""
        self._note_call(node, terms, place, tags, terms.negative_ms or FOREVER_MS)

    def note_uncached(self, node: Node, terms: Terms, place: Place, tags: Iterable[str]) -> None:
        """Add an inner call that is about to run without the cache, and so as a part of this run. It may raise."""
        if terms.tables and (self.tables is None or not {*self.terms.skip_tables} <= {*terms.skip_tables}):
            self.refuse(f"it uses {terms.function_name}, whose tables nobody follows while that runs uncached")
        self._note_call(node, terms, place, tags, FOREVER_MS)

    def _note_call(self, node: Node, terms: Terms, place: Place, tags: Iterable[str], ttl_ms: int) -> None:
        try:
            tagged = terms.names.tags(tags)
        except (TypeError, ValueError) as error:
            tagged = b""
            self.refuse(f"it uses a result of {terms.function_name}, whose tags it can't follow: {error}")
        self.add_call(node, *place, tagged, None if ttl_ms == FOREVER_MS else ttl_ms, b"")


def current() -> Run | None:
    """Return the run that the caller works for. A task that a run has begun may go on after it, and then has none."""
    run = collecting.get()
    return run if run is not None and run.is_open else None


class Uses:
    """Opens a Run around a function, and passes the outcome on to the run around it, `outer`.

    A function without the option gets a Run too if there is an outer one. That ends the chain: its result outlives the
    invalidation of what it has used, so the outer result would gain nothing by following that."""

    def __init__(self, node: Node, terms: Terms, outer: Run | None) -> None:
        self._node, self._terms, self._outer = node, terms, outer
        self._header = b""
        self._ttl_ms: int | None = None
        self._is_sealed = False

    def __enter__(self) -> None:
        self.run, self._is_sealed = Run(self._node), False
        self.run.terms = self._terms
        if reason := threads.follow():
            self.run.refuse(reason)
        self._token = collecting.set(self.run)

    def __exit__(self, *_: object) -> None:
        if self._outer is not None and not self._is_sealed:
            self._outer.withhold()
        if not self._terms.dependent and self.run.names():
            self._terms.usage.report(
                f"{self._terms.function_name} uses cached results, but lacks dependent=True. So their invalidation "
                "reaches neither it nor the dependent function that calls it")
        self.run.close()
        self.run.tables = None
        restore(self._token)

    def seal(self, made: Collection[list[Item]], place: Place, *, is_withheld: bool) -> bool:
        """Put the header in front of each value that the run has made, in place. Return False if others must not get
        them. `place` is that of any of its calls. `is_withheld`: a transaction or an old argument has kept a result."""
        run, outer, self._is_sealed = self.run, self._outer, True
        if is_withheld and outer is not None:
            outer.withhold()
        if not self._terms.dependent:
            return True
        if run.tables is not None:
            run.tables.finish()
        if run.oldest_moment is not None and run.invalidated_since(run.oldest_moment):
            run.withhold()
        self._header, self._ttl_ms = run.seal()
        refusal = run.refusal or REASONS.get(run.flaws & UNHEARD or run.flaws & TOO_MANY, "")
        if outer is not None:
            outer.add_call(self._node, *place, b"", self._ttl_ms, self._header)
            outer.add_flaws(run.flaws)
            outer.refuse(run.refusal)
            outer.is_private |= run.is_private
        items = [item for each in made for item in each if item.value_type >= 0]        # the others are errors
        if refusal := refusal or self._why_too_large(items):
            self._terms.report_unshared(ValueError(refusal))
            self._header = b""
        for each in made if items else ():
            each[:] = [Item(b"", PASS_TYPE, b"", PASS_MS)] if refusal else map(self._with_header, each)
        return bool(self._header or (refusal and items))

    def _why_too_large(self, items: list[Item]) -> str:
        size = len(self._header)
        is_too_large = size * len(items) > HEADERS_BYTES_MAX or any(
            size + len(item.content) > WHOLE_BYTES_MAX for item in items if item.value_type != PASS_TYPE)
        return TOO_LARGE if is_too_large else ""

    def _with_header(self, item: Item) -> Item:
        if item.value_type == PASS_TYPE or not self._header:
            return item
        content, ttl_ms = self.wrap(item.value_type, item.content, item.ttl_ms)
        return item._replace(value_type=PLAIN_TYPE, content=content, ttl_ms=ttl_ms)

    def wrap(self, value_type: int, content: bytes, ttl_ms: int) -> tuple[bytes, int]:
        """Return a value or an error with the sealed header in front, and its ttl, which no used result's is below."""
        header = self._header
        if self._ttl_ms is not None and (self._ttl_ms < ttl_ms or ttl_ms == FOREVER_MS):
            ttl_ms = self._ttl_ms - (self._ttl_ms == FOREVER_MS)
        return b"".join((header[:USES_TYPE_AT], bytes([value_type]), header[USES_TYPE_AT + 1 :], content)), ttl_ms

    def wrap_error(self, encoded: bytes, ttl_ms: int) -> tuple[bytes, int]:
        """Return the encoded exception of the run as it is shared, and how long it may be kept."""
        return self.wrap(ERROR_TYPE, encoded, ttl_ms) if self._terms.dependent else (encoded, ttl_ms)
