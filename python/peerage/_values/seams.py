"""Declares the interfaces through which the core handles the values of libraries."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Any, Protocol

from .._base.seam import Seam

Packed = tuple[str, Any]  # the fingerprint of a class or the name of a format, and the object's state as a plain value


class Libraries(Protocol):
    """Knows which parts of an object belong to its library, and must not be stored."""

    # Libraries keep their own data in attributes that begin with these names.
    bookkeeping: tuple[str, ...] = ("_attrs_cached_hash", "__pydantic")
    # A record with this attribute is a database row.
    row_attribute: str | None = None
    # Subclasses of plain types from these modules are sent as their base.
    sent_as_plain: Container[str] = ()

    def advice_on_row(self, _cls: type, /) -> str:
        """Return the end of the message that refuses a database row in a result."""
        return "it is a database row. Return plain values, such as a dict of its fields, or pass pickle=True"


class Rows(Protocol):
    """Packs and reads the stored forms of database rows."""

    def packer(self, _cls: type, /) -> Callable[[Any], Packed] | None:
        """Return the function that packs objects of this class, if they are rows of columns."""
        return None

    def builder(self, _name: str, /) -> Callable[[Any], Any] | None:
        """Return the function that makes such rows from their state, if this is the name of their format."""
        return None

    def load_first_format(self, _pickled: bytes, /) -> object:
        """Unpickle rows that a release up to 0.9.0 has stored. Raise LookupError to make them a miss."""
        raise LookupError("rows of an earlier release can't be read without the database layer")


class NoLibraries(Libraries):
    """The default, which knows only attrs and Pydantic."""


class NoRows(Rows):
    """The default: a result with a row of columns is refused, and a stored one is a miss."""


libraries: Seam[Libraries] = Seam(NoLibraries())
rows: Seam[Rows] = Seam(NoRows())
