"""Turns the watching of tables on, and invalidates tables for the application."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..._base import checks
from ..._base.patches import install
from ..._base.warn_once import warn_once
from ..._node.node import Node
from ..._node.writes import Report
from .. import libraries
from ..ages.argument_ages import Inputs
from ..catalog.refresh import Options
from ..catalog.touched_tables import ALL
from ..catalog.typed_names import matcher_of
from ..transactions import callers
from . import named, run_reads
from .invalidation import Site, Writes, send, site_of, sites

if TYPE_CHECKING:
    from ..slices.fleet import SiteSlices


def watch(library: str, node: Node, skip_tables: Iterable[str], engine: object = None, *, rows: bool = False) -> None:
    """Watch the databases of a library that the program has imported. With `rows`, track single rows too."""
    patterns = checks.table_names("skip_tables", skip_tables)
    site = site_of(node)
    options = Options(site, matcher_of(patterns), _slices_of(site) if rows else None, patterns)
    run_reads.wanted.add(library)
    run_reads.adapt()
    if (adapter := libraries.BY_NAME[library].tables) is not None:
        adapter.watch(options, engine)
        if rows:
            with install("django.slices") if library == libraries.DJANGO else install("sqlalchemy.slices"):
                libraries.BY_NAME[library].load("slices").watch(engine)
    Inputs.needs_rows = True


def _slices_of(site: Site) -> SiteSlices:
    from ..slices.fleet import SiteSlices

    if not isinstance(site.slices, SiteSlices):
        site.slices = SiteSlices(site)
        site.slices.start()
    return site.slices


def leave_unwatched(node: Node) -> None:
    """Make functions with `tables=True` run uncached instead of raising when no database is watched."""
    site_of(node)


def invalidate(node: Node, tables: Iterable[str]) -> Report:
    """Invalidate the tables with these names, and log the unknown ones."""
    found = named.find(node, tables)
    if found.unknown:
        warn_once(f"invalidate_tables: {found.warning}")
    return invalidate_found(node, found.tables)


def invalidate_found(node: Node, tables: frozenset[str]) -> Report:
    """Invalidate tables now, and again when the caller's transactions end.

    The invalidation goes through each node that watches a database, or through `node` if none does."""
    if sites:
        for each in callers.current(libraries.ALL):
            each.note_unseen_writes(tables)
    report = Report.merged(send(sender, Writes(tables, redefines=ALL in tables)) for sender in list(sites) or [node])
    node.note_table_write()
    return report
