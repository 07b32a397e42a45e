"""Tells the node how a load has ended: with a result, which may need pieces, or with an exception."""

from __future__ import annotations

import contextlib

from .. import errors, greenlets
from .._changes import CHANGES_AT_ONCE, Place
from .._dependent.headers import Header, HeldHeader
from .._isolation.calls import ERROR
from .._native import HAS_RESULT, LOADS, PASS_TYPE, WHOLE_BYTES_MAX, Error, Load, Node
from ..terms import Item, Request, Terms

LATE_WAIT_MS = 1000  # at a commit, for a load of another process that Redis has leased


def needs_pieces(node: Node, items: list[Item]) -> bool:
    """Return whether a value is too large to travel whole. One that no other process can get stays whole."""
    for item in items:
        if len(item.content) > WHOLE_BYTES_MAX and item.value_type != PASS_TYPE:
            return bool(node.members() or node.stats()["redis_state"])
    return False


def write_pieces(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    from .._pieces import write_results

    return write_results(node, terms, items)


def finish(node: Node, terms: Terms, load_id: int, items: list[Item]) -> None:
    is_large = needs_pieces(node, items)
    node.finish(load_id, greenlets.run_blocking(write_pieces, node, terms, items) if is_large else items)


def withdraw(node: Node, places: list[Place]) -> None:
    """Delete the results that an expected exception has outdated. It blocks, and raises no error of its own."""
    for at in range(0, len(places), CHANGES_AT_ONCE):
        with contextlib.suppress(Error):
            node.change_many(places[at : at + CHANGES_AT_ONCE], [], True)


def share_dependent_late(
    node: Node, terms: Terms, basis: bytes, held: HeldHeader, place: Place, items: list[Item]
) -> None:
    """Share a dependent result that a transaction has held, unless something that it has used has changed since."""
    if (header := held.release(node, place)) is not None:
        share_late(node, terms, basis, place, items, header)


def share_late(
    node: Node, terms: Terms, basis: bytes, place: Place, items: list[Item], header: Header | None = None
) -> None:
    """Finish a new load with a result that a transaction has held until its commit. It blocks.

    Nothing is stored if the key was invalidated since the first load, whose `basis` tells (native/core/cache/basis.c).
    """
    load = node.ask(*Request.of(terms, LOADS | HAS_RESULT, *place)._replace(timeout_ms=LATE_WAIT_MS))
    if type(load) is not Load:
        return
    first, *further = (
        item if item.ttl_ms > 0 and node.basis_holds(load.load_id, basis, item.tags) else None for item in items
    )
    if first is None:
        node.lose(load.load_id)
    elif first.value_type == ERROR:
        if isinstance(errors.rebuild(first.content), terms.expected):
            withdraw(node, [place] if node.has_older(load.load_id) else [])
            node.expect_error(load.load_id)
        if header:
            encoded, ttl_ms = header.wrap_error(first.content, first.ttl_ms)
        else:
            encoded, ttl_ms = first.content, first.ttl_ms
        node.fail(load.load_id, encoded, None, ttl_ms, first.tags)
    else:
        try:
            good = [first, *filter(None, further)]
            finish(node, terms, load.load_id, list(map(header.wrap, good)) if header else good)
        except BaseException:
            node.lose(load.load_id)
            raise
