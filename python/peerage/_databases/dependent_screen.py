"""Decides whether a caller inside a transaction may use a result that has turned out to depend on others."""

from __future__ import annotations

from .._cache.dependent.runs import Run
from .._cache.isolation.calls import Calls
from .._native import Node, header_of
from .._node.writes import Place
from .locks import announcements
from .locks.calls import locks_of, tables_in
from .locks.waivers import is_waived
from .transactions import queryless
from .transactions.callers import invalidators, tables_of_next_flush, written_tables


class DependentScreen:
    """Judges such results for one caller. Make it before the lookup, because a commit could end in between."""

    def __init__(self, node: Node, calls: Calls, outer: Run | None) -> None:
        self._node = node
        self._terms = calls.terms
        self._has_invalidated = bool(invalidators(calls.terms, is_dependent=True))
        self._changed = written_tables() | tables_of_next_flush()
        self._doubt: announcements.Doubt | None = None  # says whether the caller's locks forbid a result's tables
        if (locks := locks_of(node, calls, outer)) and not is_waived(calls.terms, outer):
            announced = announcements.by_node.get(node)
            self._doubt = bool if announced and announced.may_lag() else locks.doubt()
        self.is_needed = bool(self._has_invalidated or self._changed or self._doubt)

    def allows(self, place: Place, origin: bytes) -> bool:
        header = header_of(origin)
        if self._has_invalidated:
            return queryless.is_queryless(self._node, self._terms) and queryless.uses_only_queryless(self._node, header)
        if not (tables := tables_in(header)):
            return True
        if self._doubt is not None and self._doubt(tables):
            return False
        if not self._changed:
            return True
        from .tables.changed import without_readers

        return bool(without_readers(self._node, self._changed, {place: place}, {place: origin}))
