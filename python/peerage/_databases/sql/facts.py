"""Reads the text of a statement once, into a record that transactions, tables, locks and slices share.

An adapter calls `facts_of`, and passes the record on. What also depends on a catalog is kept in catalog/refresh.py.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Generic, TypeVar

from . import clock, lexer, locks, restrictions, switches, system_catalog, transaction_effects
from .outline import outline_of
from .statement_kinds import kind_of
from .two_phase import step_of
from .write_clauses import clauses_of

CACHE_BYTES_MAX = 16 << 20
RECORD_BYTES_MAX = CACHE_BYTES_MAX // 16  # a larger record serves only one execution of its statement
COMMENT_BYTES_MAX = 500  # `commented` keeps no text that exceeds its statement by more

_FACTS_BYTES = 3000  # the size of a record's facts, apart from the text in them
_TEXT_COPIES = 4  # `commented` may hold the text twice more, and other facts hold pieces of it

K = TypeVar("K")
T = TypeVar("T")


class _Fact(Generic[T]):
    """Computes an attribute from the text at its first use. `cached_property` would take a lock before Python 3.12."""

    def __init__(self, read: Callable[[str], T]) -> None:
        self._read = read

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, sql: SqlFacts, owner: type) -> T:
        found = self._read(sql.text)
        setattr(sql, self._name, found)
        return found


class _Answers(dict[K, T]):
    """Holds a fact that depends on a key, such as the dialect, and computes it at the first use of each key."""

    __slots__ = "_read", "_text"

    def __init__(self, read: Callable[[str, K], T], text: str) -> None:
        self._read = read
        self._text = text

    def __missing__(self, key: K) -> T:
        return self.setdefault(key, self._read(self._text, key))


def _by_key(read: Callable[[str, K], T]) -> _Fact[dict[K, T]]:
    return _Fact(functools.partial(_Answers, read))


def _blocks_readers(text: str, dialect: str) -> bool:
    return locks.blocks_readers(lexer.code_of(text, dialect))


def _leaves_tables_locked(text: str, were_locked: bool) -> bool:
    return locks.leaves_tables_locked(text, were_locked=were_locked)


class SqlFacts:
    """Holds what the text of a statement shows without a catalog. The function behind each fact describes it."""

    # These hold in all dialects.
    first_word = _Fact(lexer.first_word)
    kind = _Fact(kind_of)
    effect = _Fact(transaction_effects.effect_of)
    begins = _Fact(transaction_effects.begins)
    ends = _Fact(transaction_effects.ends)
    ends_by_commit = _Fact(functools.partial(transaction_effects.ends, by_commit=True))
    may_commit = _Fact(transaction_effects.may_commit)
    may_commit_implicitly = _Fact(transaction_effects.may_commit_implicitly)
    is_plain_write = _Fact(transaction_effects.is_plain_write)
    two_phase_step = _Fact(step_of)
    lock = _Fact(locks.lock_of)
    level_set = _Fact(locks.level_set_by)
    is_switch = _Fact(switches.is_switch)
    changes_catalog = _Fact(system_catalog.changes_catalog)
    shows_catalog = _Fact(system_catalog.shows_catalog)
    reads_clock = _Fact(clock.reads_clock)
    loads_session = _Fact(clock.loads_session)

    # The key of these is a dialect, as in `sql.kind_in["mysql"]`.
    kind_in = _by_key(kind_of)
    effect_in = _by_key(transaction_effects.effect_of)
    lock_in = _by_key(locks.lock_of)
    blocks_readers_in = _by_key(_blocks_readers)
    must_follow_closely_in = _by_key(transaction_effects.must_follow_closely)
    forbids_probe_in = _by_key(transaction_effects.forbids_probe)

    # This is for MySQL. Its key says whether tables were locked before the statement.
    leaves_tables_locked = _by_key(_leaves_tables_locked)

    # These are for following rows in PostgreSQL.
    doubt = _Fact(restrictions.doubt_about)
    doubt_without_raw_sql = _Fact(functools.partial(restrictions.doubt_about, may_be_raw=False))
    is_simple_write = _Fact(restrictions.is_simple_write)
    clauses = _Fact(clauses_of)
    outline = _Fact(outline_of)
    mentions = _by_key(restrictions.count_mentions)  # the key is a table
    commented = "", ""  # the last two texts that `only_adds_comments` has accepted

    def __init__(self, text: str) -> None:
        self.text = text

    def only_adds_comments(self, sent: str, compiled: str) -> bool:
        """Return whether this statement is sent as it was compiled, with at most comments around it."""
        if not restrictions.only_adds_comments(sent, compiled):
            return False
        if sent.__sizeof__() <= self.text.__sizeof__() + COMMENT_BYTES_MAX:
            self.commented = sent, compiled
        return True


NO_STATEMENT = SqlFacts("")
# These stand for calls whose SQL is not read. The first may write any table, and the second also the schema.
OPAQUE_WRITE = SqlFacts("EXECUTE")
OPAQUE_SCRIPT = SqlFacts("EXECUTE; COMMIT")

_records: dict[str, SqlFacts] = {}
_bytes = 0


def facts_of(text: str) -> SqlFacts:
    """Return the record of a statement, from a cache that is emptied when it is full."""
    global _bytes
    if type(text) is not str:
        text = str.__str__(text)  # a subclass may compare in its own way, or refer to large objects
    if (sql := _records.get(text)) is not None:
        return sql
    sql = SqlFacts(text)
    size = _FACTS_BYTES + _TEXT_COPIES * text.__sizeof__()
    if size <= RECORD_BYTES_MAX:
        if _bytes + size > CACHE_BYTES_MAX:
            forget_all()
        _bytes += size
        _records[text] = sql
    return sql


def forget_all() -> None:
    global _bytes
    _records.clear()
    _bytes = 0
