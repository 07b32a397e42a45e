"""Implements the seam `rows` of `_keys`, and reads the rows that tag and channel templates refer to."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ..._adapters.keys import behind
from ..._base.warn_once import warn_once
from ..._keys.proxies import COLLECTIONS, unwrapped
from ..._values.unwrapping import DICTS
from .arguments import Objects, record_rows
from .classes import model_of
from .encoding import lacks_fields, writer

__all__ = ["attribute", "check_spelling", "is_row", "lacks_fields", "objects_among", "record_rows", "writer"]

objects_among = Objects.among


def is_row(cls: type) -> bool:
    return model_of(cls) is not None


def attribute(value: Any, name: str) -> Any:
    row = behind(value)
    if name == "pk":
        row = unwrapped(row)
    model = model_of(type(row))
    if model is not None and name == "pk" and not hasattr(type(row), name) and name not in vars(row):
        key = model.primary_key(row)
        return key[0] if len(key) == 1 else tuple(key)
    try:
        return getattr(value, name)
    except AttributeError as error:
        if model is None or not model.is_empty_relation(error):
            raise
        return None


def check_spelling(value: Any, function: str, field: str) -> None:
    for row in _spelt_rows(value):
        line = (
            f"{function}(): a tag or channel spells {{{field}}} by the str() of a {type(row).__name__}, "
            f"so an invalidation may miss it after an edit. Name its primary key, as in {{{field}.pk}}"
        )
        if "." in field or not _has_own_key(row):
            raise TypeError(line)
        if not _is_spelt_by_primary_key(row):
            warn_once(line)


def _spelt_rows(value: Any, depth: int = 4) -> Iterator[Any]:
    """Yield the rows whose `str` or `repr` an f-string of this value would show."""
    value = behind(value)
    cls = type(value)
    if model_of(cls) is not None:
        yield value
    elif depth and (cls in COLLECTIONS or cls in DICTS):
        for member in (*value, *value.values()) if cls in DICTS else value:
            yield from _spelt_rows(member, depth - 1)


def _has_own_key(row: Any) -> bool:
    """Return whether the row is keyed by its fields or its `__cache_key__`, and not by its table and primary key.

    Earlier releases let templates name such rows.
    """
    model: Any = model_of(type(row))
    return bool(model.is_record or hasattr(type(row), "__cache_key__"))


def _is_spelt_by_primary_key(row: Any) -> bool:
    """Return whether an f-string of the row seems to show only its primary key, so that no edit changes the text."""
    model: Any = model_of(type(row))
    by_default = getattr(type(row).__str__, "__module__", "") == "django.db.models.base"  # "Product object (7)"
    return by_default or [format(row)] == list(map(str, model.primary_key(row)))
