"""Reads SQL without parsing it. No other module looks at the text of a statement.

Strings and comments may name tables, but contain no verbs. A word that is wrongly taken for a table costs a miss, and
never causes a wrong answer. All functions take linear time.

The argument `database` names the dialect, as `Driver.database` does. Without it, the answer holds for all dialects, and
is more cautious where they read a text differently.
"""

from .clock import loads_session, reads_clock
from .lexer import code_of, first_word
from .names import NAME_BYTES_MAX, names_for, sources_of, words_of
from .statement_kinds import Kind, kind_of
from .transaction_effects import (
    CHANGE_ROWS,
    READ,
    WRITE,
    Effect,
    begins,
    commits,
    effect_of,
    ends,
    is_plain_write,
    is_snapshot,
    may_commit,
    may_commit_implicitly,
    must_follow_closely,
)
from .writes import Code, scan

__all__ = [
    "CHANGE_ROWS", "NAME_BYTES_MAX", "READ", "WRITE", "Code", "Effect", "Kind", "begins", "code_of", "commits",
    "effect_of", "ends", "first_word", "is_plain_write", "is_snapshot", "kind_of", "loads_session", "may_commit",
    "may_commit_implicitly", "must_follow_closely", "names_for", "reads_clock", "scan", "sources_of", "words_of",
]
