"""Tells the node how a load has ended: with a result, which may need pieces, or with an exception."""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import Mapping

from ..._base import greenlets
from ..._errors import errors
from ..._native import HAS_RESULT, LOADS, PASS_TYPE, WHOLE_BYTES_MAX, Error, Load, Node
from ..._node.writes import CHANGES_AT_ONCE, Place
from ..dependent.headers import NO_HEADER, HeldHeader
from ..isolation.calls import ERROR
from ..terms import Item, Request, Terms
from . import outcomes

LATE_WAIT_MS = 1000  # at a commit, for a load of another process that Redis has leased
SMALL_BYTES_MAX = 256 << 10  # a value up to this size is taken to fit into any store


def are_ordinary(items: list[Item]) -> bool:
    """Return whether all items will be stored as they are, so that they need neither pieces nor a withdrawal."""
    for item in items:  # noqa: SIM110  (a generator would slow each miss down)
        if item.ttl_ms <= 0 or item.value_type == PASS_TYPE or len(item.content) > SMALL_BYTES_MAX:
            return False
    return True


def is_unstored(node: Node, item: Item) -> bool:
    """Return whether no worker will store this result. One that was written in pieces has its manifest as the item."""
    if item.ttl_ms <= 0 or item.value_type == PASS_TYPE:
        return True
    if len(item.content) <= SMALL_BYTES_MAX:
        return False
    return needs_pieces(node, [item]) or len(item.content) > int(node.stats()["cache_bytes_max"])


def needs_pieces(node: Node, items: list[Item]) -> bool:
    """Return whether a value is too large to travel whole. One that no other process can get stays whole."""
    for item in items:
        if len(item.content) > WHOLE_BYTES_MAX and item.value_type != PASS_TYPE:
            return bool(node.members() or node.stats()["redis_state"])
    return False


def write_pieces(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    from ..large_values import write_results

    return write_results(node, terms, items)


def with_pieces(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    """Return the items, with a manifest in place of each value that is too large to travel whole. It blocks."""
    return greenlets.run_blocking(write_pieces, node, terms, items) if needs_pieces(node, items) else items


def withdraw(node: Node, places: list[Place]) -> None:
    """Delete the results that a run has outdated without replacing them. It blocks, and raises no error of its own."""
    for at in range(0, len(places), CHANGES_AT_ONCE):
        with contextlib.suppress(Error):
            node.change_many(places[at : at + CHANGES_AT_ONCE], [], True)


def make_way(node: Node, terms: Terms, unstored: Mapping[Place, Item]) -> None:
    """Delete the older results of calls whose new ones are not stored. It blocks, and raises no error of its own.

    The delete also outdates the loads. So an entry that tells callers not to wait for each other needs a new load."""
    withdraw(node, list(unstored))
    for place, item in unstored.items():
        if item.value_type == PASS_TYPE and item.ttl_ms > 0 and not item.content:
            with contextlib.suppress(Error):  # within the run's own context, the request would be a recursive one
                contextvars.Context().run(_store, node, terms, place, item)


def _store(node: Node, terms: Terms, place: Place, item: Item) -> None:
    if (load := _load_for_result(node, terms, place)) is not None:
        node.finish(load.load_id, [item])


def _load_for_result(node: Node, terms: Terms, place: Place) -> Load | None:
    """Return a load for a caller that has its result already, or None if the key has a newer one."""
    load = node.ask(*Request.of(terms, LOADS | HAS_RESULT, *place)._replace(timeout_ms=LATE_WAIT_MS))
    return load if type(load) is Load else None


def share_late(
    node: Node, terms: Terms, basis: bytes, held: HeldHeader | None, place: Place, items: list[Item]
) -> None:
    """Finish a new load with a result that a transaction has held until its commit. It blocks.

    Nothing is stored if the key was invalidated since the first load, whose `basis` tells (native/core/cache/basis.c).
    Neither is a dependent result, whose header is `held`, if something that it has used has changed since.
    """
    header = NO_HEADER if held is None else held.release(node, place)
    if header is None or (load := _load_for_result(node, terms, place)) is None:
        return
    first, *further = (item if node.basis_holds(load.load_id, basis, item.tags) else None for item in items)
    if first is None or first.ttl_ms < 0:
        node.lose(load.load_id)
    elif first.value_type == ERROR:
        if outcomes.is_marked(first.content) or isinstance(errors.rebuild(first.content), terms.expected.classes):
            withdraw(node, [place] if node.has_older(load.load_id) else [])
            node.expect_error(load.load_id)
        encoded, ttl_ms = header.wrap_error(first.content, first.ttl_ms)
        node.fail(load.load_id, encoded, None, ttl_ms, first.tags)
    else:
        try:
            good = [first, *(item for item in further if item and item.ttl_ms > 0)]
            good = with_pieces(node, terms, list(map(header.wrap, good)))
            if is_unstored(node, good[0]) and node.has_older(load.load_id):
                withdraw(node, [place])
            node.finish(load.load_id, good)
        except BaseException:
            node.lose(load.load_id)
            raise
