"""Writes the key text of arguments that may hold database rows. `_keys` writes the rest.

Only the arguments that a caller has passed are searched for rows. So a default that is a row, a row in the place of an
ignored argument, and the inputs of pages keep the keys that they have in earlier releases.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Container
from typing import TYPE_CHECKING, Any

from ..._keys import key_values, variants
from ..._keys.key_values import ROW, Writer
from ..._keys.proxies import ArgumentWriter
from ..._keys.variants import VARIANT, UncachedError
from ..._native import key_text
from .classes import model_of

if TYPE_CHECKING:
    from .models import Model

RELATED_IN_ALL_MAX = 10_000  # the most related rows that all rows of one argument may have loaded together
ANY_VERSION = b"f" * 32  # replaces the version in a text that refers to all versions of a row


def writer(opened: Container[str] | None) -> Callable[[Any], bytes]:
    return identity_text if opened is None else functools.partial(argument_text, opened)


def argument_text(opened: Container[str], value: Any) -> bytes:
    """Return the key text of an argument: as `key_values.text_in_python` does, but with support for rows.

    `opened` names the prefetched collections that the function reads through a foreign key.
    """
    kind: Any = type(value)
    model = model_of(kind)
    if model is None or model.is_record or hasattr(kind, "__cache_key__"):
        return _RowWriter(opened).text(value)
    return ROW + _identity(value, model) + VARIANT + model.version(value, opened).digest()


def identity_text(value: Any) -> bytes:
    """Return the text of an argument with each row by its table and primary key alone, even if it is a record."""
    return _RowWriter((), only_identities=True).text(value)


def lacks_fields(row: Any) -> bool:
    """Return whether a row that is a record can't load one of its fields, so that its usual key is unknown."""
    writer = _RowWriter(())
    writer.text(row)
    return writer.lacks_fields


def _identity(row: Any, model: Model) -> bytes:
    """Return the key text of a row's table and primary key.

    Even a row whose calls run uncached has this identity, which is all that an invalidation needs. A primary key of an
    unknown type is written as its `str`, since the version tells such values apart.
    """
    identity = model.identity(row)
    return key_text(identity) or key_values.text(
        tuple(part if part is None or type(part) in key_values.SCALARS else str(part) for part in identity)
    )


class _NoFieldsError(Exception):
    """Signals that the fields of a row can't be written into a key."""


class _RowWriter(ArgumentWriter):
    """Writes the key text of an argument with rows.

    A row that is a record is represented by its fields and its context, if the fields have a key.
    """

    __slots__ = ("_only_identities", "_opened", "_records", "_related", "lacks_fields")

    def __init__(self, opened: Container[str], *, only_identities: bool = False) -> None:
        super().__init__(infers=True)
        self._opened = opened
        self._only_identities = only_identities
        self.lacks_fields = False
        self._records: set[int] = set()  # the ids of the rows whose fields are being written
        self._related = 0

    def _write_composite(self, value: Any) -> bytes:
        """Let C write the fields of a row if they are all ordinary, which halves the time of a hit."""
        if self._records and type(value) is dict and (found := key_text(value)):
            self._count(2 * len(value))
            return found
        return super()._write_composite(value)

    def write_object(self, value: Any) -> bytes:
        kind: Any = type(value)
        model = model_of(kind)
        if model is None or hasattr(kind, "__cache_key__"):
            return super().write_object(value)
        if self._only_identities:
            return ROW + _identity(value, model) + VARIANT + ANY_VERSION
        if model.is_record and (found := self._write_fields(value, model)):
            context = model.usual_context_digest(value) or self._version(value, model, of_context=True)
            return found + VARIANT + context
        return ROW + _identity(value, model) + VARIANT + self._version(value, model)

    def _write_fields(self, row: Any, model: Model) -> bytes:
        """Return the key text of a row's fields, or b"" if a key can't represent them, as in a cycle of rows.

        The outermost row then represents all that it holds.
        """
        if id(row) in self._records:
            raise _NoFieldsError
        is_outermost = not self._records
        before = (self._bytes, self._values, set(self._open))
        self._records.add(id(row))
        try:
            self._load_fields(row, model)
            return Writer.write_object(self, row)
        except (_NoFieldsError, TypeError) as error:
            if not is_outermost or (self.lacks_fields and type(error) is UncachedError):
                raise
            self._bytes, self._values, self._open = before
            return b""
        finally:
            self._records.remove(id(row))

    def _load_fields(self, row: Any, model: Model) -> None:
        if lacking := model.load_fields(row):
            self.lacks_fields = True
            if columns := model.columns.intersection(lacking):
                raise UncachedError(
                    f"a {type(row).__name__} can't load its field {min(columns)!r} here, or only by flushing its "
                    "session. Refresh it first, or set expire_on_commit=False"
                )
            raise _NoFieldsError

    def digest(self, record: Any, beside: dict[str, Any]) -> bytes:
        """Return the digest of a record's extra attributes.

        For a row whose attributes the generic digest can't read, return its version, which also covers related rows.
        """
        model = model_of(type(record))
        if model is None:
            return super().digest(record, beside)
        found = Writer(infers=True).digest(record, beside)
        if found.startswith(variants.UNKNOWN):
            return self._version(record, model)
        return found

    def _version(self, row: Any, model: Model, *, of_context: bool = False) -> bytes:
        if self._related > RELATED_IN_ALL_MAX:
            return variants.unknown(
                f"the rows in an argument have loaded more than {RELATED_IN_ALL_MAX:,} related rows. Pass their ids"
            )
        version = model.version(row, self._opened)
        digest = version.digest(of_context=of_context)
        self._related += len(version.rows) - 1
        return digest
