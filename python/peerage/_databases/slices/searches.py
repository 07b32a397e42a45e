"""Finds the rows for which a query gives a whole unique key, such as a slug: rule 14 of __init__.py.

Only PostgreSQL compares these values, and none becomes part of a name. So citext or a collation does no harm.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ..drivers import Driver
from . import reasons
from .cuts import Cut
from .keys import VALUES_MAX, Key, Table, Values
from .lookups import Parameters, Pauses, ask
from .occurrences import Occurrence
from .unique_keys import Part


class _Type(NamedTuple):
    sent_as: str
    # The casts of a parameter with which `=` finds no more rows than the index takes for equal. CHAR ignores spaces.
    casts: tuple[str, ...]
    python: type | None = None  # of its values, unless they are spelled like those of a key


_INTEGER = _Type("int8", ("::SMALLINT", "::INTEGER", "::BIGINT"))
_TEXT = _Type("text", ("::VARCHAR", "::TEXT"), str)
_TYPES = {
    "smallint": _INTEGER,
    "integer": _INTEGER,
    "bigint": _INTEGER,
    "uuid": _Type("uuid", ("::UUID",)),
    "text": _TEXT,
    "character varying": _TEXT,
    "character": _Type("bpchar", _TEXT.casts, str),
    "citext": _Type("citext", (*_TEXT.casts, "::CITEXT"), str),
    "date": _Type("date", ("::DATE",), datetime.date),
    "boolean": _Type("bool", ("::BOOLEAN",), bool),
}


class Search(NamedTuple):
    """Stands for the rows that have certain values in a unique key."""

    given: dict[Part, frozenset[str]]
    # The cut to a key of these rows, still without values. It counts one row for each combination of the given values.
    cut: Cut

    def cut_to(self, values: Values, rows: int) -> Cut | None:
        """Return the cut to the keys of the found rows. There is none if a row is missing, which any write may add."""
        if values is None or rows != self.cut.count:
            return None
        return Cut(self.cut.table, self.cut.spelling, self.cut.column, values, len(values), self.cut.tie)


def searched_keys(occurrence: Occurrence, table: Table) -> list[tuple[Part, ...]]:
    """Return the unique keys whose columns all have a condition. One that consists of keys is left to their slices."""
    columns = {column for column, _ in occurrence.conditions}
    if columns <= table.keys.keys():
        return []
    return sorted(
        key
        for key in table.searchable
        if all(part.column in columns for part in key) and any(part.column not in table.keys for part in key)
    )


def search_of(occurrence: Occurrence, table: Table) -> Search | None:
    for key in searched_keys(occurrence, table):
        given = {part: _given_for(part, occurrence) for part in key}
        if 0 < (rows := math.prod(map(len, given.values()))) <= VALUES_MAX:
            column = table.primary or max(table.keys, key=table.count_values)
            way = ", ".join(part.column for part in key)
            return Search(given, Cut(table, occurrence.spelling, column, frozenset(), rows, way))
    return None


def _given_for(part: Part, occurrence: Occurrence) -> frozenset[str]:
    """Return a column's values as members of an array, or none if the query may compare them unlike the index."""
    kind = _TYPES.get(part.kind)
    if kind is None or not part.column.isidentifier():
        return frozenset()
    for column, suffix in occurrence.casts:
        cast, _, collation = suffix.partition(" COLLATE ")
        if column == part.column and (
            cast not in ("", *kind.casts) or collation.strip('"') not in ("", part.collation)
        ):
            return frozenset()
    return _spelled(dict(occurrence.conditions)[part.column], kind) or frozenset()


def _spelled(given: Iterable[object], kind: _Type) -> Values:
    if kind.python is None:
        return Key(kind.sent_as == "uuid", 0).values_of(given)
    values = [_as_sent(value) for value in given if value is not None]
    if any(type(value) is not kind.python for value in values):
        return None
    return frozenset('"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"' for value in values)


def _as_sent(value: object) -> object:
    """Return the plain text of any string. A member of an enum would print its name."""
    if isinstance(value, str):
        return str.__str__(value)
    return value


def send(searches: Sequence[Search], driver: Driver, placeholder: str, pauses: Pauses) -> list[Cut | str]:
    """Return the cut of each search, or the reason why it has none, by one statement. May raise LostConnection."""
    parameters = Parameters(placeholder)
    outputs = [f"({_select(each, parameters)}) AS peerage_found_{at}" for at, each in enumerate(searches)]
    row = ask(f"SELECT {', '.join(outputs)}", parameters, driver)
    if row is None:
        return [pauses.add(each.cut, reasons.SEARCH_FAILED) for each in searches]
    if not row:
        return [reasons.SEARCH_FAILED] * len(searches)
    found: list[Cut | str] = []
    for search, listed in zip(searches, row, strict=True):
        keys = (listed or "").split()  # a row whose key is NULL is in no slice, so it counts as missing
        values = search.cut.table.keys[search.cut.column].values_of(keys)
        found.append(search.cut_to(values, len(keys)) or reasons.NOT_FOUND)
    return found


def _select(search: Search, parameters: Parameters) -> str:
    where = " AND ".join(
        f'"{part.column}" = ANY ({parameters.array(values, _TYPES[part.kind].sent_as)})'
        for part, values in search.given.items()
    )
    return f"""SELECT string_agg("{search.cut.column}"::text, ' ') FROM {search.cut.spelling} WHERE {where}"""
