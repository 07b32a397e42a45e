"""How a load ends at the node: with a result, which may need pieces, or with an exception."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence

from . import errors, greenlets
from ._native import PASS_TYPE, WHOLE_BYTES_MAX, Error, Node
from .terms import Item, Terms


def finish(node: Node, terms: Terms, load_id: int, items: list[Item]) -> None:
    try:
        if needs_pieces(node, items):
            items = greenlets.run_blocking(write_pieces, node, terms, items)
        node.finish(load_id, items)
    except BaseException:
        node.lose(load_id)
        raise


def write_pieces(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    from ._pieces import write_results

    return write_results(node, terms, items)


def fail(node: Node, terms: Terms, tags_by_load: Mapping[int, Sequence[str]], error: BaseException) -> None:
    """An exception refers to its function's variables, such as a request. One that is kept must not
    keep them, so it is made again for each caller if that can be done."""
    encoded, kept_ms = errors.encode(error), terms.negative_ms
    itself = None if kept_ms and errors.rebuild(encoded) is not None else error
    for load_id, tags in tags_by_load.items():
        if isinstance(error, terms.expected):
            node.expect_error(load_id)
        tagged = b""
        with contextlib.suppress(TypeError, ValueError):        # a result with such tags is reported
            tagged = terms.names.tags(tags if kept_ms else ())
        node.fail(load_id, encoded, itself, kept_ms, tagged)


def withdraw(node: Node, places: list[tuple[bytes, bytes]]) -> None:
    """Delete the results that an expected exception has outdated. Blocks, and raises no error of its own."""
    with contextlib.suppress(Error):
        node.change_many(places, [], True)


def needs_pieces(node: Node, items: list[Item]) -> bool:
    """A result that no other process can get stays whole."""
    for item in items:
        if len(item.content) > WHOLE_BYTES_MAX and item.value_type != PASS_TYPE:
            return bool(node.members() or node.stats()["redis_state"])
    return False
