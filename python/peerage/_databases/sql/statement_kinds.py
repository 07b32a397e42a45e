"""Tells what kind of statement a text is, as far as that is known without a catalog."""

from __future__ import annotations

import enum
import itertools
import re

from .lexer import code_of, first_word, lex
from .names import words_of
from .temporary import TemporaryDDL, split_off
from .writes import WRITE_VERBS


class Kind(enum.Enum):
    CONTROL = enum.auto()  # the statement touches no rows, as with SET or COMMIT
    QUERY = enum.auto()  # a single SELECT, which can write only through the routines that it calls
    ROWS = enum.auto()  # any other single statement that reads or writes rows
    SCRIPT = enum.auto()  # several statements or a DO block, which may do all that a stored routine may
    DYNAMIC = enum.auto()  # an EXECUTE or TRUNCATE, which may read and write any table
    DEFINITION = enum.auto()  # a statement that may change the schema, or one of an unknown kind


_BY_FIRST_WORD = {
    "select": Kind.QUERY,
    "do": Kind.SCRIPT,
    "execute": Kind.DYNAMIC,
    "truncate": Kind.DYNAMIC,
    **dict.fromkeys((*WRITE_VERBS, "with", "values", "table", "explain", "declare", "call", "handler"), Kind.ROWS),
    **dict.fromkeys(
        (
            "set",
            "reset",
            "show",
            "begin",
            "start",
            "commit",
            "end",
            "rollback",
            "abort",
            "savepoint",
            "release",
            "xa",
            "lock",
            "unlock",
            "listen",
            "unlisten",
            "notify",
            "analyze",
            "vacuum",
            "pragma",
            "fetch",
            "move",
            "close",
            "use",
            "describe",
            "desc",
            "prepare",
            "deallocate",
            "discard",
            "checkpoint",
            "attach",
            "detach",
            "reindex",
            "cluster",
            "optimize",
            "check",
            "checksum",
            "flush",
            "comment",
            "kill",
        ),
        Kind.CONTROL,
    ),
}

_HAS_ROWS = re.compile(rf"\b(?:select|{'|'.join(sorted(WRITE_VERBS))})\b|\(")
# Like REINDEX, a new index changes no answer. A dropped one stays DDL, because peerage's own lookups rely on indexes.
_NEW_INDEX = re.compile(r"\s*create\s+(?:(?:unique\s+)?index|statistics)\b[^;]*[;\s]*")
_HAS_MORE = re.compile(r";\s*[^\s;]")
_OPTIONS = re.compile(r"(?:\s*set\s+statement\s.*?\bfor\b)+", re.DOTALL)
# This finds each INTO, and the words that show whether it belongs to a SELECT, which would then create a table. An INTO
# before a variable or a file creates none, and is not matched.
_AROUND_INTO = re.compile(
    r";|\bselect\b|\b(?:insert|replace|merge)\b(?!\s*\()"
    r"|\binto\b(?!\s*(?:@|outfile\b|dumpfile\b))"
)


def kind_of(sql: str, database: str = "") -> Kind:
    first = first_word(sql, database)
    if first == "set" and (inner := without_options(sql, database)) is not sql:
        if first_word(inner, database) != "set":
            return kind_of(inner, database)
        return Kind.SCRIPT
    if first == "create" and _NEW_INDEX.fullmatch(code_of(sql, database)):
        return Kind.CONTROL
    if (kind := _BY_FIRST_WORD.get(first)) is None:
        if first or code_of(sql, database).strip("; \t\r\n"):
            return Kind.DEFINITION
        return Kind.CONTROL
    if kind is not Kind.SCRIPT and _selects_into_table(sql, database):
        return Kind.DEFINITION
    if ";" in sql and _HAS_MORE.search(code := code_of(sql, database)):
        if _is_all_control(code):
            return Kind.CONTROL
        return Kind.SCRIPT
    if first == "explain" and "execute" in words_of(code_of(sql, database)):
        return Kind.DYNAMIC
    if first in ("set", "analyze") and _HAS_ROWS.search(sql.lower()) and _HAS_ROWS.search(code_of(sql, database)):
        return Kind.ROWS
    return kind


def temporary_ddl_in(sql: str, database: str) -> TemporaryDDL | None:
    """Return the DDL of a statement or script, if all of it may concern only temporary tables and views."""
    code, is_certain = lex(sql, database)
    ddl, rest = split_off(sql, code) if is_certain else (None, code)
    others = (part for part, left in zip(code.split(";"), rest.split(";"), strict=False) if part == left)
    if ddl and not any(kind_of(part) in (Kind.DEFINITION, Kind.DYNAMIC) for part in others):
        return ddl
    return None


def without_options(sql: str, database: str) -> str:
    """Return the statement after MariaDB's prefix `SET STATEMENT x = 1 FOR`, or else the text itself."""
    options = None
    if "for" in sql.lower():
        options = _OPTIONS.match(lex(sql, database)[0])
    return sql[options.end() :] if options else sql


def _is_all_control(code: str) -> bool:
    """Return whether no statement of a script touches rows.

    A script with an END may touch some, because in MariaDB, BEGIN ... END encloses a block of code."""
    firsts = {first_word(part) for part in code.split(";") if part.strip()}
    return (
        all(_BY_FIRST_WORD.get(first) is Kind.CONTROL for first in firsts)
        and "end" not in firsts
        and not _HAS_ROWS.search(code)
        and not re.search(r"\bfor\b", code)
    )


def _selects_into_table(sql: str, database: str) -> bool:
    """Return whether a statement has a SELECT with an INTO that makes a table.

    Words in strings are ignored here, even if it is uncertain where a string ends. Otherwise a query with "into" in
    such a string would invalidate all results."""
    lowered = sql.lower()
    if "into" not in lowered or "select" not in lowered:
        return False
    return ("select", "into") in itertools.pairwise(_AROUND_INTO.findall(lex(sql, database)[0]))
