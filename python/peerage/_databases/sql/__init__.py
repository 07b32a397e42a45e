"""Reads SQL. No other module looks at the text of a statement."""

from .statements import (
    CHANGE_ROWS,
    READ,
    Effect,
    begins,
    commits,
    effect_of,
    ends,
    first_word,
    is_plain_write,
    is_snapshot,
    may_commit,
    may_commit_implicitly,
    must_follow_closely,
)
from .words import NAME_BYTES_MAX, Code, Kind, kind_of, names_for, scan, sources_of, words_of

__all__ = [
    "CHANGE_ROWS", "NAME_BYTES_MAX", "READ", "Code", "Effect", "Kind", "begins", "commits", "effect_of", "ends",
    "first_word", "is_plain_write", "is_snapshot", "kind_of", "may_commit", "may_commit_implicitly",
    "must_follow_closely", "names_for", "scan", "sources_of", "words_of",
]
