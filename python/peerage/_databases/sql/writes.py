"""Finds the verbs of a statement or routine, and the tables that they write.

If the target of a write can't be made out, every table that the text names counts as written.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .lexer import all_as_code, code_of, first_word, may_have_comment
from .locks import Lock, blocks_readers, lock_in, lock_of
from .names import MODIFIERS, NAME, PART, name_at, with_cut_forms, words_of
from .temporary import TemporaryDDL, split_off

_ALIAS = rf"(?:\s+(?:as\s+)?{PART})??"

# This maps each verb that writes rows to a pattern for what must follow it. The pattern tells the verb from a function
# or column of the same name, such as REPLACE(...).
_WRITE_VERBS = {
    "insert": r"(?!\s*\()",
    "update": "",
    "delete": "",
    "replace": r"(?!\s*(?:[(),=]|from\b|as\b))",
    "merge": rf"(?=\s+(?:into|{NAME}{_ALIAS}\s+using)\b)",
    "refresh": r"(?=\s+materialized\b)",
    "load": r"(?=\s+(?:data|xml)\b)",
    "copy": rf"(?=\s+{NAME}\s*(?:\(|from\b))",
}
WRITE_VERBS = frozenset(_WRITE_VERBS)

_VERB_AS_WORD = re.compile(rf"\b(?:{'|'.join(_WRITE_VERBS)}|truncate)\b")
_VERB = re.compile(r"(?<![\w.@])(?:" + "|".join(rf"{verb}\b{rest}" for verb, rest in _WRITE_VERBS.items()) + ")")
_TARGET = re.compile(
    rf"(?:insert|replace|merge){MODIFIERS}\s+into{MODIFIERS}\s+{NAME}(?=\s*[\w(])"
    rf"|update{MODIFIERS}\s+{NAME}{_ALIAS}\s+set\b"
    rf"|delete{MODIFIERS}\s+from{MODIFIERS}\s+{NAME}{_ALIAS}\s*(?:where\b|returning\b|[;)]|\Z)"
    rf"|refresh\s+materialized\s+view(?:\s+concurrently)?\s+{NAME}\s*(?:with\b|;|\Z)"
)
# `_LOCK` matches the UPDATE of a locking clause such as FOR UPDATE. It and `_NO_TARGET` allow exactly one space after
# the word before. After a line break, that word might be the end of a comment, and the UPDATE a real write.
_LOCK = re.compile(r"(?<=\bfor )update|(?<=\bkey )update")
_NO_TARGET = re.compile(
    _LOCK.pattern  # this also matches ON DUPLICATE KEY UPDATE, which writes only its INSERT's table
    + r"|update\s+set\b"  # this and the next line match a branch of an upsert or MERGE, which names no table
    r"|(?<=\bthen )(?:delete\s*(?:when\b|returning\b|;|\Z)|insert\s+(?:default\s+)?values\b)"
    r"|(?<=\bon commit )delete\s+rows\b"
    r"|\w+\s+(?:on|of)\b"  # the event in a trigger's definition, as in AFTER UPDATE ON
    r"|(?<=')\w+'|(?<=\")\w+\"|(?<=`)\w+`"
)  # a verb alone in quotes, in a text whose strings were not blanked out
_TRUNCATE = re.compile(r"(?<![\w.@])truncate\b(?!\s*\()")
_EXECUTE = re.compile(r"(?<![\w.@])execute\b")
_DEFINITION = re.compile(
    r"\b(?:create|alter|drop|rename)(?:\W{1,40}\w{1,64}){0,6}?\W{1,40}(?:tables?|view|trigger"
    r"|function|procedure|routine|rule|policy|schema|database|type|extension|owned)\b"
)
# ORDER BY and GROUP BY are removed from a text, so that they don't count as uses of tables named order or group.
_BY_CLAUSE = re.compile(r"\b(?:order|group) by\b")
_CALL = re.compile(r"\b(\w+)[\"`\]]?\s*(?:\(|/\*|--|#)")
_PROCEDURE = re.compile(rf"\bcall\b(?:\s*{NAME})?")


class Code(NamedTuple):
    """Holds what the text of a statement, view or routine shows."""

    words: frozenset[str]  # all words of the text, including those in strings and comments
    calls: frozenset[str]  # the words that may name a routine
    procedures: frozenset[str] = frozenset()  # the names after CALL
    targets: frozenset[str] = frozenset()  # the tables and views that directly follow a writing verb
    has_hidden_target: bool = False
    updates: bool = False  # the text may update rows, which may cascade through foreign keys
    deletes: bool = False
    executes: bool = False  # the text has an EXECUTE, and so runs statements that it builds as strings
    truncates: bool = False
    defines: bool = False  # the text may change the schema
    temporary: TemporaryDDL | None = None  # set if it has no other DDL or TRUNCATE than this
    lock: Lock = Lock.NONE  # the lock that the text asks for, beyond those of its writes
    blocks_readers: bool = False  # even plain queries may wait for that lock


def scan(text: str, database: str, *, is_query: bool, is_script: bool, strings_are_code: bool = False) -> Code:
    """Return the words, calls and writes of a text.

    With `is_query`, no writes are looked for. Only with `is_script` are DDL, EXECUTE and TRUNCATE looked for."""
    needs_lexer = not strings_are_code and (not is_query or may_have_comment(text))
    if needs_lexer:
        code = code_of(text, database)
    else:
        code = all_as_code(text)
    words = with_cut_forms(words_of(_BY_CLAUSE.sub("", text.casefold())))
    # A call inside a string counts, because a function such as crosstab runs the SQL in its argument. A call inside a
    # comment does not count.
    calls = with_cut_forms(call[1].casefold() for call in _CALL.finditer(text) if code[call.end(1) - 1] != " ")
    if is_query:
        return Code(words, calls, lock=lock_of(text, database))
    procedures = frozenset(name_at(text, call) for call in _PROCEDURE.finditer(code))
    code = _without_for(code)
    verbs = set()
    targets = set()
    is_hidden = False
    for verb in _VERB.finditer(code):
        verbs.add(verb[0])
        if target := _TARGET.match(code, verb.start()):
            targets.add(name_at(text, target))
        elif not _NO_TARGET.match(code, verb.start()):
            is_hidden = True
    is_hidden |= not targets and first_word(text, database) in WRITE_VERBS
    deletes = not verbs.isdisjoint(("delete", "replace"))
    temporary, rest = split_off(text, code) if is_script else (None, code)
    is_all_temporary = temporary and not (_DEFINITION.search(rest) or _TRUNCATE.search(rest))
    # MariaDB's CALL needs no parentheses, so in a text with a CALL, any word may name a routine.
    return Code(
        words,
        words if procedures else calls,
        procedures,
        frozenset(targets),
        is_hidden,
        updates=deletes or "update" in verbs,
        deletes=deletes,
        executes=is_script and bool(_EXECUTE.search(code)),
        truncates=is_script and bool(_TRUNCATE.search(code)),
        defines=is_script and bool(_DEFINITION.search(code) or (temporary and temporary.defines)),
        lock=lock_in(code),
        blocks_readers=blocks_readers(code),
        temporary=temporary if is_all_temporary else None,
    )


def may_write(sql: str, database: str) -> bool:
    """Return whether some part of a statement has a verb that writes rows."""
    if not _VERB_AS_WORD.search(all_as_code(sql)):  # most queries contain no such verb at all, and can skip the lexer
        return False
    code = _without_for(code_of(sql, database))
    return any(not _LOCK.match(code, verb.start()) for verb in _VERB.finditer(code)) or bool(_TRUNCATE.search(code))


def _without_for(code: str) -> str:
    """Blank out each FOR if the code has MariaDB's `SET STATEMENT x = 1 FOR UPDATE ...`.

    That UPDATE is a real write, and must not be taken for the locking clause FOR UPDATE."""
    has_options = "statement" in code and re.search(r"\bset\s+statement\b", code)
    if has_options:
        return re.sub(r"\bfor\b", "   ", code)
    return code
