"""Connects the following of tables (_databases/tables) to a node, which that package does not import."""

from __future__ import annotations

import importlib
from collections.abc import Iterable

# A master of 0.7.0 imports this path. It must be told to restart before any import of ours can fail.
importlib.reload(importlib.import_module("peerage._release"))

from . import asking  # noqa: E402
from ._changes import Report  # noqa: E402
from ._databases.tables import watching  # noqa: E402
from .node import Node  # noqa: E402


def watch(library: str, node: Node, skip_tables: Iterable[str], engine: object = None, *, rows: bool = False) -> None:
    """Watch the databases of a library, and invalidate their tables through this node."""
    watching.watch(library, node, lambda change: asking.change(node, change), skip_tables, engine, rows=rows)


def invalidate(node: Node, tables: Iterable[str]) -> Report:
    """Invalidate tables through the nodes that watch some, or else through this one."""
    report = watching.invalidate(lambda change: asking.change(node, change), tables)
    node.note_table_write()
    return report
