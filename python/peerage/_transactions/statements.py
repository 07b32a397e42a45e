"""What a statement of SQL, or its failure, does to the transaction."""

from __future__ import annotations

import contextlib
import enum
import re
from typing import Any

MYSQL_ROLLBACKS = (1213,), (2006,), (2013,)     # a deadlock, and two ways to lose the connection
POSTGRESQL_GOES_ON = 0, 2       # libpq's states "idle" and "in a transaction"


class Effect(enum.Enum):
    READ = enum.auto()
    WRITE = enum.auto()
    SNAPSHOT = enum.auto()      # it raises the isolation level
    SAVEPOINT = enum.auto()
    RELEASE = enum.auto()
    ROLLBACK = enum.auto()      # to the named savepoint, or else of everything


READ = Effect.READ, ""
WRITE = Effect.WRITE, ""

_FIRST_WORD = re.compile(r"(?:[\s(]|/\*.*?\*/|--[^\n]*\n)*(\w+)", re.DOTALL)
_NAME = re.compile(r"(?:\s+(?:TRANSACTION|WORK|TO|SAVEPOINT)\b)*\s*([^\s;]*)", re.IGNORECASE)
_WRITING = re.compile(r"\b(?:INSERT|(?<!FOR )(?<!KEY )UPDATE|DELETE|MERGE)\b", re.IGNORECASE)
_READING = {"SELECT", "SET", "SHOW", "VALUES", "TABLE", "DECLARE", "FETCH", "PRAGMA", "BEGIN", "WITH", "EXPLAIN"}
_SNAPSHOT = re.compile("repeatable|serializable|snapshot", re.IGNORECASE)


def effect_of(sql: str) -> tuple[Effect, str]:
    """With the name of its savepoint. A statement that is not known to read counts as a write."""
    if sql.startswith("SELECT") and ";" not in sql:
        return READ
    if (first := _FIRST_WORD.match(sql)) is None:
        return WRITE
    word = first[1].upper()
    if word in ("SAVEPOINT", "RELEASE", "ROLLBACK") and (name := _NAME.match(sql, first.end())):
        return Effect[word], name[1].strip('"`').lower()
    if word not in _READING or ((word in ("WITH", "EXPLAIN") or ";" in sql) and _WRITING.search(sql)):
        return WRITE
    return (Effect.SNAPSHOT, "") if word in ("SET", "BEGIN") and is_snapshot(sql) else READ


def is_snapshot(isolation_level: object) -> bool:
    """At this level, does a transaction miss what others have committed since it began?"""
    return bool(_SNAPSHOT.search(repr(isolation_level)))


def aborts(database: str, connection: Any, error: BaseException) -> bool:
    """Has this error of a statement undone the earlier ones? `connection` is the driver's. In doubt, it has."""
    with contextlib.suppress(Exception):        # the driver does not say, or the connection is closed
        if database == "postgresql":
            return connection.info.transaction_status not in POSTGRESQL_GOES_ON
        if database == "sqlite":
            return not connection.in_transaction
        if database in ("mysql", "mariadb"):
            return error.args[:1] in MYSQL_ROLLBACKS
    return database != "oracle"
