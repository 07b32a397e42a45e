"""Finds the words of a statement or routine, and the targets of its writes, without parsing it.

Strings and comments count like any other text. A word that is wrongly taken for a table costs a miss, and never causes
a wrong answer. For the same reason, a write whose target is not plain to see may write every table that the text names.
All patterns take linear time.
"""

from __future__ import annotations

import enum
import itertools
import re
from typing import NamedTuple

from .statements import first_word

NAME_BYTES_MAX = 63     # PostgreSQL cuts longer names


class Kind(enum.Enum):
    """Says what a statement does, as far as that is known without a catalog."""

    CONTROL = enum.auto()       # it touches no rows
    QUERY = enum.auto()         # it is a single SELECT, which writes only through routines
    ROWS = enum.auto()          # it reads or writes rows
    SCRIPT = enum.auto()        # it has several statements, so it may do anything that a routine may
    DYNAMIC = enum.auto()       # it may read and write any table
    DEFINITION = enum.auto()    # it may also change the catalog. An unknown statement counts as one


class Code(NamedTuple):
    """Holds what the text of a statement, view or routine shows."""

    words: frozenset[str]
    calls: frozenset[str]       # the words that may name a routine
    targets: frozenset[str] = frozenset()       # the names that it plainly writes
    has_hidden_target: bool = False
    updates: bool = False       # it may update rows, which a foreign key may pass on
    deletes: bool = False
    is_dynamic: bool = False    # it makes statements of its own, or empties tables
    defines: bool = False


_WRITES = {"insert", "update", "delete", "merge", "replace", "copy", "load", "refresh"}
_ROWS = _WRITES | {"select", "with", "values", "table", "explain", "declare", "call", "handler"}
_CONTROL = {"set", "reset", "show", "begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release",
            "xa", "lock", "unlock", "listen", "unlisten", "notify", "analyze", "vacuum", "pragma", "fetch", "move",
            "close", "use", "describe", "desc", "prepare", "deallocate", "discard", "checkpoint", "attach", "detach"}

_PART = r"""(?:\w[\w$]{0,255}|"(?:[^"]|""){1,255}"|`(?:[^`]|``){1,255}`|\[[^\]]{1,255}\])"""
_NAME = rf"(?:{_PART}\.){{0,2}}({_PART})(?![\w$\"`]|\s*\.)"
_MODIFIERS = r"(?:\s+(?:only|ignore|low_priority|high_priority|delayed|quick|or\s+\w+)\b){0,3}"
_ALIAS = rf"(?:\s+(?:as\s+)?{_PART})??"

_WORD = re.compile(r"\w+")
_KEYWORDS = re.compile(r"\b(?:order|group) by\b")       # many applications have tables of these names
_CALL = re.compile(r"\b(\w+)[\"`\]]?\s*(?:\(|/\*|--)")
_SOURCE = re.compile(rf"\b(?:from|join|into|update){_MODIFIERS}\s+{_NAME}")
_VERB = re.compile(r"\b(?:insert|update|delete|replace|merge(?=\s+into\b)|refresh(?=\s+materialized\b)"
                   rf"|load(?=\s+(?:data|xml)\b)|copy(?=\s+{_NAME}\s*(?:\(|from\b)))\b")
_TARGET = re.compile(
    rf"(?:insert|replace|merge){_MODIFIERS}\s+into{_MODIFIERS}\s+{_NAME}(?=\s*[\w(])"
    rf"|update{_MODIFIERS}\s+{_NAME}{_ALIAS}\s+set\b"
    rf"|delete{_MODIFIERS}\s+from{_MODIFIERS}\s+{_NAME}{_ALIAS}\s*(?:where\b|returning\b|[;)]|\Z)"
    rf"|refresh\s+materialized\s+view(?:\s+concurrently)?\s+{_NAME}\s*(?:with\b|;|\Z)")
# These uses of a verb have no target of their own: a lock, a branch of an upsert or a merge, a function, the event of a
# trigger, and a quoted word. None spans a line break, because the first line might be a comment.
_NO_TARGET = re.compile(
    r"(?<=\bfor )update|(?<=\bkey )update|update\s+set\b|(?<=\bthen )(?:delete\s*(?:when\b|returning\b|;|\Z)"
    r"|insert\s+(?:default\s+)?values\b)|(?:insert|replace)\s*\(|\w+\s+(?:on|of)\b|(?<=')\w+'|(?<=\")\w+\"|(?<=`)\w+`")
_DEFINITION = re.compile(r"\b(?:create|alter|drop|rename)(?:\W{1,40}\w{1,64}){0,6}?\W{1,40}(?:tables?|view|trigger"
                         r"|function|procedure|routine|rule|policy|schema|database|type|extension|owned)\b")
# It finds the words that decide what an INTO does, and passes over strings, quoted names and comments.
_AROUND_INTO = re.compile(
    r"""'[^']*'?|"[^"]*"?|`[^`]*`?|--[^\n]*|/\*.*?(?:\*/|\Z)|(?<![\w$])(\$\w{0,64}\$).*?(?:\1|\Z)"""
    r"|(?P<word>;|\bselect\b|\b(?:insert|replace|merge)\b(?!\s*\()|\binto\b(?!\s*(?:@|outfile\b|dumpfile\b)))",
    re.DOTALL)
_HAS_ROWS = re.compile(r"\b(?:select|insert|update|delete|replace)\b|\(", re.IGNORECASE)
_IS_EMPTY = re.compile(r"[\s;]+|\s*--[^\n]*\s*")
_HAS_MORE = re.compile(r";\s*[^\s;]")


def kind_of(sql: str) -> Kind:
    """Return the kind of a statement."""
    first = first_word(sql)
    if first not in _ROWS and first not in _CONTROL and first not in ("do", "execute", "truncate"):
        return Kind.CONTROL if not first and _IS_EMPTY.fullmatch(sql) else Kind.DEFINITION
    if first != "do" and _selects_into_table(sql):
        return Kind.DEFINITION
    if first == "do" or (";" in sql and _HAS_MORE.search(sql)):
        return Kind.SCRIPT
    if first in _CONTROL:
        return Kind.ROWS if first in ("set", "analyze") and _HAS_ROWS.search(sql) else Kind.CONTROL
    return Kind.QUERY if first == "select" else Kind.ROWS if first in _ROWS else Kind.DYNAMIC


def _selects_into_table(sql: str) -> bool:
    """Return whether a statement has a SELECT with an INTO that makes a table.

    Here strings and comments don't count, or a query with that word in a text would invalidate all results."""
    text = sql.lower()
    if "into" not in text or "select" not in text:
        return False
    words = filter(None, (found["word"] for found in _AROUND_INTO.finditer(text)))
    return ("select", "into") in itertools.pairwise(words)


def words_of(name: str) -> list[str]:
    return _WORD.findall(name)


def names_for(table: str) -> set[str]:
    """Return the names that the catalog may have for a table that a model or a user names, perhaps with its schema."""
    table = table.casefold()
    return {form for name in (table, table.rpartition(".")[2]) for form in (name.strip('"`'), _cut(name.strip('"`')))}


def sources_of(sql: str) -> set[str]:
    """Return the names that stand where a table usually does."""
    return {_unquoted(name) for name in set(_SOURCE.findall(sql.casefold()))}


def scan(text: str, kind: Kind) -> Code:
    """Return what a text shows. A view is a QUERY, and the body of a routine is a SCRIPT."""
    text = _KEYWORDS.sub("", text.casefold())
    words, calls = _with_cut(_WORD.findall(text)), _with_cut(_CALL.findall(text))
    if "call" in words:     # MariaDB needs no parentheses there
        calls = words
    if kind is Kind.QUERY:
        return Code(words, calls)
    targets, is_hidden = set(), False
    for verb in _VERB.finditer(text):
        if target := _TARGET.match(text, verb.start()):
            targets.add(_unquoted(target[target.lastindex or 0]))
        elif not _NO_TARGET.match(text, verb.start()):
            is_hidden = True
    is_hidden |= not targets and first_word(text) in _WRITES
    is_hidden |= text.lstrip().startswith("set statement")      # its FOR UPDATE is no lock
    is_script, deletes = kind is Kind.SCRIPT, not words.isdisjoint(("delete", "replace"))
    return Code(words, calls, frozenset(targets), is_hidden, updates=deletes or "update" in words, deletes=deletes,
                is_dynamic=is_script and not words.isdisjoint(("execute", "truncate")),
                defines=is_script and bool(_DEFINITION.search(text)))


def _cut(name: str) -> str:
    return name.encode(errors="replace")[:NAME_BYTES_MAX].decode(errors="ignore")


def _with_cut(words: list[str]) -> frozenset[str]:
    found = frozenset(words)
    return found.union([_cut(word) for word in found if len(word) > NAME_BYTES_MAX or not word.isascii()])


def _unquoted(part: str) -> str:
    quote = part[0]
    return part[1:-1].replace(quote * 2, quote) if quote in '"`[' else part
