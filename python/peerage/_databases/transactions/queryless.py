"""Remembers the cached functions that have run in this process, and have never sent a query.

A transaction's writes can't change what such a function returns. So after an invalidation, the transaction goes on
using its cached results, except for those that it has invalidated. A function that has not run here yet may query, and
so may any loader or page, because those share their terms with others.
"""

from __future__ import annotations

import weakref

from ..._cache.terms import Terms
from ..._native import Node, labels_of
from .. import libraries

FUNCTIONS_MAX = 10_000  # a closure is a new function each time that it is made

# This says whether a function has queried, by the prefix of its keys.
_has_queried: weakref.WeakKeyDictionary[Node, dict[bytes, bool]] = weakref.WeakKeyDictionary()


def note_run(node: Node, terms: Terms, *, has_queried: bool) -> None:
    """Note a run whose queries were watched."""
    if terms.usage.function and terms.transactions:
        known = _has_queried.get(node) or _has_queried.setdefault(node, {})
        prefix = terms.usage.about
        if prefix not in known and len(known) < FUNCTIONS_MAX:
            known.setdefault(prefix, has_queried)
        if has_queried and prefix in known:
            known[prefix] = True


def is_queryless(node: Node, terms: Terms) -> bool:
    return bool(terms.usage.function) and _are_queryless(node, [terms.usage.about])


def uses_only_queryless(node: Node, header: bytes) -> bool:
    """Return whether all results that went into a dependent one are those of functions that have never queried."""
    return _are_queryless(node, [label.removesuffix(b":") for label in labels_of(header)])


def _are_queryless(node: Node, prefixes: list[bytes]) -> bool:
    if any(library.worst_case for library in libraries.BY_NAME.values()):  # queries go unseen
        return False
    known = _has_queried.get(node, {})
    return all(known.get(prefix) is False for prefix in prefixes)
