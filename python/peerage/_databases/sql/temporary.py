"""Finds the DDL in a text that may concern only temporary tables and views, which no other connection can see.

A DROP, TRUNCATE or ALTER does not say whether its table is temporary, so the catalog has the last word.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .names import NAME, PART, name_at, words_of

_TEMPORARY = r"(?:(?:global|local)\s+)?temp(?:orary)?\s+"
_IF_NEW = r"(?:if\s+not\s+exists\s+)?"
_NAMES = rf"(?P<names>(?:{PART}\.)?{PART}(?:\s*,\s*(?:{PART}\.)?{PART})*)"
_END = r"\s*(?=;|\Z)"

_CREATION = re.compile(
    rf"\b(?:create\s+(?:or\s+replace\s+)?{_TEMPORARY}(?:table|sequence|(?P<view>view))\s+{_IF_NEW}"
    rf"|create\s+table\s+{_IF_NEW}(?=pg_temp\.)"
    rf"|into\s+{_TEMPORARY}(?:table\s+)?(?=(?!select\b){PART}\s+from\b)){NAME}"
)
_REMOVAL = re.compile(rf"\bdrop\s+(?:temporary\s+)?(?:table|view|sequence)\s+if\s+exists\s+{_NAMES}{_END}")
_CHANGES = (
    re.compile(
        rf"\b(?:drop\s+(?:temporary\s+)?(?:table|view|sequence)(?:\s+if\s+exists)?|truncate(?:\s+table)?)\s+"
        rf"{_NAMES}(?:\s+(?:restart\s+identity|cascade|restrict))*{_END}"
    ),
    re.compile(rf"\balter\s+table\s+{_NAMES}\s+(?:add|alter|drop|modify)\b"),
)
_ON_COMMIT = re.compile(r"\bon\s+commit\s+(?:drop|delete)\b")
# These link a table to others or to a routine. Only the database's own catalog knows what follows from that.
_LINK = re.compile(r"\b(?:inherits|references|partition\s+of|rename)\b|\bunion\s*=")
_DEFAULT = re.compile(r"\bdefault\b")
_NAME = re.compile(NAME)


class TemporaryDDL(NamedTuple):
    """Holds the names in such statements."""

    made: frozenset[str]  # the text makes these as temporary tables, views or sequences
    views: frozenset[str]  # the views among them
    optional: frozenset[str]  # it drops these if they exist
    changed: frozenset[str]  # it drops, empties or alters these
    defines: bool  # false if it only empties tables
    has_default: bool
    text: str

    @property
    def names(self) -> frozenset[str]:
        return self.made | self.optional | self.changed


def split_off(text: str, code: str) -> tuple[TemporaryDDL | None, str]:
    """Return such DDL of a text, if it has any, and the code in which that DDL is blanked out."""
    if _LINK.search(code):
        return None, code
    creations = list(_CREATION.finditer(code))
    rest = _blanked(_CREATION, code)
    listed = []
    for pattern in _REMOVAL, *_CHANGES:
        listed.append(
            frozenset(
                name_at(text, name)
                for found in pattern.finditer(rest)
                for name in _NAME.finditer(rest, *found.span("names"))
            )
        )
        rest = _blanked(pattern, rest)
    optional, removed, altered = listed
    ddl = TemporaryDDL(
        frozenset(name_at(text, found) for found in creations),
        frozenset(name_at(text, found) for found in creations if found["view"]),
        optional,
        removed | altered,
        bool(creations or altered) or "drop" in words_of(code),
        bool(_DEFAULT.search(code)),
        text,
    )
    if ddl.names:
        return ddl, _blanked(_ON_COMMIT, rest)
    return None, code


def _blanked(pattern: re.Pattern[str], code: str) -> str:
    return pattern.sub(lambda found: " " * len(found[0]), code)
