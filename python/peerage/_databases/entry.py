"""Offers this package to caches and functions, which reach it only through `_cache/isolation/databases.py`."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from .._cache.terms import Terms
from .._native import Node
from .._node.writes import Change
from . import libraries
from .ages import argument_ages
from .ages.argument_ages import Inputs as Inputs
from .isolation import DatabaseIsolation
from .transactions import callers, unseen_effects

if TYPE_CHECKING:
    from .sqlalchemy.visits import Visit as Visit


class Databases:
    # -- definitions ---------------------------------------------------------------------------------

    watch_libraries = staticmethod(libraries.watch)
    watch_ages = staticmethod(argument_ages.watch)

    def follow_all(self, node: Node, terms: Terms) -> None:
        """Make a cache follow the transactions of all libraries. Raise ImportError if none is supported."""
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

    # -- calls ---------------------------------------------------------------------------------------

    isolation = DatabaseIsolation
    inputs_of = staticmethod(argument_ages.inputs_of)
    inputs_as_old_as = staticmethod(Inputs.as_old_as)
    open_transactions = staticmethod(callers.all_open)
    invalidators = staticmethod(callers.invalidators)
    has_effects = staticmethod(unseen_effects.has_effects)

    def autocommits(self, connection: Any) -> bool:
        """Return whether each statement on a connection of SQLAlchemy commits at once."""
        from .sqlalchemy import connections

        return connections.has_autocommit_on(connection) and not connections.has_begun(connection)

    def sees_uncommitted(self, terms: Terms) -> bool:
        return any(transaction.has_changes() for transaction in callers.current(terms.transactions))

    def noticing_rollback(self, terms: Terms) -> contextlib.AbstractContextManager[None]:
        from .locks import around, holders

        return around.noticing_rollback(terms, holders.of_caller(None))

    # -- invalidations -------------------------------------------------------------------------------

    def repeated(
        self, node: Node, terms: Terms, changes: list[Change], *, is_wide: bool, is_async: bool
    ) -> contextlib.AbstractContextManager[None]:
        """Make the caller's transactions repeat the block's invalidation at their commit."""
        if is_async and terms.transactions == {libraries.DJANGO}:
            is_wide = False
        if terms.set_values is not None and terms.set_values.are_only_keys(changes):
            is_wide = False
        return callers.repeated(node, terms, changes, is_wide=is_wide)

    def own_deletes(self, node: Node, terms: Terms, key: bytes) -> contextlib.AbstractContextManager[None]:
        """Keep the block's deletes from outdating the snapshots of the caller's own transactions."""
        return callers.own_deletes(node, callers.current(terms.transactions), [key])

    @contextlib.contextmanager
    def replacing(self, node: Node, terms: Terms, changes: list[Change], key: bytes) -> Iterator[None]:
        """Let the block delete a key's shared result, while the caller's transactions keep their refreshed one."""
        with callers.repeated(node, terms, changes, is_wide=False):
            yield
        callers.renew(terms, key)
