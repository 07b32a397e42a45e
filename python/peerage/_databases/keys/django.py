"""Implements the interface of models.py for Django's models."""

from __future__ import annotations

import sys
from typing import Any

from django.core.exceptions import ObjectDoesNotExist
from django.db import models
from django.db.models.fields.files import FieldFile
from django.utils.functional import SimpleLazyObject, empty

from ..._base.interruptions import expected
from ..._keys.variants import UncachedError
from .models import Model
from .prefetches import PREFETCHED
from .versions import DATABASE, IS_NEW, RELATED


def model_of(cls: type) -> Model | None:
    if issubclass(cls, models.Model):
        return _DjangoModel(cls)
    anonymous = getattr(sys.modules.get("django.contrib.auth.models"), "AnonymousUser", None)
    if anonymous is not None and issubclass(cls, anonymous):
        return _AnonymousUser(cls, "", frozenset())
    return None


class _OfDjango(Model):
    def stand_in(self, value: Any) -> Any:
        cls = type(value)
        if issubclass(cls, SimpleLazyObject):
            held = vars(value)
            return [held["_setupfunc"] if held["_wrapped"] is empty else held["_wrapped"]]
        if issubclass(cls, models.QuerySet):
            if value._result_cache is None:
                raise UncachedError("a QuerySet that has not run")
            return [value._result_cache]
        if issubclass(cls, FieldFile):
            if not value._committed:
                raise UncachedError("a file that is not saved")
            return value.name  # the row held this name before the field was read
        return NotImplemented


class _AnonymousUser(_OfDjango):
    """Treats Django's AnonymousUser as a row without a primary key, since it takes the place of a user's row."""

    def primary_key(self, _row: Any) -> list[Any]:
        return []


class _DjangoModel(_OfDjango):
    def __init__(self, cls: Any) -> None:
        """Find the table and primary key.

        A proxy, or a child with its parent's primary key, counts as the parent's row.
        """
        own = cls._meta.concrete_model._meta
        root = own
        while root.pk.remote_field is not None and root.pk.remote_field.parent_link:
            root = root.pk.remote_field.model._meta.concrete_model._meta
        super().__init__(cls, root.db_table, frozenset(field.attname for field in own.concrete_fields))
        fields = zip(*(getattr(meta, "pk_fields", [meta.pk]) for meta in (own, root)), strict=False)
        self._key_fields = [(field.attname, of_root.attname, field.to_python) for field, of_root in fields]

    def primary_key(self, row: Any) -> list[Any]:
        held = row.__dict__
        key = []
        for name, name_in_root, convert in self._key_fields:
            value = held.get(name)
            if value is None:
                value = held.get(name_in_root)
            try:
                key.append(None if value is None else convert(value))  # Product(pk="7") is the row 7
            except expected(Exception):  # the key is invalid, so no saved row has it
                key.append(None)
        return key

    def loaded(self, row: Any) -> dict[str, Any]:
        held = super().loaded(row)
        state = held.pop("_state")
        held.pop("_django_version", None)  # only a row that was pickled has this attribute
        if not held.get(PREFETCHED, True):  # `refresh_from_db` leaves an empty dict here
            del held[PREFETCHED]
        held[DATABASE] = state.db
        held[IS_NEW] = state.adding
        if related := state.__dict__.get("fields_cache"):
            held.update({RELATED + name: other for name, other in related.items()})
        return held

    def state(self, row: Any) -> Any:
        return row.__dict__.get("_state")

    def related(self, row: Any) -> list[Any]:
        single = getattr(self.state(row), "__dict__", {}).get("fields_cache", {})
        collections = list(dict.values(row.__dict__.get(PREFETCHED, {})))  # this read opens none (prefetches.py)
        prefetched = [getattr(rows, "_result_cache", None) or () for rows in collections]
        return [
            other for rows in (list(single.values()), *prefetched) for other in rows if isinstance(other, models.Model)
        ]

    def is_new(self, row: Any) -> bool:
        return bool(row._state.adding)

    def holds_expression(self, row: Any) -> bool:
        return any(hasattr(type(value), "resolve_expression") for value in map(row.__dict__.get, self.columns))

    def is_empty_relation(self, error: Exception) -> bool:
        return isinstance(error, ObjectDoesNotExist) and isinstance(error, AttributeError)
