"""Says which tables a statement reads and writes, by the catalog of its database.

A statement reads each table that it names as a word, directly or through views, policies and routines. A write also
covers what cascades, triggers and routines write. Schemas and databases are not told apart, so a name stands for all
tables that have it.

A write to a partitioned table or to a partition names only that table. A read names all tables whose rows overlap
with its own.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from ..sql import NAME_BYTES_MAX, Code, Kind, scan, words_of
from .fact_kinds import KINDS, Fact

ALL = "*"       # stands for every table

INVERSES = {"partition": "parent", "reference": "referent"}     # the same links, from their other end

_OPAQUE = Code(frozenset(), frozenset(), is_dynamic=True)


class Touched(NamedTuple):
    """Holds the tables of one statement. If it `reads` ALL, nobody knows which."""

    reads: frozenset[str] = frozenset()
    writes: frozenset[str] = frozenset()
    redefines: bool = False     # the catalog may change
    has_calls: bool = False     # it may call a routine


NOTHING = Touched()
ANYTHING = Touched(frozenset({ALL}), frozenset({ALL}))
REDEFINITION = ANYTHING._replace(redefines=True)


class _Names:
    """Finds names among words. A name of several words, such as "Order Lines", counts if all of them are there."""

    def __init__(self, names: Iterable[str]) -> None:
        self.all = frozenset(names)
        self._by_word: dict[str, list[tuple[str, list[str]]]] = collections.defaultdict(list)
        for name in self.all:
            if (words := words_of(name)) != [name]:
                words = words[:-1] if len(name.encode()) > NAME_BYTES_MAX - 4 else words      # the last may be cut
                self._by_word[max(words, key=len, default="")].append((name, words))

    def among(self, words: frozenset[str], calls: frozenset[str] | None = None) -> set[str]:
        """Return the names that these words contain. With `calls`, a name of one word must be one of those."""
        found = set(self.all & (words if calls is None else calls))
        for word in self._by_word.keys() & (words | {""}) if self._by_word else ():
            found.update(name for name, parts in self._by_word[word] if words.issuperset(parts))
        return found


class Catalog:
    """Holds the facts of one database. It scans the text of a view or routine only when a statement reaches it."""

    def __init__(self, facts: Iterable[Fact]) -> None:
        self.facts = frozenset(facts)
        self._texts: dict[str, dict[str, list[str | None]]] = {kind: {} for kind in (*KINDS, *INVERSES.values())}
        for kind, name, text in self.facts:
            self._texts[kind].setdefault(name.casefold(), []).append(text and text.casefold())
            if text and (inverse := INVERSES.get(kind)):
                self._texts[inverse].setdefault(text.casefold(), []).append(name.casefold())
        self.tables, self.is_replica = frozenset(self._texts["table"]), bool(self._texts["replica"])
        self._relations = _Names(self.tables | self._texts["view"].keys())
        self._routines = _Names(self._texts["routine"].keys() | self._texts["reader"].keys())
        self._codes: dict[tuple[str, str], list[Code]] = {}

    def knows(self, name: str) -> bool:
        return name in self._relations.all or name in self._routines.all

    def touched_by(self, sql: str, kind: Kind) -> Touched:
        """Return the tables of a QUERY, ROWS or SCRIPT."""
        return _Walk(self).follow(scan(sql, kind))

    def codes(self, kind: str, name: str) -> list[Code]:
        """Return the scanned texts of all objects of this kind and name."""
        if (texts := self._texts[kind].get(name)) is None:
            return []
        if (kind, name) not in self._codes:
            as_kind = Kind.QUERY if kind in ("view", "policy") else Kind.SCRIPT
            self._codes[kind, name] = [_OPAQUE if text is None else scan(text, as_kind) for text in texts]
        return self._codes[kind, name]

    def relations_in(self, code: Code) -> set[str]:
        return self._relations.among(code.words)

    def routines_in(self, code: Code) -> set[str]:
        return self._routines.among(code.words, code.calls)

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


class _Write(NamedTuple):
    name: str
    updates: bool
    deletes: bool
    is_partition: bool = False      # it is written through its parent, whose name covers it


class _Walk:
    """Follows one statement through the catalog. It visits each object once, or once for each kind of write."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._read: set[str] = set()
        self._checked: set[str] = set()     # the tables that foreign keys read
        self._written: set[_Write] = set()
        self._visited: set[tuple[str, str]] = set()
        self._codes: list[tuple[Code, bool]] = []       # those that are yet to be followed, and whether each can write
        self._writes: list[_Write] = []
        self._reads_all = self._writes_all = False

    def follow(self, statement: Code) -> Touched:
        self._codes.append((statement, True))
        redefines = False
        while self._codes:      # the statement and its routines come first: DDL in a trigger only makes partitions
            redefines |= self._codes[-1][0].defines and self._codes[-1][1]
            self._follow_code(*self._codes.pop())
        while self._codes or self._writes:
            if self._codes:
                self._follow_code(*self._codes.pop())
            else:
                self._follow_write(self._writes.pop())
        catalog, has_calls = self._catalog, any(kind in ("routine", "reader") for kind, _ in self._visited)
        reached = catalog.tables if self._reads_all else catalog.with_overlapping(self._read | self._checked)
        writes = {write.name for write in self._written
                  if not write.is_partition and (write.name in catalog.tables or not catalog.knows(write.name))}
        return Touched(catalog.tables & reached, frozenset({ALL} if self._writes_all else writes), redefines, has_calls)

    def _visit(self, kind: str, name: str) -> None:
        if (codes := self._catalog.codes(kind, name)) and (kind, name) not in self._visited:
            self._visited.add((kind, name))
            self._codes += [(code, kind in ("routine", "trigger")) for code in codes]

    def _note_read(self, name: str) -> None:
        if name not in self._read:
            self._read.add(name)
            self._visit("view", name)
            self._visit("policy", name)

    def _follow_code(self, code: Code, can_write: bool) -> None:
        named = self._catalog.relations_in(code)
        for name in named:
            self._note_read(name)
        for name in self._catalog.routines_in(code):
            self._visit("routine", name)
            self._visit("reader", name)
        self._reads_all |= code.is_dynamic
        if can_write:
            self._writes_all |= code.is_dynamic or code.defines
            is_plain = not code.has_hidden_target and code.targets <= named
            targets = code.targets if is_plain else code.targets | named
            self._writes += [_Write(name, code.updates, code.deletes) for name in targets]

    def _follow_write(self, write: _Write) -> None:
        if write in self._written:
            return
        self._written.add(write)
        catalog, name = self._catalog, write.name
        self._note_read(name)
        self._visit("trigger", name)
        self._checked.update(catalog.linked("referent", name))
        self._checked.update(catalog.linked("reference", name) if write.updates else ())
        for code in catalog.codes("view", name):
            self._writes_all |= code.is_dynamic
            self._writes += [_Write(base, write.updates, write.deletes) for base in catalog.relations_in(code)]
        for part in catalog.linked("partition", name):      # an update may move a row, which deletes it there
            self._writes.append(_Write(part, write.updates, write.updates, is_partition=True))
        self._writes += [_Write(child, True, False) for child in catalog.linked("on_update", name) if write.updates]
        self._writes += [_Write(child, True, True) for child in catalog.linked("on_delete", name) if write.deletes]
