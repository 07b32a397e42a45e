"""Tells whether a statement chooses whose data the later statements of its connection read."""

from __future__ import annotations

import re

from .lexer import code_of

# A setting with a dot is the application's own, as for row security, unless it belongs to one of these.
_EXTENSIONS = r"pg_\w+|auto_explain|citus|hnsw|ivfflat|peerage|pghistory|pgtrigger|plpgsql|timescaledb"
_SETTING = (
    rf"(?:search_path|schema|current_schema|role|(?:session[ _])?authorization|(?!(?:{_EXTENSIONS})\.)\w+\.\w+)\b"
)
_NAME = re.compile(rf"[\"']?{_SETTING}", re.IGNORECASE)
_HINT = re.compile(r"(?:^|;|\*/)\s*(?:set|use|alter)\b|set_config", re.IGNORECASE | re.MULTILINE)
_USE = re.compile(r"(?:\A|;)\s*use\b")
_SET = re.compile(r"(?:\A|;)\s*(?:alter\s+session\s+)?set\s+(?:local\s+|session\s+)?")
_SET_CONFIG = re.compile(r"\bset_config\s*\(\s*")


def is_switch(text: str) -> bool:
    """Return whether a text may choose a database, a schema, a role, or a setting of the application."""
    if not _HINT.search(text):
        return False
    code = code_of(text)  # it has the same length, but its strings and quoted names are blank
    return (
        bool(_USE.search(code))
        or any(_NAME.match(text, found.end()) for found in _SET.finditer(code))
        or any(
            # A query parameter may stand for any name.
            _NAME.match(text, found.end()) or not text.startswith("'", found.end())
            for found in _SET_CONFIG.finditer(code)
        )
    )
