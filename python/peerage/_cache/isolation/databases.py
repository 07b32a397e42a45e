"""Holds what open transactions tell the core, so that a call which none concerns need not ask the database layer."""

from __future__ import annotations

import weakref
from contextvars import ContextVar
from typing import Any

from ..._native import chain, collecting, detour_while
from ..._node.node import Node
from .. import seams
from ..terms import Terms

# The open transactions for which a local hit may be wrong. While there are any, C leaves such hits to Python.
detours: set[Any] = set()
detour_while(detours)
# The transactions that hold results back. Only their callers must look for one before they ask the node.
keepers: weakref.WeakSet[Any] = weakref.WeakSet()
# The context variables that a run sets, and that must be reset after an interruption.
run_variables: list[ContextVar[Any]] = [collecting, chain]


def keep_ledger(node: Node, terms: Terms) -> None:
    """Prepare for dependent results, because the program has declared one."""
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
