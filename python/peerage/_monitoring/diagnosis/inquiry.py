"""Asks the workers, mostly for their rows (STATS in docs/dev/PROTOCOL.md). None of these functions starts the node."""

from __future__ import annotations

import functools
import json
from typing import Any, Protocol

from ... import _native
from ..._base import greenlets
from . import verdicts
from .rows import Row, subject_of

NAME_BYTES_MAX = 1000  # a request has no room for a longer name, and no real name is that long


class AnsweringNode(Protocol):
    """The part of a Node that an inquiry needs."""

    @property
    def native(self) -> _native.Node: ...
    def answer(self, question: str) -> bytes | None: ...


def ask(node: AnsweringNode, question: str, *, all_hosts: bool = True, has_greenlets: bool = True) -> dict[str, Any]:
    """Return each worker's decoded answer, or None, by address, starting with this one. Blocks for up to PEER_TIMEOUT.

    A thread of our own passes `has_greenlets=False`, or gevent would give it a hub that is never freed."""
    inquire = functools.partial(node.native.inquire, question, b"", all_hosts)
    (own, _), *others = greenlets.run_blocking(inquire) if has_greenlets else inquire()
    return {address: json.loads(said) if said else None for address, said in [(own, node.answer(question)), *others]}


def ask_fleet(node: AnsweringNode, name: str = "", *, has_greenlets: bool = True) -> list[Row]:
    """Return the rows of the fleet with their verdicts: all, or those of the function, view or cache with this name."""
    if not name.isprintable() or len(name.encode()) > NAME_BYTES_MAX:
        return []

    def rows_of(named: str) -> list[Row]:
        answers = ask(node, f"usage {named}" if named else "usage", has_greenlets=has_greenlets)
        return verdicts.merge(filter(None, answers.values()))

    rows = rows_of(name)
    # Only callers know the qualified name of a function with `name=`. So its owners are asked by that `name=`.
    for at, row in enumerate(rows):
        if name and name == row["function"] != row["name"]:
            rows[at] = next((found for found in rows_of(row["name"]) if subject_of(found) == subject_of(row)), row)
    return rows
