"""Tells what a statement does to its transaction: whether it writes, begins or commits, or handles a savepoint."""

from __future__ import annotations

import enum
import re

from .lexer import code_of, first_word, lex, may_have_comment
from .statement_kinds import without_options
from .writes import may_write


class Effect(enum.Enum):
    READ = enum.auto()
    WRITE = enum.auto()
    # An INSERT, UPDATE, DELETE or REPLACE. Every driver opens a transaction for these, whereas sqlite3 opens none for
    # other writes, such as DDL.
    CHANGE_ROWS = enum.auto()
    SNAPSHOT = enum.auto()  # the statement sets an isolation level at which the transaction reads a snapshot
    SAVEPOINT = enum.auto()
    RELEASE = enum.auto()
    ROLLBACK = enum.auto()  # a rollback to the named savepoint, or of the whole transaction if there is no name


READ = Effect.READ, ""
WRITE = Effect.WRITE, ""
CHANGE_ROWS = Effect.CHANGE_ROWS, ""

# Most statements of an ORM begin with one of these words, which lets `begins` and `ends` return early.
_ORDINARY = "SELECT", "INSERT", "UPDATE", "DELETE", "WITH"
_CHANGING_ROWS = {"insert", "update", "delete", "replace"}
_READING = {"select", "set", "show", "values", "table", "declare", "fetch", "pragma", "begin", "with", "explain"}
_SAVEPOINTS = {"savepoint": Effect.SAVEPOINT, "release": Effect.RELEASE, "rollback": Effect.ROLLBACK}
_NEVER_COMMITTING = {*_CHANGING_ROWS, *_SAVEPOINTS, "select", "with", "set", "show"}

_SAVEPOINT_NAME = re.compile(r"\W*\w+(?:\s+(?:transaction|work|to|savepoint)\b)*\s*([^\s;]*)")
_BEGIN = re.compile(r"\b(?:begin(?!\s+not\s+atomic)|start)\b")
_END = re.compile(
    r"\s*(?:(?:(?P<commit>commit|end)|rollback)(?:\s+(?:transaction|work))?[\s;]*"
    r"|xa\s+(?:commit|rollback)\b[^;]*;?\s*)"
)
SNAPSHOT_LEVEL = re.compile("repeatable|serializable|snapshot", re.IGNORECASE)
_ABOUT_LAST_STATEMENT = re.compile(r"\b(?:found_rows|row_count)\s*\(|@@\S{0,8}(?:warning|error)_count")


def effect_of(sql: str, database: str = "") -> tuple[Effect, str]:
    """Return the effect, and the name of its savepoint. A statement that is not known to read counts as a write."""
    if sql.startswith("SELECT") and ";" not in sql:
        return READ
    if sql.startswith(("INSERT ", "UPDATE ", "DELETE ")):
        return CHANGE_ROWS
    if (word := first_word(sql, database)) == "set":
        sql = without_options(sql, database)
        word = first_word(sql, database)
    if word in _SAVEPOINTS and (name := _SAVEPOINT_NAME.match(_code_of_control(sql, database))):
        return _SAVEPOINTS[word], sql[slice(*name.span(1))].strip('"`').lower()
    if word in _CHANGING_ROWS:
        return CHANGE_ROWS
    if word not in _READING or ((word in ("with", "explain") or ";" in sql) and may_write(sql, database)):
        return WRITE
    if word in ("set", "begin") and SNAPSHOT_LEVEL.search(sql):
        return Effect.SNAPSHOT, ""
    return READ


def _code_of_control(sql: str, database: str = "") -> str:
    """Return a statement such as SAVEPOINT in lower case and without comments, if possible without the lexer."""
    if sql.isascii() and not may_have_comment(sql):
        return sql.lower()
    return lex(sql, database or ("mysql" if "#" in sql else ""))[0]


def begins(sql: str) -> bool:
    """Return whether the statement may begin a transaction. MariaDB's BEGIN NOT ATOMIC only begins a block."""
    if sql.startswith(_ORDINARY):
        return False
    return sql == "BEGIN" or (
        first_word(sql) in ("begin", "start", "xa") and bool(_BEGIN.search(_code_of_control(sql)))
    )


def ends(sql: str, *, by_commit: bool = False) -> bool:
    """Return whether the statement ends the whole transaction, and does nothing else."""
    if sql.startswith(_ORDINARY) or first_word(sql) not in ("commit", "end", "rollback", "xa"):
        return False
    found = _END.fullmatch(_code_of_control(sql))
    return bool(found and (found["commit"] or not by_commit))


def may_commit(sql: str) -> bool:
    """Return whether some part of the statement may commit the transaction."""
    if is_plain_write(sql) or "commit" not in sql.lower():
        return False
    return bool(re.search(r"\b(?:auto)?commit\b", code_of(sql)))


def may_commit_implicitly(sql: str) -> bool:
    """Return whether MySQL may commit the open transaction before it runs this statement."""
    return first_word(sql) not in _NEVER_COMMITTING


def must_follow_closely(sql: str, database: str = "") -> bool:
    """Return whether peerage must not send a query of its own directly before this statement.

    Such a query would begin a transaction, after which PostgreSQL refuses SET TRANSACTION, and MySQL refuses many
    settings. It would also change the answer of a function such as FOUND_ROWS()."""
    first = first_word(sql, database)
    lowered = sql.lower()
    if first == "set":
        return database != "postgresql" or "transaction" in lowered or "begin" in lowered
    return first in ("begin", "start") or bool(_ABOUT_LAST_STATEMENT.search(lowered))


def forbids_probe(sql: str, database: str) -> bool:
    """Return whether not even a query without a table may come directly before this statement.

    Only PostgreSQL begins a transaction for such a query."""
    if database == "postgresql":
        return must_follow_closely(sql, database)
    return bool(_ABOUT_LAST_STATEMENT.search(sql.lower()))


def is_plain_write(sql: str) -> bool:
    """Return whether a statement is certainly a single write, which can't end its transaction."""
    return sql.startswith(("INSERT", "UPDATE", "DELETE")) and ";" not in sql
