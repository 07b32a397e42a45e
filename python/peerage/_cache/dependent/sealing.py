"""Applies the record of a run to its results, and passes the outcome on to the run around it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable

from ..._base.durations import FOREVER_MS
from ..._native import OVERTAKEN, PASS_TYPE, STALE_LIFE_MS, TOO_MANY, UNHEARD, WHOLE_BYTES_MAX, Collector, Node
from ..._node.writes import Item, Place
from ..terms import PASS_MS
from . import inputs, threads
from .headers import Header
from .runs import Run

HEADERS_BYTES_MAX = 16 << 20  # the most bytes of headers in one run; each id of a list gets all that the run has used

REASONS = {
    UNHEARD: "it uses a result of a cache with copies=False or of other Peers, whose invalidations it can't track",
    TOO_MANY: "it uses too many cached results. Their keys, channels and tags may be 32,768 in all",
}
TOO_LARGE = "a dependent result may take 8 MiB, and the ids of one list may use a million keys and tags in all"
OWN_WRITE = (
    "its own run invalidates, refreshes or sets a cached result that it uses, or writes to a path that it reads "
    "through a shielded client. Do that outside of the function"
)
OWN_TABLE_WRITE = (
    "its own run writes to a table that it reads, or invalidates a cached result that it uses. Do that outside of the "
    "function. If the result does not depend on that table, name it in skip_tables="
)
OPT_OUT = "To store it all the same, pass dependent=False, and invalidate it yourself"

Keep = Callable[[Run, Header], bool]


def refuse_inputs(run: Run, made: Collection[list[Item]]) -> None:
    """Take the results out of `made` if an input of the run makes them its caller's alone.

    Call it before a transaction gets the results, because its commit would share them."""
    used = {*run.inputs, inputs.Input.LOCK} if run.holds_lock() else run.inputs
    if refusal := inputs.refusal_for(run.terms, used):
        run.is_refused = True
        _refuse(run, made, refusal)


def _refuse(run: Run, made: Collection[list[Item]], refusal: str) -> None:
    """Replace each result by the entry that tells callers to run the function themselves, and drop each exception."""
    run.terms.report_refusal(refusal, run.function)
    for items in made:
        if any(item.value_type >= 0 for item in items):  # a negative type is an error
            items[:] = [Item(b"", PASS_TYPE, b"", PASS_MS)]
        else:
            items.clear()


def seal(
    node: Node, run: Run, made: Collection[list[Item]], place: Place, *, is_withheld: bool, keep: Keep | None
) -> bool:
    """Put the header in front of each value of a dependent run, in place. Return False if others must not get them now.

    `place` is the place of any one of the run's calls. `is_withheld` says that a result is kept from others already,
    because of a transaction or an outdated argument. `keep` offers the results to the caller's transactions for reuse,
    and returns whether it has added them all to the outer run as their own.
    """
    outer = run.outer
    if run.tables is not None:
        run.tables.finish(sum(map(len, made)))
    items = [item for each in made for item in each if item.value_type >= 0]
    room = _room_for_header(items)
    run.fit(max(room, 0))
    if run.oldest_moment is not None and run.invalidated_since(run.oldest_moment):
        run.withhold()
    names, used_ttl_ms = run.seal()
    header = Header(names, _ttl_limit(run, used_ttl_ms, items))
    refusal = _why_untracked(run, header, room)
    if run.flaws & OVERTAKEN and not refusal:
        _report_own_write(node, run, made, place)
    if header.names and not refusal:
        if keep is not None and keep(run, header):
            outer = None
        header = _hold_or_share(run, header, items)
    if outer is not None:
        if is_withheld or run.lock_state is not None:
            outer.withhold()
        outer.add_call(node, *place, b"", header.ttl_ms, header.names)
        outer.add_flaws(run.flaws)
        outer.refuse(run.refusal)
        outer.is_private |= run.is_private
        if run.overtakes_itself:
            outer.overtakes_itself = True
    if refusal:
        _refuse(run, made, refusal)
        return bool(items)
    run.header = header
    if items:
        for each in made:
            each[:] = map(header.wrap, each)
    return bool(header.names) or (bool(items) and all(item.value_type == PASS_TYPE for item in items))


def _ttl_limit(run: Run, used_ttl_ms: int | None, items: list[Item]) -> int | None:
    """Return the longest ttl that the run's results may have, or None. `used_ttl_ms` is the shortest that it has used.

    A result keeps its own ttl, unless its function is declared as dependent, or it has used one that is stale or is
    not stored. A result without a ttl has none to keep."""
    if not used_ttl_ms or run.terms.dependent or any(item.ttl_ms == FOREVER_MS for item in items):
        return used_ttl_ms
    return min(used_ttl_ms, STALE_LIFE_MS) if run.has_used_stale else None


def _why_untracked(run: Run, header: Header, room: int) -> str:
    """Return why no result of this call can depend on all that it uses, or an empty text."""
    reason = run.refusal or threads.obstacle() or REASONS.get(run.flaws & UNHEARD or run.flaws & TOO_MANY, "")
    if not reason and len(header.names) > room:
        reason = TOO_LARGE
    if reason and not run.terms.dependent:
        return f"{reason}. {OPT_OUT}"
    return reason


def _report_own_write(node: Node, run: Run, made: Collection[list[Item]], place: Place) -> None:
    """Log why an overtaken run is not stored, if it has written a name that it uses. Anything else is a race.

    The run is not refused, because the next one may not write."""
    written = _hashes_of(node, list(run.writes)) if run.writes else set()
    if written and not written.isdisjoint(run.names()):
        run.overtakes_itself = True
    if not run.overtakes_itself:
        return
    tags = {item.tags for each in made for item in each if item.ttl_ms and item.value_type != PASS_TYPE}
    if not tags:  # there is nothing to store
        return
    reason = OWN_TABLE_WRITE if run.terms.tables else OWN_WRITE
    if not run.terms.dependent and written.isdisjoint(_names_of_call(node, place, tags)):
        reason = f"{reason}. {OPT_OUT}"
    run.terms.report(f"A result of {run.terms.name_with(run.function)} is not stored, because {reason}")


def _hashes_of(node: Node, names: Iterable[bytes]) -> set[int]:
    """Return the ledger's hashes of exactly these names.

    A collector adds wider names to each name. It adds the same ones to an unused name, so subtracting the hashes of
    that one removes them.
    """
    with contextlib.closing(Collector(node)) as meant, contextlib.closing(Collector(node)) as unused:
        for name in names:
            meant.add_mark(name, b"")
            unused.add_mark(name + b"\0", b"")
        return meant.names() - unused.names()


def _names_of_call(node: Node, place: Place, tags: Iterable[bytes]) -> set[int]:
    """Return the hashes of the names that invalidate a call's own result, whether that is dependent or not."""
    with contextlib.closing(Collector(node)) as own:
        for each in tags:
            own.add_call(node, *place, each, None, b"")
        return own.names()


def _hold_or_share(run: Run, header: Header, items: list[Item]) -> Header:
    """Return the header with which a result can be shared now, and keep it for a later commit too.

    If the run may have read uncommitted rows, the returned header has no names, so the result is not shared yet.
    """
    assert run.held is not None
    if run.lock_state is not None:
        run.withhold()
        return header._replace(names=b"")
    if (tables := run.tables) is None:
        run.held.keep(header, lambda: True)
        return header
    run.held.keep(header, tables.writers.have_committed)
    if ttls := [item.ttl_ms for item in items if item.value_type != PASS_TYPE]:
        tables.unfollowed.report(header.limit(min(ttls)))
    if tables.writers.have_committed():
        return header
    run.withhold()
    return header._replace(names=b"")


def _room_for_header(items: list[Item]) -> int:
    """Return how many bytes the header may take that goes in front of each of these items."""
    largest = max([len(item.content) for item in items if item.value_type != PASS_TYPE], default=0)
    return min(HEADERS_BYTES_MAX // max(len(items), 1), WHOLE_BYTES_MAX - largest)
