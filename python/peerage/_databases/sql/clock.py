"""Tells from the text of a query whether it uses the present time."""

from __future__ import annotations

import re

from .lexer import lex

# A query that uses the clock contains one of these substrings. Most queries have none, and skip the slower patterns.
_HINTS = "now", "current_", "curdate", "curtime", "sysdate", "_timestamp", "localtime", "today", "utc_", "()"
_CALL = re.compile(
    r"\b(?:now|curdate|curtime|sysdate|timeofday|(?:statement|clock|transaction)_timestamp)\s*\("
    r"|\b(?:unix_timestamp|unixepoch|julianday|datetime|date)\s*\(\s*\)"
    r"|(?<![\w.`\[])(?:current_(?:timestamp|date|time)|utc_(?:timestamp|date|time)|localtime(?:stamp)?)\b"
)
# This finds the places where the database reads a string such as 'now' as a time: the argument of a date function in
# SQLite, and the operand of a cast in PostgreSQL.
_TIME_STRING = re.compile(
    r"\b(?:strftime\s*\(\s*'_*'\s*,|(?:date|time|datetime|julianday|unixepoch)\s*\(|timestamp(?:tz)?\b|date\b)\s*('_+')"
    r"|('_{3,5}')\s*::\s*(?:timestamp|date)"
)
_SESSION = re.compile(r"""expire_date["`] > %s AND \S{1,200}\.["`]session_key["`] = %s\)""")


def reads_clock(sql: str) -> bool:
    """Return whether a statement asks the database for the present time.

    Words in quoted names, comments and strings don't count, except for 'now' and 'today' where a time is expected."""
    lowered = sql.lower()
    if not any(map(lowered.__contains__, _HINTS)):
        return False
    # Search the raw text first, because running the lexer can double the cost of a cache miss.
    if not ("'now'" in lowered or "'today'" in lowered or _CALL.search(lowered)):
        return False
    code, _ = lex(sql)
    strings = (sql[slice(*found.span(found.lastindex or 0))].lower() for found in _TIME_STRING.finditer(code))
    return bool(_CALL.search(code)) or not {"'now'", "'today'"}.isdisjoint(strings)


def loads_session(sql: str) -> bool:
    """Return whether this is Django's query for a session, which compares its expiry date with the present time."""
    return bool(_SESSION.search(sql))
