"""Finds the tables of mapped classes."""

from __future__ import annotations

from sqlalchemy.orm import Mapper


def names_in(mapper: Mapper[object]) -> frozenset[str]:
    """Return the names of the tables in which a class and its subclasses have their rows."""
    return frozenset(
        table.name for each in mapper.self_and_descendants for table in each.tables if hasattr(table, "name")
    )
