"""Defines `drop`, which removes stored responses at the application's request."""

from __future__ import annotations

from .._base.interruptions import ignoring
from .._native import ClosedError
from .._peers.default import get_peers
from ._caching.store import nodes_with_stores
from ._paths import generations


def drop(url: str) -> None:
    """Remove the stored responses of a path, of a folder such as `/roads/*`, or of an origin without a path.

    This reaches all workers, caches, users and query strings. The removed responses no longer hide a failure."""
    target = generations.dropped_by(url)
    has_dropped = False
    for node in nodes_with_stores():
        with ignoring(ClosedError):
            generations.drop(node, target)
            has_dropped = True
    if not has_dropped:
        generations.drop(get_peers()._node, target)
