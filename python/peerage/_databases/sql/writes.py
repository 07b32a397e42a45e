"""Finds the verbs of a statement or routine, and the tables that they write.

A write whose target is not plain to see counts for every table that the text names.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .lexer import all_as_code, code_of, first_word, may_have_comment
from .names import MODIFIERS, NAME, PART, name_at, with_cut_forms, words_of

_ALIAS = rf"(?:\s+(?:as\s+)?{PART})??"

# Each verb that writes rows, with what must follow it. That tells it from a function or column of the same name.
_WRITE_VERBS = {
    "insert": r"(?!\s*\()", "update": "", "delete": "", "replace": r"(?!\s*(?:[(),=]|from\b|as\b))",
    "merge": rf"(?=\s+(?:into|{NAME}{_ALIAS}\s+using)\b)", "refresh": r"(?=\s+materialized\b)",
    "load": r"(?=\s+(?:data|xml)\b)", "copy": rf"(?=\s+{NAME}\s*(?:\(|from\b))"}
WRITE_VERBS = frozenset(_WRITE_VERBS)

_VERB_AS_WORD = re.compile(rf"\b(?:{'|'.join(_WRITE_VERBS)}|truncate)\b")
_VERB = re.compile(r"(?<![\w.@])(?:" + "|".join(rf"{verb}\b{rest}" for verb, rest in _WRITE_VERBS.items()) + ")")
_TARGET = re.compile(
    rf"(?:insert|replace|merge){MODIFIERS}\s+into{MODIFIERS}\s+{NAME}(?=\s*[\w(])"
    rf"|update{MODIFIERS}\s+{NAME}{_ALIAS}\s+set\b"
    rf"|delete{MODIFIERS}\s+from{MODIFIERS}\s+{NAME}{_ALIAS}\s*(?:where\b|returning\b|[;)]|\Z)"
    rf"|refresh\s+materialized\s+view(?:\s+concurrently)?\s+{NAME}\s*(?:with\b|;|\Z)")
# Where comments count as code, a word before a line break may be the end of a comment. So these two patterns look back
# only over one space.
_LOCK = re.compile(r"(?<=\bfor )update|(?<=\bkey )update")
_NO_TARGET = re.compile(
    _LOCK.pattern +     # it also matches MySQL's upsert, whose target is that of its INSERT
    r"|update\s+set\b"      # a branch of an upsert or MERGE, as in the next line
    r"|(?<=\bthen )(?:delete\s*(?:when\b|returning\b|;|\Z)|insert\s+(?:default\s+)?values\b)"
    r"|\w+\s+(?:on|of)\b"       # the event of a trigger
    r"|(?<=')\w+'|(?<=\")\w+\"|(?<=`)\w+`")     # a quoted word, where strings count as code
_TRUNCATE = re.compile(r"(?<![\w.@])truncate\b(?!\s*\()")
_EXECUTE = re.compile(r"(?<![\w.@])execute\b")
_DEFINITION = re.compile(r"\b(?:create|alter|drop|rename)(?:\W{1,40}\w{1,64}){0,6}?\W{1,40}(?:tables?|view|trigger"
                         r"|function|procedure|routine|rule|policy|schema|database|type|extension|owned)\b")
_BY_CLAUSE = re.compile(r"\b(?:order|group) by\b")      # many applications have tables named order and group
_CALL = re.compile(r"\b(\w+)[\"`\]]?\s*(?:\(|/\*|--|#)")
_PROCEDURE = re.compile(rf"\bcall\b(?:\s*{NAME})?")


class Code(NamedTuple):
    """Holds what the text of a statement, view or routine shows."""

    words: frozenset[str]       # those of strings and comments too
    calls: frozenset[str]       # the words that may name a routine
    procedures: frozenset[str] = frozenset()    # the names after CALL
    targets: frozenset[str] = frozenset()       # the names that it plainly writes
    has_hidden_target: bool = False
    updates: bool = False       # it may update rows, which a foreign key may pass on
    deletes: bool = False
    executes: bool = False      # it runs statements that it has built
    truncates: bool = False
    defines: bool = False       # it may change the schema


def scan(text: str, database: str, *, is_query: bool, is_script: bool, strings_are_code: bool = False) -> Code:
    """Return what a text shows. A query has no verbs, and only a script or a routine's body can have DDL."""
    needs_lexer = not strings_are_code and (not is_query or may_have_comment(text))
    code = code_of(text, database) if needs_lexer else all_as_code(text)
    words = with_cut_forms(words_of(_BY_CLAUSE.sub("", text.casefold())))
    # A call in a string counts, because a function such as crosstab runs its argument. One in a comment does not.
    calls = with_cut_forms(call[1].casefold() for call in _CALL.finditer(text) if code[call.end(1) - 1] != " ")
    if is_query:
        return Code(words, calls)
    procedures = frozenset(name_at(text, call) for call in _PROCEDURE.finditer(code))
    code = _without_for(code)
    verbs, targets, is_hidden = set(), set(), False
    for verb in _VERB.finditer(code):
        verbs.add(verb[0])
        if target := _TARGET.match(code, verb.start()):
            targets.add(name_at(text, target))
        elif not _NO_TARGET.match(code, verb.start()):
            is_hidden = True
    is_hidden |= not targets and first_word(text, database) in WRITE_VERBS
    deletes = not verbs.isdisjoint(("delete", "replace"))
    return Code(words, words if procedures else calls,      # MariaDB's CALL needs no parentheses
                procedures, frozenset(targets), is_hidden, updates=deletes or "update" in verbs, deletes=deletes,
                executes=is_script and bool(_EXECUTE.search(code)),
                truncates=is_script and bool(_TRUNCATE.search(code)),
                defines=is_script and bool(_DEFINITION.search(code)))


def may_write(sql: str, database: str) -> bool:
    """Return whether some part of a statement has a verb that writes rows."""
    if not _VERB_AS_WORD.search(all_as_code(sql)):      # most queries need no lexer
        return False
    code = _without_for(code_of(sql, database))
    return any(not _LOCK.match(code, verb.start()) for verb in _VERB.finditer(code)) or bool(_TRUNCATE.search(code))


def _without_for(code: str) -> str:
    """Blank each FOR if the code has MariaDB's `SET STATEMENT x = 1 FOR UPDATE ...`, whose FOR UPDATE is no lock."""
    has_options = "statement" in code and re.search(r"\bset\s+statement\b", code)
    return re.sub(r"\bfor\b", "   ", code) if has_options else code
