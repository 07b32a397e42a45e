"""Says which tables a statement reads and writes, by the catalog of its database.

A statement reads each table that it names as a word, directly or through views, policies and routines. A write also
covers what cascades, triggers and routines write. Schemas and databases are not told apart, so a name stands for all
tables that have it.

A write to a partitioned table or to a partition invalidates only the table that it names. In return, a read depends on
all tables that share rows with the one that it names: its partitions and its parents.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from ..sql.clock import reads_clock
from ..sql.lexer import first_word
from ..sql.locks import Lock
from ..sql.names import NAME_BYTES_MAX, words_of
from ..sql.statement_kinds import Kind
from ..sql.system_catalog import names_catalog
from ..sql.temporary import TemporaryDDL
from ..sql.writes import Code, scan
from .facts import KINDS, TEMPORARY, Fact

ALL = "*"  # stands for every table
# This name stands for the tables that MySQL and MariaDB don't list for a user. Every write on those systems invalidates
# it, because the written table may be hidden from another user.
HIDDEN = "(hidden)"
CATALOG = "(catalog)"  # stands for the comments and indexes in the system catalog

LINKS = "partition", "reference", "on_update", "on_delete"  # the kinds of fact whose text is the name of another table
# Two of the LINKS are also indexed in reverse, as these kinds.
INVERSES = {"partition": "parent", "reference": "referent"}

# A definition that is hidden, or not in SQL, is treated as code that may run any statement.
_UNREADABLE = Code(frozenset(), frozenset(), executes=True)


class Touched(NamedTuple):
    """Holds the tables that one statement reads and writes. ALL among its `reads` means that they are unknown."""

    reads: frozenset[str] = frozenset()
    writes: frozenset[str] = frozenset()
    redefines: bool = False  # the statement may change the schema
    has_calls: bool = False  # the statement may call a stored routine
    # If the statement counts as writing all tables, this says why, for the log. It never quotes a value of the
    # statement, and is empty for a migration, which is not logged.
    cause: str = ""
    # The tables that the statement reaches through a view, policy, routine or cascade.
    indirect: frozenset[str] = frozenset()
    hides_clock: bool = False  # the statement reaches a view, policy or routine that uses the present time
    lock: Lock = Lock.NONE  # this also counts the writes to skipped tables
    skips: bool = False  # `reads` lacks a table, because the watching skips it
    temporary: frozenset[Fact] = frozenset()  # describes the temporary tables and views that it makes
    reads_catalog: bool = False
    blocks_readers: bool = False  # even plain queries may wait for its lock


NOTHING = Touched()
ANYTHING = Touched(frozenset({ALL}), frozenset({ALL}), lock=Lock.IMPLICIT)
REDEFINITION = ANYTHING._replace(redefines=True)


class _Names:
    """Finds known names among the words of a text. A name such as "Order Lines" counts if all its words are there."""

    def __init__(self, names: Iterable[str]) -> None:
        self.all = frozenset(names)
        self._by_word: dict[str, list[tuple[str, list[str]]]] = collections.defaultdict(list)
        for name in self.all:
            if (words := words_of(name)) != [name]:
                # PostgreSQL may have truncated the last word of a long name, so that word is not required.
                if len(name.encode()) > NAME_BYTES_MAX - 4:
                    words = words[:-1]
                self._by_word[max(words, key=len, default="")].append((name, words))

    def among(self, words: frozenset[str], calls: frozenset[str] | None = None) -> set[str]:
        """Return the names that occur in `words`. If `calls` is given, a name of one word must occur in `calls`."""
        found = set(self.all & (words if calls is None else calls))
        if self._by_word:
            for word in self._by_word.keys() & (words | {""}):
                found.update(name for name, parts in self._by_word[word] if words.issuperset(parts))
        return found


class Catalog:
    """Holds the facts of one database. It scans the text of a view or routine only when a statement reaches it."""

    def __init__(self, facts: Iterable[Fact]) -> None:
        self.all_facts = frozenset(facts)
        self._texts: dict[str, dict[str, list[str | None]]] = {kind: {} for kind in (*KINDS, *INVERSES.values())}
        for kind, name, text in self.all_facts:
            # Only names of tables are folded. SQL keeps its case, because the tags of dollar quotes are case-sensitive.
            folded: str | None
            if text and kind in LINKS:
                folded = text.casefold()
            else:
                folded = text
            self._texts[kind].setdefault(name.casefold(), []).append(folded)
            if text and (inverse := INVERSES.get(kind)):
                self._texts[inverse].setdefault(text.casefold(), []).append(name.casefold())
        self.tables = frozenset(self._texts["table"])
        self.relations = _Names(self.tables | self._texts["view"].keys())
        self.routines = _Names(self._texts["routine"].keys() | self._texts["reader"].keys())
        self._codes: dict[tuple[str, str, bool], list[Code]] = {}
        self._clocks: dict[tuple[str, str], bool] = {}
        self.dialect = next(iter(self._texts["dialect"]), "")
        self.query_safe = self._texts["query_safe"]
        self.may_lack_triggers = bool(self._texts["hidden_triggers"])
        self.may_lack_tables = self.dialect == "mysql"
        self.schemas = self._texts["schema"]
        self.temporary = self.relations_in([TEMPORARY]) - self.relations_in(self.schemas.keys() - {TEMPORARY})
        # A change of these facts shows a migration. Temporary tables come and go without one.
        self.facts = frozenset(
            fact for fact in self.all_facts if fact[0] != "schema" and fact[1].casefold() not in self.temporary
        )

    def relations_in(self, schemas: Iterable[str]) -> set[str]:
        """Return the names of the tables and views in these schemas."""
        texts = {text for schema in schemas for text in self.linked("schema", schema)}
        return {name for text in texts for name in text.split("\0")}

    def confirms(self, ddl: TemporaryDDL) -> bool:
        """Return whether this DDL names no table or view that other connections can see."""
        return ddl.changed <= self.temporary | ddl.made and self.relations.all.isdisjoint(ddl.names - self.temporary)

    def knows(self, name: str) -> bool:
        return name in self.relations.all or name in self.routines.all

    def touched_by(self, sql: str, kind: Kind, skipped_views: frozenset[str] = frozenset()) -> Touched:
        """Return the tables of a statement whose kind is QUERY, ROWS or SCRIPT."""
        walk = _Walk(self, skipped_views, strings_are_code=False)
        touched = walk.follow(sql, kind)
        # Some code that the statement reaches runs SQL from a string. That may be any string, so walk again, and read
        # all strings as SQL.
        if walk.runs_text:
            again = _Walk(self, skipped_views, strings_are_code=True).follow(sql, kind)
            touched = again._replace(cause="" if again.redefines else touched.cause or again.cause)
        return touched

    def codes(self, kind: str, name: str, strings_are_code: bool) -> list[Code]:
        """Return the scanned texts of all objects of this kind and name."""
        if (texts := self._texts[kind].get(name)) is None:
            return []
        if (key := (kind, name, strings_are_code)) not in self._codes:
            is_query = kind in ("view", "policy")
            self._codes[key] = [
                _UNREADABLE
                if text is None
                else scan(
                    text, self.dialect, is_query=is_query, is_script=not is_query, strings_are_code=strings_are_code
                )
                for text in texts
            ]
        return self._codes[key]

    def uses_clock(self, kind: str, name: str) -> bool:
        """Return whether an object of this kind and name asks the database for the present time."""
        if (kind, name) not in self._clocks:
            self._clocks[kind, name] = any(map(reads_clock, filter(None, self._texts[kind].get(name, ()))))
        return self._clocks[kind, name]

    def may_run_text(self, code: Code) -> bool:
        """Return whether the code calls a routine whose body is unknown, and which may run SQL that it is given."""
        return not (self._texts["runs_text"].keys().isdisjoint(code.calls) and code.procedures <= self.routines.all)

    def linked(self, kind: str, name: str) -> Iterator[str]:
        return filter(None, self._texts[kind].get(name, ()))

    def with_overlapping(self, tables: Iterable[str]) -> set[str]:
        """Return these tables, their partitions, and the parents of all of those."""
        return _closure(_closure(tables, self._texts["partition"]), self._texts["parent"])


def _closure(names: Iterable[str], links: Mapping[str, list[str | None]]) -> set[str]:
    found = set(names)
    waiting = list(found & links.keys())
    while waiting:
        new = set(filter(None, links.get(waiting.pop(), ()))) - found
        found |= new
        waiting += new
    return found


def _facts_of(ddl: TemporaryDDL) -> Iterator[Fact]:
    """Describe what this DDL makes. A view counts as a table too, so that its next definition ends its results."""
    for name in ddl.made:
        yield from (("table", name, ""), ("schema", TEMPORARY, name))
    yield from (("view", name, ddl.text) for name in ddl.views)


class _Write(NamedTuple):
    name: str
    updates: bool
    deletes: bool
    is_partition: bool = False  # the write reaches this partition through its parent, so only the parent is invalidated


class _Step(NamedTuple):
    """Holds the statement, or the definition of a view, policy, trigger or routine that `_Walk` has reached from it."""

    code: Code
    kind: str  # the kind of the object, such as "view", or else "statement"
    name: str = ""
    is_query_safe: bool = False  # true if neither this code nor the routines that it calls can write
    table: str = ""  # if a trigger has called this routine, the table of that trigger

    @property
    def can_write(self) -> bool:
        return self.kind in ("statement", "routine", "trigger") and not self.is_query_safe

    def cause(self) -> str:
        """Say why this text may write any table."""
        subjects = {"statement": "a statement", "trigger": f"a trigger of {self.name}"}
        subject = subjects.get(self.kind, f"the {self.kind} {self.name}")
        if self.table:
            subject = f"a trigger of {self.table} calls {subject}, which"
        if self.code is _UNREADABLE:
            return (
                f"{subject} has a definition that is hidden from this user, or is not in SQL. "
                "If it is hidden, let this user see it"
            )
        if self.code.executes:
            return f"{subject} builds statements of its own"
        if self.code.truncates:
            return f"{subject} has a TRUNCATE"
        return f"{subject} changes the schema"


class _Walk:
    """Finds all that one statement reaches through views, policies, triggers, routines and foreign keys.

    It visits each object once, and each table once for each kind of write."""

    def __init__(self, catalog: Catalog, skipped_views: frozenset[str], *, strings_are_code: bool) -> None:
        self._catalog = catalog
        self._strings_are_code = strings_are_code
        self._read = set(skipped_views)  # the walk does not enter what it has read already
        self._indirect: set[str] = set()
        self._checked: set[str] = set()  # the tables that the database reads to check foreign keys
        self._written: set[_Write] = set()
        self._visited: set[tuple[str, str, bool]] = set()
        self._steps: list[_Step] = []  # the definitions that the walk has yet to follow
        self._writes: list[_Write] = []
        self._is_query = False
        self._reads_all = False
        self._reads_hidden = False
        self._reads_catalog = False
        self._causes: set[str] = set()  # the reasons why the statement counts as writing all tables
        self._lock = Lock.NONE
        self._blocks_readers = False
        self._temporary: list[TemporaryDDL] = []
        self.runs_text = False

    def follow(self, sql: str, kind: Kind) -> Touched:
        catalog = self._catalog
        code = scan(
            sql,
            catalog.dialect,
            is_query=kind is Kind.QUERY,
            is_script=kind is Kind.SCRIPT,
            strings_are_code=self._strings_are_code,
        )
        self._is_query = not (
            code.targets or code.has_hidden_target or code.procedures or first_word(sql, catalog.dialect) == "do"
        )
        self._steps.append(_Step(code, "statement"))
        # This first loop follows the statement and the routines that it calls, where DDL counts as a change of the
        # schema. The second loop also follows triggers, where it does not, because a trigger's DDL usually just adds a
        # partition.
        redefines = False
        while self._steps:
            step = self._next_step()
            redefines |= step.code.defines and step.can_write
            self._follow_step(step)
        while self._steps or self._writes:
            if self._steps:
                self._follow_step(self._next_step())
            else:
                self._follow_write(self._writes.pop())
        reads = catalog.tables
        if not self._reads_all:
            reads &= catalog.with_overlapping(self._read | self._checked)
        elif self._reads_hidden and catalog.may_lack_tables:
            reads |= {HIDDEN}
        writes = {
            write.name
            for write in self._written
            if not write.is_partition and (write.name in catalog.tables or not catalog.knows(write.name))
        }
        writes.update(*(ddl.names for ddl in self._temporary))
        has_calls = any(kind in ("routine", "reader") for kind, _, _ in self._visited)
        return Touched(
            reads,
            frozenset({ALL} if self._causes else writes),
            redefines,
            has_calls,
            "" if redefines else min(self._causes, default=""),
            catalog.tables if self._reads_all else frozenset(self._indirect),
            not self._written and any(catalog.uses_clock(kind, name) for kind, name, _ in self._visited),
            max(self._lock, Lock.IMPLICIT) if self._causes else self._lock,
            temporary=frozenset(fact for ddl in self._temporary for fact in _facts_of(ddl)),
            reads_catalog=self._reads_catalog,
            blocks_readers=self._blocks_readers,
        )

    def _next_step(self) -> _Step:
        """Take a step off the list. If its DDL concerns only temporary tables, it counts as a write to those."""
        catalog = self._catalog
        step = self._steps.pop()
        code = step.code
        ddl = step.code.temporary
        if ddl is None or not (step.can_write and catalog.dialect and catalog.confirms(ddl)):
            return step
        if ddl.has_default and catalog.routines.among(code.words, code.calls):  # each INSERT may call that routine
            return step
        self._temporary.append(ddl)
        return step._replace(code=code._replace(defines=False, truncates=False))

    def _visit(self, kind: str, name: str, is_query_safe: bool = False, table: str = "") -> None:
        codes = self._catalog.codes(kind, name, self._strings_are_code)
        if codes and (kind, name, is_query_safe) not in self._visited:
            self._visited.add((kind, name, is_query_safe))
            self._steps += [_Step(code, kind, name, is_query_safe, table) for code in codes]

    def _note_read(self, name: str) -> None:
        if name not in self._read:
            self._read.add(name)
            self._visit("view", name)
            self._visit("policy", name)

    def _follow_step(self, step: _Step) -> None:
        catalog = self._catalog
        code = step.code
        self._reads_catalog |= names_catalog(code.words)
        named = catalog.relations.among(code.words)
        if step.kind != "statement":
            self._indirect |= named
        for name in named:
            self._note_read(name)
        for name in catalog.routines.among(code.words, code.calls):
            is_query_safe = step.is_query_safe or (self._is_query and name in catalog.query_safe)
            for kind in "routine", "reader":
                self._visit(kind, name, is_query_safe, step.name if step.kind == "trigger" else step.table)
        self._reads_all |= code.executes or code.truncates
        self._lock = max(self._lock, code.lock)
        self._blocks_readers |= code.blocks_readers
        self._reads_hidden |= code is _UNREADABLE
        if step.can_write:
            self.runs_text |= code.executes or catalog.may_run_text(code)
            if code.executes or code.truncates or code.defines:
                self._causes.add(step.cause())
            is_plain = not code.has_hidden_target and code.targets <= named
            targets = code.targets if is_plain else code.targets | named
            self._writes += [_Write(name, code.updates, code.deletes) for name in targets]

    def _follow_write(self, write: _Write) -> None:
        if write in self._written:
            return
        self._written.add(write)
        self._lock = max(self._lock, Lock.IMPLICIT if write.updates else Lock.INSERT)
        catalog = self._catalog
        name = write.name
        self._note_read(name)
        self._visit("trigger", name)
        self._checked.update(catalog.linked("referent", name))
        self._checked.update(catalog.linked("reference", name) if write.updates else ())
        for code in catalog.codes("view", name, self._strings_are_code):
            if code is _UNREADABLE:
                self._causes.add(_Step(code, "view", name).cause())
            self._writes += [_Write(base, write.updates, write.deletes) for base in catalog.relations.among(code.words)]
        # An update may move a row to another partition, so it also counts as a delete from each partition.
        for part in catalog.linked("partition", name):
            self._writes.append(_Write(part, write.updates, write.updates, is_partition=True))
        self._writes += [_Write(child, True, False) for child in catalog.linked("on_update", name) if write.updates]
        self._writes += [_Write(child, True, True) for child in catalog.linked("on_delete", name) if write.deletes]
        self._indirect.update(
            catalog.linked("on_update", name) if write.updates else (),
            catalog.linked("on_delete", name) if write.deletes else (),
        )
