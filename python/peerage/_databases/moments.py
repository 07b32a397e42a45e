"""Provides points in time that can be compared with invalidations.

Each invalidation has a version, which grows with time. A node's *moment* is the greatest version that it has seen, and
so serves as its logical clock (native/core/cache/basis.c).
"""

from __future__ import annotations

import weakref

from .._native import Error, Node

# A point in time is the moment of each node of this process. Such a dict is shared, so it must never be changed.
Moments = dict["weakref.ref[Node]", int]

# This says when the recording of ages began, by each node's clock. Data of unknown age counts as loaded then.
first_moments: Moments = {}

_nodes: list[weakref.ref[Node]] = []


def add_node(node: Node) -> None:
    """Make `moments` include this node from now on."""
    if weakref.ref(node) not in _nodes:
        _nodes[:] = *(reference for reference in _nodes if reference()), weakref.ref(node)


def note_first(node: Node) -> None:
    if weakref.ref(node) not in first_moments:
        add_node(node)
        first_moments.update({**moments(), **first_moments})


def moments() -> Moments:
    """Return the current moment of each node."""
    found = {}
    for reference in _nodes:
        try:
            if (node := reference()) is not None:
                found[reference] = node.moment()
        # The application's statement must not fail because a node has closed. A node that is left out counts as being
        # at moment 0, so the data that the statement loads is treated as outdated.
        except Error:
            continue
    return found


def earliest(since: Moments, other: Moments | None) -> Moments:
    if other is None:
        return since
    return {node: min(moment, other.get(node, 0)) for node, moment in since.items()}
