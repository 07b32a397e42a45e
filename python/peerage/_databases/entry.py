"""Offers the rules of this package to `plugin.py`, and fills the seam for transactions (_cache/seams.py)."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING

from .._cache.terms import Terms
from .._native import Node
from .._node.writes import Change
from . import libraries
from .ages import argument_ages
from .isolation import DatabaseIsolation
from .transactions import callers, unseen_effects

if TYPE_CHECKING:
    from .sqlalchemy.visits import Visit


class Layer:
    watch_libraries = staticmethod(libraries.watch)
    watch_ages = staticmethod(argument_ages.watch)
    inputs_of = staticmethod(argument_ages.inputs_of)
    has_effects = staticmethod(unseen_effects.has_effects)

    def follow_all(self, node: Node, terms: Terms) -> None:
        """Make a cache transaction-aware for all libraries. Raise ImportError if none is supported."""
        libraries.require()
        callers.follow(node, terms, libraries.ALL)

    def follow_library(self, name: str) -> None:
        """Watch a library that the program has imported, for the caches that are transaction-aware by default."""
        libraries.watch()
        callers.followed.add(name)
        if name == libraries.SQLALCHEMY and libraries.BY_NAME[name].is_watched:
            libraries.BY_NAME[name].load("transactions").watch_get()

    def watch_sessions(self) -> type[Visit]:
        """Prepare for the option `session=`, and return the class of its calls."""
        from .sqlalchemy import ages, visits

        ages.watch_sessions()
        return visits.Visit


class Transactions:
    isolation = DatabaseIsolation

    def has_invalidated(self, terms: Terms, *, everything: bool = False) -> bool:
        found = callers.invalidators(terms)
        return any(each.runs_everything for each in found) if everything else bool(found)

    def are_open(self, terms: Terms) -> bool:
        return bool(callers.all_open(terms.transactions))

    def sees_uncommitted(self, terms: Terms) -> bool:
        return any(transaction.has_changes() for transaction in callers.current(terms.transactions))

    def noticing_rollback(self, terms: Terms) -> contextlib.AbstractContextManager[None]:
        from .locks import around, holders

        return around.noticing_rollback(terms, holders.of_caller(None))

    def repeated(
        self, node: Node, terms: Terms, changes: list[Change], *, is_wide: bool, is_async: bool
    ) -> contextlib.AbstractContextManager[None]:
        if is_async and terms.transactions == {libraries.DJANGO}:
            is_wide = False
        if terms.set_values is not None and terms.set_values.are_only_keys(changes):
            is_wide = False
        return callers.repeated(node, terms, changes, is_wide=is_wide)

    def own_deletes(self, node: Node, terms: Terms, key: bytes) -> contextlib.AbstractContextManager[None]:
        return callers.own_deletes(node, callers.current(terms.transactions), [key])

    @contextlib.contextmanager
    def replacing(self, node: Node, terms: Terms, changes: list[Change], key: bytes) -> Iterator[None]:
        with callers.repeated(node, terms, changes, is_wide=False):
            yield
        callers.renew(terms, key)
