"""Finds the tables that only add columns to a query's rows, and cuts them by the returned rows: rule 12 of __init__.py.

A table is *attached* if no write to it can change which rows of the other tables are returned. The query must name it
only in plain outputs and in further attached joins, and reach it in one of these ways:

    way                                                     because
    a join along a validated foreign key                    each row whose key is not NULL has exactly one partner
    a left join to a unique key                             each row stays exactly one row
    a left join without LIMIT, OFFSET, groups or windows    each row is returned, however many partners it has
    a subquery that is an output                            each row gets exactly one value

An inner join drops the rows whose key is NULL. If there can be any, the table that has the key is not attached.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ..sql.outline import Field, Outline, PlainJoin
from .cuts import Cut, Joined, through
from .foreign_keys import ForeignKey
from .keys import VALUES_MAX, Table
from .occurrences import Occurrence, plain_name
from .returned_rows import ReturnedRows
from .searches import Search
from .ties import Column, Reference, Select


class Attachment(NamedTuple):
    """Says that an occurrence matters only in the rows whose key equals `source` in a returned row."""

    key: Column
    source: Field
    equals: tuple[Field, ...] = ()  # other columns that have the value of `source` in each returned row


class Outermost:
    """Matches the text of a statement's outermost SELECT with its query tree."""

    def __init__(
        self, outline: Outline, select: Select, occurrences: Mapping[int, Occurrence], tables: Mapping[int, Table]
    ) -> None:
        """`tables` has the occurrences without an obstacle."""
        self.outline = outline
        self._select = select
        self._occurrences = occurrences
        self._tables = tables
        self._spellings = {plain_name(alias): alias for alias in select.sources}
        self._numbers: dict[str, int] = {}
        for alias, spelling in self._spellings.items():
            number = select.sources[spelling]
            if isinstance(number, int) and number in tables and tables[number].name == outline.tables.get(alias):
                self._numbers[alias] = number
        self._aliases = {number: alias for alias, number in self._numbers.items()}

    def searched(self, searches: Mapping[int, Search], returned: ReturnedRows) -> dict[int, Cut]:
        """Return the cuts of the searches whose rows have all been returned."""
        cuts = {}
        for number, search in searches.items():
            column = search.cut.column
            values = returned.values_of(Field(self._aliases.get(number, ""), column), self._tables[number].keys[column])
            if values and (cut := search.cut_to(values, len(values))):
                cuts[number] = cut
        return cuts

    def narrow(self, cuts: dict[int, Cut], returned: ReturnedRows) -> None:
        """Cut the attached occurrences that would need a lookup, or count whole, by the returned rows."""
        narrowed = {}
        for each in [*self._of_joins(), *self._of_subqueries(cuts)]:
            number = each.key.occurrence
            if number not in cuts:
                # So many names would cost much memory, beside a table that counts whole anyway.
                if (cut := self._by_returned_key(each, returned)) and cut.count <= VALUES_MAX:
                    narrowed[number] = cut
            elif isinstance(cuts[number].values, Joined):
                if cut := self._by_returned_key(each, returned) or self._by_returned_source(each, returned):
                    narrowed[number] = cut
        # Whatever is tied to an attached occurrence only adds columns too. `cuts` has each source before its targets.
        for number, cut in cuts.items():
            if isinstance(cut.values, Joined) and cut.origin and (source := narrowed.get(cut.origin.occurrence)):
                narrowed.setdefault(number, through(source, cut.origin, cut.table, cut.spelling, cut.column))
        cuts.update(narrowed)

    def _of_joins(self) -> Iterator[Attachment]:
        outline = self.outline
        deciding = set(outline.deciding)
        optional = {alias for join in outline.joins if not join.is_inner for alias in join.aliases}
        for join in reversed(outline.joins):
            key = self._foreign_key_of(join)
            keeps_rows = not join.is_inner and (outline.returns_all or self._is_to_one(join))
            if deciding & join.aliases or not (key or keeps_rows):
                deciding.add(join.source.alias)
                continue
            if key and join.is_inner and (not key.is_required or join.source.alias in optional):
                deciding.add(join.source.alias)
            yield from self._attach(join, key)
            # This is how SQLAlchemy joins many to many. A further join in the parentheses could drop a link.
            if len(join.nested) == 1 and (key := self._foreign_key_of(join.nested[0])):
                yield from self._attach(join.nested[0], key)

    def _attach(self, join: PlainJoin, key: ForeignKey | None) -> Iterator[Attachment]:
        number = self._numbers.get(join.target.alias)
        if number is not None and join.target.column in self._tables[number].keys:
            yield Attachment(Column(number, join.target.column), join.source, (join.target,) if key else ())

    def _of_subqueries(self, cuts: Mapping[int, Cut]) -> Iterator[Attachment]:
        for number, cut in cuts.items():
            if cut.table.name in self.outline.shown and cut.origin and cut.origin.occurrence in self._aliases:
                source = Field(self._aliases[cut.origin.occurrence], cut.origin.name)
                yield Attachment(Column(number, cut.column), source)

    def _origin_of(self, field: Field) -> Column | None:
        """Return the integer or UUID column of a table from which a field has its values, also through a subquery."""
        origin = self._select.source_of(Reference(self._spellings.get(field.alias, ""), field.column))
        if origin and (table := self._tables.get(origin.occurrence)) and origin.name in table.candidates:
            return origin
        return None

    def _foreign_key_of(self, join: PlainJoin) -> ForeignKey | None:
        origin = self._origin_of(join.source)
        number = self._numbers.get(join.target.alias)
        if origin is None or number is None or join.nested:
            return None
        if self._schema_of(origin.occurrence) != self._schema_of(number):
            return None
        wanted = origin.name, self._tables[number].name, join.target.column
        keys = self._tables[origin.occurrence].foreign_keys
        return next((key for key in keys if (key.column, key.parent, key.parent_column) == wanted), None)

    def _schema_of(self, number: int) -> str:
        return self._occurrences[number].spelling.rpartition(".")[0]

    def _is_to_one(self, join: PlainJoin) -> bool:
        number = self._numbers.get(join.target.alias)
        if number is None or join.nested or join.target.column not in self._tables[number].keys:
            return False
        return any([part.column for part in key] == [join.target.column] for key in self._tables[number].searchable)

    def _by_returned_key(self, attachment: Attachment, returned: ReturnedRows) -> Cut | None:
        number, column = attachment.key
        table = self._tables[number]
        if origin := self._origin_of(attachment.source):
            tie = f"{self._tables[origin.occurrence].name}.{origin.name}"
            for field in attachment.source, *attachment.equals:
                if (values := returned.values_of(field, table.keys[column])) is not None:
                    return Cut(table, self._occurrences[number].spelling, column, values, len(values), tie)
        return None

    def _by_returned_source(self, attachment: Attachment, returned: ReturnedRows) -> Cut | None:
        """Return a cut whose lookup reads only the source's returned rows, if those have their primary key."""
        alias = attachment.source.alias
        if alias not in self._numbers or (origin := self._origin_of(attachment.source)) is None:
            return None
        table = self._tables[origin.occurrence]
        if table.primary is None:
            return None
        if (ids := returned.values_of(Field(alias, table.primary), table.keys[table.primary])) is None:
            return None
        source = Cut(table, self._occurrences[origin.occurrence].spelling, table.primary, ids, len(ids))
        number, column = attachment.key
        return through(source, origin, self._tables[number], self._occurrences[number].spelling, column)
