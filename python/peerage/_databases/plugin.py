"""Implements the seams that every cache uses (_cache/seams.py), and loads the rest of this package on demand.

The options `transactions`, `dependent`, `tables`, `stale` and `session` need the rest, and so does any cache once the
program has imported Django's database layer or SQLAlchemy. So does a function that may be given objects, once the
program has imported a library whose rows or requests can be older than a call.
"""

from __future__ import annotations

import functools
import sys
from typing import TYPE_CHECKING, Any

from .._base.after_import import after_import
from .._cache.functions import risks
from .._cache.isolation import own_invalidations
from .._node.processes._shortage import is_shortage
from . import moments, plain_connections
from .keys.chosen_databases import Chooser, Database, known, may_be_mirror, note_database

if TYPE_CHECKING:
    from .._cache.dependent.runs import Run
    from .._cache.terms import Terms
    from .._keys.seams import Objects
    from .._keys.vary.variation import Variation
    from .._native import Node
    from .ages.argument_ages import Inputs
    from .entry import Layer

# This names the libraries whose transactions we can track, by the module whose import shows their use.
DATABASE_LIBRARIES = {"django.db": "django", "sqlalchemy.engine": "sqlalchemy"}
# No argument has an age until one of these modules is imported. The last one stands for our own ASGI middleware.
SOURCES_OF_AGES = "django.db.models", "sqlalchemy.orm", "flask.app", "celery", "peerage._databases.ages.requests"

# These are the database libraries that the program has imported. The set is the default `Terms.transactions`.
imported: set[str] = set()

known.on_change = risks.update_all


@functools.cache
def load() -> Layer:
    from .entry import Layer

    return Layer()


class Databases:
    plain_connections = staticmethod(plain_connections.among)

    def expect_cache(self, node: Node, terms: Terms, *, transactions: bool | None) -> None:
        if transactions:
            load().follow_all(node, terms)
        elif transactions is None:  # the cache becomes transaction-aware for each library when that is imported
            terms.transactions = imported
            terms.is_aware = True
            moments.add_node(node)
            _watch_imports()
        elif terms.stale_ms:
            load().watch_libraries()

    def expect_dependent(self, terms: Terms) -> None:
        load()  # import it here, because the first miss may find no free file descriptor

    def expect_runs(self, terms: Terms) -> None:
        _watch_imports()  # even a cache that ignores transactions must see the locks of its runs
        if terms.transactions or terms.stale_ms:
            load().watch_libraries()

    def expect_objects(self, node: Node) -> None:
        moments.note_first(node)
        own_invalidations.is_needed = True
        if _has_ages():
            load().watch_ages(node)

    def inputs_of(self, node: Node, objects: Objects | None, ignored: list[object], session: object) -> Inputs | None:
        if _has_ages():
            try:
                layer = load()
            except OSError as error:  # the library was imported after the definition; the next miss tries again
                if not is_shortage(error):
                    raise
                return None
            return layer.inputs_of(node, objects, ignored, session)
        self.expect_objects(node)
        return None

    @staticmethod
    def watches_queries(terms: Terms) -> bool:
        return bool(terms.transactions or (terms.stale_ms and not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES)))

    async def has_effects(self, connection: Any, *, is_async: bool) -> bool:
        return await load().has_effects(*connection, is_async=is_async)


@functools.cache
def _watch_imports() -> None:
    for module, library in DATABASE_LIBRARIES.items():
        # SQLAlchemy's adapter needs the whole package, which imports that module.
        awaited = library if library == "sqlalchemy" else module
        after_import(awaited, functools.partial(_follow, library))


def _follow(library: str) -> None:
    load().follow_library(library)
    imported.add(library)


def _has_ages() -> bool:
    return not sys.modules.keys().isdisjoint(SOURCES_OF_AGES)


class ChosenDatabases:
    """Only `acknowledge` or the tenant in Django's keys allows a chosen database. A `vary` may omit the tenant."""

    def risks(self, terms: Terms) -> list[str]:
        variation = terms.names.variation
        names = []
        if "database" not in terms.acknowledge:
            if known.are_several():
                names.append("databases")
            if known.switched and not (variation and variation.supplies_tenant()):
                names.append("schemas")
        return names

    def lacking(self, used: list[Any], variation: Variation | None) -> str:
        databases = [each for each in used if type(each) is Database]
        if not databases or (variation and variation.supplies_tenant()):
            return ""
        choosers = {each.chooser for each in databases}
        chooser = next(each for each in Chooser if each in choosers)
        cause = (
            f"{chooser.value}, and peerage can't tell whether its key says which. It needs both a vary= that returns "
            "the tenant, and an acknowledgement of that"
        )
        if all(map(may_be_mirror, databases)):
            cause += ". Django's replicas need the setting TEST: MIRROR instead"
        return cause

    def pass_on(self, used: object, outer: Run) -> None:
        if type(used) is Database:
            note_database(outer, *used)
        else:
            outer.note_input(used)
