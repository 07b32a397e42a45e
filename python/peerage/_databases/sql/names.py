"""Finds the names of tables in a text, and spells them as a catalog does."""

from __future__ import annotations

import re
from collections.abc import Iterable

from .lexer import lex

NAME_BYTES_MAX = 63  # PostgreSQL truncates identifiers to this length

PART = r"""(?:\w[\w$]{0,255}|"(?:[^"]|""){1,255}"|`(?:[^`]|``){1,255}`|\[[^\]]{1,255}\])"""
# This matches a name such as schema.table, and captures only its last part.
NAME = rf"(?:{PART}\.){{0,2}}({PART})(?![\w$\"`]|\s*\.)"
MODIFIERS = r"(?:\s+(?:only|ignore|low_priority|high_priority|delayed|quick|or\s+\w+)\b){0,3}"

words_of = re.compile(r"\w+").findall

_CTE = re.compile(
    rf"(?:\bwith\s+(?:recursive\s+)?|,\s*)({PART})\s*(?:\([^()]*\)\s*)?"
    r"as\s*(?:not\s+)?(?:materialized\s*)?\("
)
_CLAUSE = re.compile(
    r"(?=[()dfijkmorstu])(?:[()]|\b(?:"  # the lookahead for a first letter only speeds up the search
    # No table follows phrases such as FOR UPDATE, so they match without a named group and are ignored.
    r"(?:for|key|do|then|on)\s+(?:update|join)|distinct\s+from"
    rf"|(?P<query>select|delete)|(?P<source>from|join){MODIFIERS}"
    rf"|(?P<target>update|(?:insert|replace|merge){MODIFIERS}\s+into){MODIFIERS})\b)"
)
_TARGET = re.compile(rf"\s+{NAME}")
_SOURCE = re.compile(rf"[\s(]+(?!(?:select|with|values|table|lateral|dual|rows\s+from)\b){NAME}(?!\s*\()")
_SYSTEM_TABLE = re.compile(r"(?i)\W*(?:pg_|sqlite_|(?:information_schema|performance_schema|mysql|sys)\W?\.)")


def names_for(table: str) -> set[str]:
    """Return the spellings that the catalog may have for a table's name, which may be quoted or include a schema."""
    table = table.casefold()
    return set(with_cut_forms(name.strip('"`') for name in (table, table.rpartition(".")[2])))


def with_cut_forms(names: Iterable[str]) -> frozenset[str]:
    """Return these names, and also the truncated form that PostgreSQL stores for each long one."""
    found = frozenset(names)
    return found.union(
        [
            name.encode(errors="replace")[:NAME_BYTES_MAX].decode(errors="ignore")
            for name in found
            if len(name) > NAME_BYTES_MAX or not name.isascii()
        ]
    )


def name_at(text: str, found: re.Match[str]) -> str:
    """Return the name that a pattern has found in the code of this text, without its quotes."""
    name = text[slice(*found.span(found.lastindex or 0))].casefold()
    if name[0] in '"`[':
        return name[1:-1].replace(name[0] * 2, name[0])
    return name


def sources_of(sql: str, database: str = "") -> set[str]:
    """Return the names that a statement uses as tables or views of the application.

    Names of CTEs, functions and system tables are left out. So is a FROM that belongs to a function, as in EXTRACT."""
    # If the caller names no dialect, a text with a backtick is read as MySQL, which quotes names in that way.
    code, _ = lex(sql, database or ("mysql" if "`" in sql else ""))
    names = set()
    has_query = [False]  # for each open parenthesis, whether a statement has begun inside it
    for clause in _CLAUSE.finditer(code):
        if clause[0] == "(":
            has_query.append(False)
        elif clause[0] == ")" and len(has_query) > 1:
            has_query.pop()
        elif clause["query"] or clause["target"]:
            has_query[-1] = True
        if clause["target"] or clause["source"] == "join" or (clause["source"] and has_query[-1]):
            found = (_TARGET if clause["target"] else _SOURCE).match(code, clause.end())
            if found and not _SYSTEM_TABLE.match(sql, found.start()):
                names.add(name_at(sql, found))
    if "with" in code:
        return names - {name_at(sql, found) for found in _CTE.finditer(code)}
    return names
