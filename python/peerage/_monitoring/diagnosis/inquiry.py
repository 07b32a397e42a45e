"""Asks the workers for their rows (STATS `usage` in docs/dev/PROTOCOL.md). None of these functions starts the node."""

from __future__ import annotations

import functools
import json
from typing import Protocol

from ... import _native
from ..._base import greenlets
from . import verdicts
from .rows import Row, WorkerRow, subject_of

NAME_BYTES_MAX = 1000  # a request has no room for a longer name, and no real name is that long


class AnsweringNode(Protocol):
    """The part of a Node that an inquiry needs."""

    @property
    def native(self) -> _native.Node: ...
    def answer(self, question: str) -> bytes | None: ...


def ask_workers(
    node: AnsweringNode, all_hosts: bool = False, name: str = "", *, has_greenlets: bool = True
) -> dict[str, list[WorkerRow]]:
    """Return the rows of each worker that answers, by address, starting with this one. Blocks for up to PEER_TIMEOUT.

    A thread of our own passes `has_greenlets=False`, or gevent would give it a hub that is never freed."""
    question = f"usage {name}" if name else "usage"
    ask = functools.partial(node.native.inquire, question, b"", all_hosts)
    if has_greenlets:
        (own, _), *others = greenlets.run_blocking(ask)
    else:
        (own, _), *others = ask()
    return {address: json.loads(said) for address, said in [(own, node.answer(question)), *others] if said}


def ask_fleet(node: AnsweringNode, name: str = "", *, has_greenlets: bool = True) -> list[Row]:
    """Return the rows of the fleet with their verdicts: all, or those of the function, view or cache with this name."""
    if not name.isprintable() or len(name.encode()) > NAME_BYTES_MAX:
        return []
    ask = functools.partial(ask_workers, node, True, has_greenlets=has_greenlets)
    rows = verdicts.merge(ask(name).values())
    # Only callers know the qualified name of a function with `name=`. So its owners are asked by that `name=`.
    for at, row in enumerate(rows):
        if name and name == row["function"] != row["name"]:
            whole = verdicts.merge(ask(row["name"]).values())
            rows[at] = next((found for found in whole if subject_of(found) == subject_of(row)), row)
    return rows
