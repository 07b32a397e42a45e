"""Loads `_databases` when a program first needs it. No other module below that package names it.

The options `transactions`, `dependent`, `tables`, `stale` and `session` need it, and so does any cache once the program
has imported Django's database layer or SQLAlchemy. So does a function that may be given objects, once the program has
imported a library whose rows or requests can be older than a call.
"""

from __future__ import annotations

import functools
import sys
import weakref
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from ..._base.after_import import after_import
from ..._native import Node, chain, collecting, detour_while
from ..._node.processes._shortage import is_shortage
from ..terms import DATABASE_LIBRARIES, Terms
from . import moments, own_invalidations

if TYPE_CHECKING:
    from ..._databases.entry import Databases
    from ..._databases.entry import Inputs as Inputs
    from ..._databases.entry import Visit as Visit
    from ..._keys.seams import Objects
    from ..._node.node import Node as PythonNode

# No argument has an age until one of these modules is imported. The last one stands for our own ASGI middleware.
SOURCES_OF_AGES = "django.db.models", "sqlalchemy.orm", "flask.app", "celery", "peerage._databases.ages.requests"

# The open transactions for which a local hit may be wrong. While there are any, C leaves such hits to Python.
detours: set[Any] = set()
detour_while(detours)
# The transactions that hold results back. Only their callers must look for one before they ask the node.
keepers: weakref.WeakSet[Any] = weakref.WeakSet()
# The database libraries that the program has imported. It is the `Terms.transactions` of all caches with the default.
imported: set[str] = set()
# The context variables that a run sets, and that must be reset after an interruption.
run_variables: list[ContextVar[Any]] = [collecting, chain]


@functools.cache
def load() -> Databases:
    from ..._databases.entry import Databases

    return Databases()


def keep_ledger(node: PythonNode) -> None:
    """Prepare for dependent results, because the program has declared one."""
    load()  # not at the first miss, which may find no free descriptor
    node.keep_ledger()


def expect_runs(node: PythonNode, terms: Terms) -> None:
    """Prepare for the runs of a function that the program has just defined."""
    if terms.may_depend:
        node.keep_ledger()  # a ledger that began with the first inner call would reject the first results of others
    _watch_imports()  # even a cache that ignores transactions must see the locks of its runs
    if terms.transactions or terms.stale_ms:
        load().watch_libraries()


def follow_imported(node: Node, terms: Terms) -> None:
    """Make a cache aware of the transactions of each database library, from when the program imports it."""
    terms.transactions = imported
    terms.is_aware = True
    moments.add_node(node)
    _watch_imports()


@functools.cache
def _watch_imports() -> None:
    for module, library in DATABASE_LIBRARIES.items():
        # SQLAlchemy's adapter needs the whole package, which imports that module.
        awaited = library if library == "sqlalchemy" else module
        after_import(awaited, functools.partial(_follow, library))


def _follow(library: str) -> None:
    load().follow_library(library)
    imported.add(library)


def watches_queries(terms: Terms) -> bool:
    """Return whether a run under these terms must know which transactions it queries."""
    return bool(terms.transactions or (terms.stale_ms and not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES)))


def has_invalidated(terms: Terms) -> bool:
    """Return whether an open transaction of the caller has invalidated something, so that a local hit may be wrong."""
    return bool(detours and (terms.transactions or terms.dependent) and load().invalidators(terms))


def sees_uncommitted(terms: Terms) -> bool:
    """Return whether a transaction of the caller has rows that others don't see."""
    return bool(terms.transactions) and load().sees_uncommitted(terms)


def expect_objects(node: Node) -> None:
    """Begin to record what tells the age of an argument, because a cached function may be given objects."""
    moments.note_first(node)
    own_invalidations.is_needed = True
    if _has_ages():
        load().watch_ages(node)


def inputs_of(node: Node, objects: Objects | None, ignored: list[object], session: object) -> Inputs | None:
    """Return the arguments that may be older than a call, or None. Only the call's `Isolation` looks into them."""
    if _has_ages():
        try:
            loaded = load()
        except OSError as error:  # the library was imported after the function's definition; the next miss tries again
            if not is_shortage(error):
                raise
            return None
        return loaded.inputs_of(node, objects, ignored, session)
    expect_objects(node)
    return None


def _has_ages() -> bool:
    return not sys.modules.keys().isdisjoint(SOURCES_OF_AGES)
