"""Holds what the core knows of open transactions, so that calls which they don't affect can skip the database layer."""

from __future__ import annotations

import weakref
from contextvars import ContextVar
from typing import Any

from ..._native import chain, collecting, detour_while
from ..._node.node import Node
from .. import seams
from ..terms import Terms

# These are the open transactions that may make a local hit wrong. While there are any, C leaves such hits to Python.
detours: set[Any] = set()
detour_while(detours)
# These transactions hold results back. Only their callers must look for a held result before they ask the node.
keepers: weakref.WeakSet[Any] = weakref.WeakSet()
# A run sets these context variables, and they must be reset after an interruption.
run_variables: list[ContextVar[Any]] = [collecting, chain]


def keep_ledger(node: Node, terms: Terms) -> None:
    """Start the invalidation log that dependent results need, because the program has declared such a result."""
    seams.databases.current.expect_dependent(terms)
    node.keep_ledger()


def has_invalidated(terms: Terms) -> bool:
    """Return whether an open transaction of the caller has invalidated something, so that a local hit may be wrong."""
    return bool(
        detours and (terms.transactions or terms.dependent) and seams.transactions.current.has_invalidated(terms)
    )


def sees_uncommitted(terms: Terms) -> bool:
    """Return whether a transaction of the caller has rows that others don't see."""
    return bool(terms.transactions) and seams.transactions.current.sees_uncommitted(terms)
