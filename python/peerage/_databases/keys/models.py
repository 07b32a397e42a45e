"""Defines what the rules for rows need from a database library."""

from __future__ import annotations

from collections.abc import Container
from typing import Any

from ..._keys.arguments import field_names
from ..._values.modules import module_name
from ..._values.unwrapping import CONTENTS, attributes_of, base_of, slots_of
from . import versions
from .prefetches import Watch


class Model:
    """Describes one class of rows. Each database library has a subclass."""

    has_related_fields = False  # true if the class is a record with a relationship among its fields

    def __init__(self, cls: Any, table: str, columns: frozenset[str]) -> None:
        """Describe `cls`.

        `table` is the same for all classes that show the same rows. `columns` are attribute names.
        """
        self.cls = cls
        self.table = table
        self.columns = columns
        self.name = f"{module_name(cls)}.{cls.__qualname__} {table}"
        self.is_record = hasattr(cls, "model_extra") or field_names(cls) is not None
        self._has_slots = bool(slots_of(cls))

    def primary_key(self, row: Any) -> list[Any]:
        """Return the value of each column of the primary key, with None for one that an unsaved row lacks."""
        raise NotImplementedError

    def loaded(self, row: Any) -> dict[str, Any]:
        """Return all that belongs in the row's version: its attributes, its related objects and its context.

        Raise UncachedError if the row has no version at present.
        """
        if self._has_slots:
            return attributes_of(row)
        held: dict[str, Any] = row.__dict__
        return held.copy()

    def context(self, row: Any) -> dict[str, Any]:
        """Return the entries of `loaded` that are not attributes: the database, and all that affects later loads."""
        return self.loaded(row)

    def has_only_columns(self, _row: Any) -> bool:
        """Return whether the row holds all its columns, and has no relation that it could lack."""
        return False

    def unloaded(self, row: Any) -> frozenset[str]:
        """Return the attributes that a run must not load, because an edit of them would change no key."""
        if self.is_unsaved(row):
            return frozenset()
        return self.columns.difference(vars(row))

    def stand_in(self, _value: Any) -> Any:
        """Return the value that represents a library's own object inside a row, or NotImplemented for other objects."""
        return NotImplemented

    def state(self, _row: Any) -> Any:
        """Return the library's state object for this row. It is hashed by identity, and allows weak references."""
        return None

    def related(self, _row: Any) -> list[Any]:
        """Return the rows that this row has loaded through its relations."""
        return []

    def is_new(self, _row: Any) -> bool:
        """Return whether the application has created the row, and not yet saved it."""
        return False

    def is_expired(self, _row: Any) -> bool:
        """Return whether the row will load its columns again when one of them is read."""
        return False

    def holds_expression(self, _row: Any) -> bool:
        """Return whether a column of the row holds an expression, whose value only the database knows."""
        return False

    def load_fields(self, _row: Any) -> list[str]:
        """Make a row that is a record load its fields, and return the names of those that it can't load here.

        Only this method may run a query, and it never flushes.
        """
        return []

    def would_flush(self, _row: Any) -> bool:
        """Return whether a query of the row would first write the unflushed changes of its session."""
        return False

    def is_empty_relation(self, _error: Exception) -> bool:
        """Return whether this error from reading an attribute only means that no row is related."""
        return False

    def identity(self, row: Any) -> tuple[Any, ...]:
        """Return the row's table and primary key.

        A member of `TextChoices` counts as its text, as the database returns it.
        """
        return self.table, *[part if type(part) is int else _plain(part) for part in self.primary_key(row)]

    def version(self, row: Any, opened: Container[str]) -> versions.Version:
        return versions.Version(row, self, opened)

    usual_context_digest = versions.usual_context_digest

    def watch(self, row: Any, collection: str) -> Watch:
        return Watch(row, self.table, collection)

    def is_unsaved(self, row: Any) -> bool:
        return any(part is None for part in self.primary_key(row))


def _plain(value: Any) -> Any:
    base = base_of(type(value))
    if base in (str, int):
        return CONTENTS[base](value)
    return value
