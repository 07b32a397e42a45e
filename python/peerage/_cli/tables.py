"""`peerage invalidate-tables [TABLE...]`: invalidates tables after an import or a restore."""

from __future__ import annotations

import argparse
import sys

from .._config.environment import as_utf8
from .._databases.tables import named
from .._databases.tables import service as _tables
from .._node.node import Node
from .output import print_json, say


def invalidate(node: Node, options: argparse.Namespace) -> bool:
    """Invalidate the tables, and print the outcome. Return whether all workers have confirmed it.

    Raise ValueError, before anything is invalidated, if a name is empty or a pattern."""
    tables = [as_utf8(name) for name in options.tables]
    found = named.find(node, tables)
    report = _tables.invalidate_found(node, found.tables)
    if found.unknown:
        say(f"peerage: {found.warning}", sys.stderr)
        tables = []
    elif not found.is_checked:
        say("peerage: the names are taken as typed, because no worker has listed its tables", sys.stderr)
    if options.json:
        print_json({"tables": tables, "acknowledged": report.acknowledged, "unreached": report.unreached})
    else:
        where = f"; {len(report.acknowledged)} workers confirmed it"
        if node.works_on_snapshots:
            where = " in this host's files"
        say(f"{', '.join(tables) or 'all tables'}: invalidated{where}")
        for address in report.unreached:
            print(f"{address} did not: it may still answer with outdated results", file=sys.stderr)
    return not report.unreached
