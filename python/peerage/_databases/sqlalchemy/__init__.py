"""Adapts SQLAlchemy to the interface in libraries.py."""

from typing import TYPE_CHECKING, Any

from ..libraries import BY_NAME, SQLALCHEMY, Library, SessionAdapter

LIBRARY: "Library[tables.WatchedConnection]" = BY_NAME[SQLALCHEMY]

if TYPE_CHECKING:       # mypy checks here that each module fits the interface
    from . import ages, tables, transactions

    LIBRARY.ages, LIBRARY.tables, LIBRARY.transactions = ages, tables, transactions
    _: SessionAdapter[Any] = ages
