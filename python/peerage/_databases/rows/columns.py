"""Packs and rebuilds the `Row` and `RowMapping` of SQLAlchemy 2, which hold the values of a query for columns.

A release that does not know this form takes the value for a miss.
"""

from __future__ import annotations

import functools
from typing import Any

from sqlalchemy.engine import Row, RowMapping
from sqlalchemy.engine.result import SimpleResultMetaData

NAME = "columns.1"  # is sent in place of a class's fingerprint; the number is the version of the format
COLUMN_END = "\1"
NAME_END = "\0"

State = tuple[bool, str, tuple[Any, ...]]  # whether it is a mapping, the names of its columns, and its values


class _PickledAsBase:
    """Pickles a row under SQLAlchemy's own class, which every release finds. No pickle has the columns anyway."""

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        usual: Any = super().__reduce__()
        make, (cls, *arguments) = usual
        return make, (cls.__bases__[-1], *arguments)

    def __copy__(self) -> Any:
        return self  # it is immutable


class CachedMapping(_PickledAsBase, RowMapping):
    """Finds a value also by its column, as in `row._mapping[User.name]`, which an unpickled row can't."""

    __slots__ = ()

    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(_name_of(key))

    def __contains__(self, key: Any) -> bool:
        return super().__contains__(_name_of(key))


class CachedRow(_PickledAsBase, Row):  # type: ignore[type-arg]
    __slots__ = ()

    @property
    def _mapping(self) -> RowMapping:
        mapping: RowMapping = _make(CachedMapping, self._parent, self._data)
        return mapping


def can_pack(cls: type) -> bool:
    """Return whether these are rows of columns. Those of SQLAlchemy 1.4 have further ways to find a value."""
    return cls in (Row, RowMapping, CachedRow, CachedMapping) and not hasattr(Row, "keys")


def pack(row: Any) -> tuple[str, State]:
    return NAME, (isinstance(row, RowMapping), _names_in(row._parent), tuple(row._data))


def build(state: State) -> Any:
    is_mapping, names, values = state
    return _make(CachedMapping if is_mapping else CachedRow, _result_with(names), values)


def _make(cls: Any, result: Any, values: tuple[Any, ...]) -> Any:
    if hasattr(result, "_key_to_index"):  # from 2.0.11 on
        return cls(result, None, result._key_to_index, values)
    return cls(result, None, result._keymap, cls._default_key_style, values)


def _name_of(key: Any) -> Any:
    """Return the text that stands for a column object in every process. Any other key stands for itself."""
    if hasattr(key, "__clause_element__") or hasattr(key, "_annotations"):
        return _text_of(key)
    return key


@functools.lru_cache(maxsize=256)
def _text_of(column: Any) -> str:
    return f"{getattr(column, 'key', '')} {column}"


@functools.lru_cache(maxsize=16)
def _names_in(result: Any) -> str:
    """Return the names of a result's columns, each followed by all other texts that find that column."""
    columns = [[name] for name in result._keys]
    places: dict[str, int] = {}
    for key, (at, *_) in result._keymap.items():
        if at is not None and isinstance(name := _name_of(key), str):
            if places.setdefault(name, at) != at:
                raise TypeError("two columns of a Row look alike; give each a label")
            columns[at].append(name)
    if not all(
        isinstance(name, str) and NAME_END not in name and COLUMN_END not in name for names in columns for name in names
    ):
        raise TypeError("a column of a Row has no usable name; give it a label")
    return COLUMN_END.join(NAME_END.join(dict.fromkeys(names)) for names in columns)


@functools.lru_cache(maxsize=256)
def _result_with(names: str) -> Any:
    columns = [column.split(NAME_END) for column in names.split(COLUMN_END)]
    return SimpleResultMetaData([column[0] for column in columns], [tuple(column[1:]) for column in columns])
