"""Tells which locks a statement takes, and whether it makes a transaction SERIALIZABLE."""

from __future__ import annotations

import enum
import re

from .lexer import code_of, first_word


class Lock(enum.IntEnum):
    """Says how a statement may wait for other transactions. Of several kinds, the greatest counts."""

    NONE = 0
    INSERT = 1  # it only adds rows, and fails if another transaction has added the same
    # It locks as a side effect: it updates or deletes, skips a duplicate, or is SQLite's BEGIN IMMEDIATE, which some
    # sites send for every transaction.
    IMPLICIT = 2
    EXPLICIT = 3  # it has a clause such as FOR UPDATE, or takes an advisory lock until its transaction ends
    LASTING = 4  # it is a LOCK, or takes an advisory lock for its connection. Such a lock may outlast the transaction


_EXPLICIT = re.compile(
    r"\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b|\block\s+in\s+share\b"
    r"|\bpg_(?:try_)?advisory_xact_lock(?:_shared)?\"?\s*\("
)
_LASTING = re.compile(
    r"\block\s+tables?\b|(?:\A|;|\b(?:begin|loop)\b)\s*lock\b"
    r"|\b(?:pg_(?:try_)?advisory_lock(?:_shared)?|get_lock)[\"`]?\s*\("
)
_IMPLICIT = re.compile(r"\bbegin\s+(?:immediate|exclusive)\b|\bon\s+conflict\b|\binsert\s+(?:\w+\s+)?ignore\b")
# Of PostgreSQL's modes, only ACCESS EXCLUSIVE keeps readers out, and it is the default.
_AGAINST_READERS = re.compile(
    r"(?:(?:\A|;|\b(?:begin|loop)\b)\s*lock|\block\s+tables?)\b(?![^;]*\bin\s+(?:access\s+share|row|share|exclusive)\b)"
    r"|\bbegin\s+exclusive\b"
)
_HINTS = "lock", "update", "share", "begin", "conflict", "ignore"  # most queries have none, and skip the lexer
_TABLE_LOCK = re.compile(r"\b(?:(lock)\s+tables?|unlock\s+tables?|start\s+transaction|begin(?!\s+not\s+atomic))\b")
_LEVEL = re.compile(r"isolation(?:\s+level|\s*:?=|\s+to)\s*['\"]?(\w+)")
_OF_SESSION = re.compile(r"\bsession\b|\bdefault_transaction_isolation\b|(?<!@)\btx_isolation\b")


def lock_of(text: str, database: str = "") -> Lock:
    """Return the lock that a text asks for. Those that come with any write are found by catalog/touched_tables.py."""
    lowered = text.lower()
    if any(hint in lowered for hint in _HINTS):
        return lock_in(code_of(text, database))
    return Lock.NONE


def lock_in(code: str) -> Lock:
    """Return the lock that a statement asks for, given its text as the lexer has returned it."""
    if _LASTING.search(code):
        return Lock.LASTING
    if _EXPLICIT.search(code):
        return Lock.EXPLICIT
    if _IMPLICIT.search(code):
        return Lock.IMPLICIT
    return Lock.NONE


def blocks_readers(code: str) -> bool:
    """Return whether a text that the lexer has read takes a lock for which even plain queries may wait."""
    return ("lock" in code or "exclusive" in code) and bool(_AGAINST_READERS.search(code))


def leaves_tables_locked(sql: str, *, were_locked: bool) -> bool:
    """Return whether MySQL's LOCK TABLES is in force after a statement. It outlasts a commit, but not a BEGIN."""
    found = _TABLE_LOCK.findall(code_of(sql, "mysql"))
    return bool(found[-1]) if found else were_locked


def level_set_by(sql: str) -> tuple[bool, bool] | None:
    """Return None unless a statement sets the isolation level of its connection.

    Otherwise return whether the level is SERIALIZABLE, and whether it holds for all later transactions."""
    lowered = sql.lower()
    level = _LEVEL.search(lowered)
    if not level or first_word(sql) not in ("set", "begin", "start") or "global" in lowered:
        return None
    return level[1] == "serializable", bool(_OF_SESSION.search(lowered))
