"""Tells from the text of an SQL statement what it does to the transaction."""

from __future__ import annotations

import enum
import re


class Effect(enum.Enum):
    """Says what a statement does to its transaction."""

    READ = enum.auto()
    WRITE = enum.auto()
    CHANGE_ROWS = enum.auto()   # a write that begins a transaction with every driver, which DDL does not with sqlite3
    SNAPSHOT = enum.auto()      # it raises the isolation level
    SAVEPOINT = enum.auto()
    RELEASE = enum.auto()
    ROLLBACK = enum.auto()      # it goes back to the named savepoint, or else undoes everything


READ = Effect.READ, ""
WRITE = Effect.WRITE, ""
CHANGE_ROWS = Effect.CHANGE_ROWS, ""

_FIRST_WORD = re.compile(r"(?:[\s(]|/\*(?:(?!\*/).)*\*/|--[^\n]*\n)*(\w+)", re.DOTALL)
_NAME = re.compile(r"(?:\s+(?:TRANSACTION|WORK|TO|SAVEPOINT)\b)*\s*([^\s;]*)", re.IGNORECASE)
_OPTIONS = re.compile(r"\s+STATEMENT\s.*?\sFOR\s+", re.IGNORECASE | re.DOTALL)      # MariaDB's prefix of a statement
_WRITING = re.compile(r"\b(?:INSERT|(?<!FOR )(?<!KEY )UPDATE|DELETE|MERGE)\b", re.IGNORECASE)
_READING = {"SELECT", "SET", "SHOW", "VALUES", "TABLE", "DECLARE", "FETCH", "PRAGMA", "BEGIN", "WITH", "EXPLAIN"}
_NEVER_COMMITTING = {"insert", "update", "delete", "replace", "select", "with", "set", "show", "savepoint", "release",
                     "rollback"}
_FOLLOWS_CLOSELY = re.compile(
    r"\A\W*(?:set|begin|start)\b|\b(?:found_rows|row_count)\s*\(|@@\S{0,8}(?:warning|error)_count", re.IGNORECASE)
_COMMITS = re.compile(r"\b(?:commit|autocommit)\b", re.IGNORECASE)
_END = re.compile(r"\s*(?:(?:(?P<commit>commit|end)|rollback)(?:\s+(?:transaction|work))?[\s;]*"
                  r"|xa\s+(?:commit|rollback)\b[^;]*;?)", re.IGNORECASE)
_BEGINS = re.compile(r"\b(?:begin(?!\s+not\s+atomic)|start)\b", re.IGNORECASE)
_SNAPSHOT = re.compile("repeatable|serializable|snapshot", re.IGNORECASE)


def effect_of(sql: str) -> tuple[Effect, str]:
    """Return the effect, and the name of its savepoint. A statement that is not known to read counts as a write."""
    if sql.startswith("SELECT") and ";" not in sql:
        return READ
    if sql.startswith(("INSERT ", "UPDATE ", "DELETE ")):
        return CHANGE_ROWS
    if (first := _FIRST_WORD.match(sql)) is None:
        return WRITE
    word = first[1].upper()
    if word == "SET" and (options := _OPTIONS.match(sql, first.end())):
        return effect_of(sql[options.end() :])
    if word in ("SAVEPOINT", "RELEASE", "ROLLBACK") and (name := _NAME.match(sql, first.end())):
        return Effect[word], name[1].strip('"`').lower()
    if word in ("INSERT", "UPDATE", "DELETE", "REPLACE"):
        return CHANGE_ROWS
    if word not in _READING or ((word in ("WITH", "EXPLAIN") or ";" in sql) and _WRITING.search(sql)):
        return WRITE
    return (Effect.SNAPSHOT, "") if word in ("SET", "BEGIN") and is_snapshot(sql) else READ


def first_word(sql: str) -> str:
    """Return the first word after any comments, in lower case. It is empty if there is none."""
    return found[1].lower() if (found := _FIRST_WORD.match(sql)) else ""


def is_snapshot(isolation_level: object) -> bool:
    """Return whether a transaction at this level misses what others have committed since it began."""
    return bool(_SNAPSHOT.search(repr(isolation_level)))


def begins(sql: str) -> bool:
    """Return whether the statement may begin a transaction. MariaDB's BEGIN NOT ATOMIC only begins a block."""
    if sql.startswith(("SELECT", "INSERT", "UPDATE", "DELETE")):
        return False
    return first_word(sql) in ("begin", "start", "xa") and bool(_BEGINS.search(sql))


def commits(sql: str) -> bool:
    """Return whether the statement commits the transaction, and does nothing else."""
    return bool((found := _END.fullmatch(sql)) and found["commit"])


def ends(sql: str) -> bool:
    """Return whether the statement commits or rolls back the whole transaction, and does nothing else."""
    return bool(_END.fullmatch(sql))


def may_commit(sql: str) -> bool:
    """Return whether some part of the statement may commit the transaction."""
    return not is_plain_write(sql) and bool(_COMMITS.search(sql))


def may_commit_implicitly(sql: str) -> bool:
    """Return whether MySQL may commit the open transaction before it runs this statement."""
    return first_word(sql) not in _NEVER_COMMITTING


def must_follow_closely(sql: str) -> bool:
    """Return whether a query of ours directly before this statement would change its outcome."""
    return bool(_FOLLOWS_CLOSELY.search(sql))


def is_plain_write(sql: str) -> bool:
    """Return whether a statement is certainly a single write, which can't end its transaction."""
    return sql.startswith(("INSERT", "UPDATE", "DELETE")) and ";" not in sql
