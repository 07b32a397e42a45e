"""Provides points in time that can be compared with invalidations.

A node's *moment* is the greatest version that it has heard of (native/core/cache/basis.c).
"""

from __future__ import annotations

import weakref

from .._native import Error, Node

Moments = dict["weakref.ref[Node]", int]        # one point in time, as the moment of each node. It is never changed

_nodes: list[weakref.ref[Node]] = []


def add_node(node: Node) -> None:
    """Include a node in all later points in time."""
    if weakref.ref(node) not in _nodes:
        _nodes[:] = *(reference for reference in _nodes if reference()), weakref.ref(node)


def moments() -> Moments:
    """Return the present point in time."""
    found = {}
    for reference in _nodes:
        try:
            if (node := reference()) is not None:
                found[reference] = node.moment()
        # A statement must not fail because a node can't report its moment. The data that it loads then counts as old.
        except Error:
            continue
    return found


def earliest(since: Moments, other: Moments | None) -> Moments:
    return since if other is None else {node: min(moment, other.get(node, 0)) for node, moment in since.items()}
