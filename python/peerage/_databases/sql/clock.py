"""Tells from the text of a query whether it uses the present time."""

from __future__ import annotations

import re

from .lexer import lex

# Most queries have none of these parts, and need no search.
_HINTS = "now", "current_", "curdate", "curtime", "sysdate", "_timestamp", "localtime", "today", "utc_", "()"
_CALL = re.compile(
    r"\b(?:now|curdate|curtime|sysdate|timeofday|(?:statement|clock|transaction)_timestamp)\s*\("
    r"|\b(?:unix_timestamp|unixepoch|julianday|datetime|date)\s*\(\s*\)"
    r"|(?<![\w.`\[])(?:current_(?:timestamp|date|time)|utc_(?:timestamp|date|time)|localtime(?:stamp)?)\b")
# The places where a string stands for a time: in a function of SQLite, and in a cast of PostgreSQL.
_TIME_STRING = re.compile(
    r"\b(?:strftime\s*\(\s*'_*'\s*,|(?:date|time|datetime|julianday|unixepoch)\s*\(|timestamp(?:tz)?\b|date\b)\s*('_+')"
    r"|('_{3,5}')\s*::\s*(?:timestamp|date)")
_SESSION = re.compile(r"""expire_date["`] > %s AND \S{1,200}\.["`]session_key["`] = %s\)""")


def reads_clock(sql: str) -> bool:
    """Return whether a statement asks the database for the present time. Other strings and quoted names never count."""
    lowered = sql.lower()
    if not any(map(lowered.__contains__, _HINTS)):
        return False
    # Try a plain search first, because the lexer can double the cost of a miss.
    if not ("'now'" in lowered or "'today'" in lowered or _CALL.search(lowered)):
        return False
    code, _ = lex(sql)
    strings = (sql[slice(*found.span(found.lastindex or 0))].lower() for found in _TIME_STRING.finditer(code))
    return bool(_CALL.search(code)) or not {"'now'", "'today'"}.isdisjoint(strings)


def loads_session(sql: str) -> bool:
    """Return whether this is the query with which Django loads one session, unless that has expired."""
    return bool(_SESSION.search(sql))
