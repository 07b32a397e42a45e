"""Turns the watching of tables on, and invalidates tables for the application."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ... import checks
from ..._changes import Report
from .. import libraries
from ..ages.argument_ages import Inputs
from ..catalog.touched_tables import ALL
from ..sql import names_for
from ..transactions import transaction
from . import run_reads
from .invalidation import Member, Sender, send, site_of, sites


def watch(library: str, node: Member, sender: Sender, skip_tables: Iterable[str], *databases: Any) -> None:
    """Watch the databases of a library that the program has imported."""
    patterns = checks.table_names("skip_tables", skip_tables)
    site = site_of(node, sender)
    run_reads.wanted.add(library)
    run_reads.adapt()
    if (adapter := run_reads.adapters[library]) is not None:
        adapter.watch(*databases, site, patterns)
    Inputs.needs_rows = True


def invalidate(default: Sender, tables: Iterable[str]) -> Report:
    """Invalidate tables now, and again when the caller's transactions end."""
    given = checks.table_names("tables", tables)
    if patterns := [name for name in given if not set(name).isdisjoint("*?[")]:
        raise ValueError(f"invalidate_tables takes names, and no pattern such as {checks.shown(patterns[0])}; "
                         "name each table, or none to invalidate all")
    names = frozenset().union(*map(names_for, given)) or frozenset({ALL})
    for each in transaction.current(libraries.ALL) if sites else ():
        each.note_unseen_writes(names)
    senders = [site.sender for site in list(sites.values())] or [default]
    return Report.merged(send(sender, names, redefines=ALL in names) for sender in senders)
