"""Reports when Django loads and saves rows.

A row's load time must be taken before its query. Django sends no signal then, and `from_db` comes too late, because
another process may edit the row between the SELECT and that call. An execute wrapper can't tell which statement a row
comes from, if other statements run while an iterator is read. So the iterators of querysets are wrapped.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import django
from django.core.exceptions import FieldDoesNotExist
from django.db import connections
from django.db.models import FilteredRelation, Model, query, signals

from ..._base.patches import failures, install, note_failure
from ..ages import rows
from ..listeners import LIBRARY_HAS_CHANGED, listener_of
from ..moments import Moments, earliest, moments
from ..weak_keys import WeakKeys
from . import LIBRARY

# A path is a series of getters that lead from a query's row to a related row which `select_related` has loaded. Each
# getter takes a row and a default value.
Path = tuple[Callable[[Model, None], Model | None], ...]
Iterate = Callable[["query.BaseIterable[Model]"], Iterator[Model]]

# This says when each running `save` began, by the `_state` of its row.
_saves: WeakKeys[Any, Moments] = WeakKeys()


def watch_classes() -> list[type]:
    with install("django.models") as patch:
        patch.connect(signals.class_prepared, _on_class)
    found: list[type] = [Model]
    for cls in found:
        found += cls.__subclasses__()
    return [cls for cls in found if hasattr(cls, "_meta")]


def _on_class(sender: type, **_: object) -> None:
    rows.date_if_declared(sender)


def watch_rows(cls: type) -> None:
    if issubclass(cls, Model) and "django.rows" not in failures:
        _wrap_loading()
        with install("django.rows") as patch:
            patch.connect(signals.pre_save, _before_save, sender=cls)
            patch.connect(signals.post_save, _after_save, sender=cls)


def was_loaded_unseen(row: object, *, may_predate: bool) -> bool:
    # An unpickled or copied row has `_django_version`, so it did not come from a query. Other rows don't show whether
    # they did (`bulk_create` makes some without one), so the caller's `may_predate` decides.
    is_watched = isinstance(row, Model) and "django.rows" not in failures
    return is_watched and may_predate and "_django_version" not in vars(row)


# -- loading ---------------------------------------------------------------------------------------------


@functools.cache
def _wrap_loading() -> None:
    with install("django.rows") as patch:
        patch.wrap(query.ModelIterable, "__iter__", _dating)
        patch.wrap(query.RawModelIterable, "__iter__", _dating)
        patch.wrap(Model, "refresh_from_db", _renewing, takes=("using", "fields"))


def _renewing(refresh: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(refresh)
    def refresh_from_db(
        row: Model, using: str | None = None, fields: Iterable[str] | None = None, *args: object, **kwargs: object
    ) -> object:
        since = None
        if fields is None and type(row) in rows.dated:
            since = moments()
        result = refresh(row, using, fields, *args, **kwargs)
        if names := rows.generated.get(row._state):
            names.difference_update(names.copy() if fields is None else fields)
        rows.renew(row._state, None if since is None else _in_snapshot(since, row))
        return result

    return refresh_from_db


def _in_snapshot(since: Moments, row: Model) -> Moments:
    """Return `since`, or the start of the transaction snapshot on the row's connection if that is earlier."""
    adapter = LIBRARY.transactions
    alias = row._state.db
    return earliest(since, adapter.snapshot_of(connections[alias]) if adapter and alias else None)


def _dating(iterate: Iterate) -> Iterate:
    """Wrap a queryset's iterator, so that it records the time of its query for each row of a class in `rows.dated`."""

    def dated_rows(iterable: query.BaseIterable[Model], paths: list[Path]) -> Iterator[Model]:
        began = moments()
        since = None
        ages = rows.ages
        for row in iterate(iterable):
            # The database is taken from the first row. `queryset.db` would ask the routers again, and a router may name
            # another replica each time.
            if since is None:
                since = _in_snapshot(began, row)
            for path in paths:
                found: Model | None = row
                for step in path:
                    found = None if found is None else step(found, None)
                if found is not None:
                    ages[found._state] = since
            yield row

    @functools.wraps(iterate)
    def watched(iterable: query.BaseIterable[Model]) -> Iterator[Model]:
        try:
            queryset = iterable.queryset
            selected = getattr(queryset.query, "select_related", False)
            may_be_dated = selected or queryset.model in rows.dated
            paths = may_be_dated and list(
                _paths(
                    queryset.model,
                    selected,
                    getattr(queryset.query, "max_depth", 0),
                    getattr(queryset.query, "_filtered_relations", {}),
                )
            )
        except LIBRARY_HAS_CHANGED as error:
            note_failure("django.rows", error)
            return iterate(iterable)
        if paths:
            return dated_rows(iterable, paths)
        return iterate(iterable)

    return watched


def _paths(
    model: type[Model], selected: bool | dict[str, Any], depth: int, filtered: Mapping[str, FilteredRelation]
) -> Iterator[Path]:
    """Yield the path to each row of a query whose class is in `rows.dated`.

    `selected` is a tree of names, or True for all foreign keys that can't be null, down to `depth`."""
    if model in rows.dated:
        yield ()
    if selected is True:
        fields = model._meta.fields if depth else ()
        selected = {
            field.name: True
            for field in fields
            if field.remote_field and not (field.null or field.remote_field.parent_link)
        }
    if not selected:
        return
    for name, further in selected.items():
        try:
            relation = _field_of(model, name, filtered)
        except FieldDoesNotExist:  # `select_related` names an unknown field, and Django will raise for that
            continue
        if relation.related_model and (name in filtered or relation.many_to_one or relation.one_to_one):
            if name in filtered:
                step = _attribute_step(name)
            else:
                step = relation.get_cached_value
            yield from ((step, *path) for path in _paths(relation.related_model, further, depth - 1, {}))


def _attribute_step(name: str) -> Callable[[Model, Any], Any]:
    """Return the step to the row of a FilteredRelation, which Django keeps in a plain attribute."""
    return lambda row, _: vars(row).get(name)


def _field_of(model: type[Model], name: str, filtered: Mapping[str, FilteredRelation]) -> Any:
    """Return a model's field by name. For a FilteredRelation, return the last field of the relation that it filters."""
    if name not in filtered:
        return model._meta.get_field(name)
    first, *further = filtered[name].relation_name.split("__")
    field = _field_of(model, first, {other: each for other, each in filtered.items() if other != name})
    for part in further:
        field = field.related_model._meta.get_field(part)
    return field


# -- saving ----------------------------------------------------------------------------------------------


@listener_of("django.rows")
def _before_save(instance: Model, **_: object) -> None:
    _saves[instance._state] = moments()


@listener_of("django.rows")
def _after_save(instance: Model, created: bool, update_fields: frozenset[str] | None, **_: object) -> None:
    """Record that a row is up to date as of its save, if the save has covered all that the object holds.

    That is not so if the object has annotations or prefetched rows. Before Django 6.0, a save does not read back the
    values of expressions and generated columns either."""
    since = _saves.pop(instance._state, None)
    fields = instance._meta.concrete_fields
    held = vars(instance)
    if not created and django.VERSION < (6, 0):
        if names := {field.attname for field in fields if getattr(field, "generated", False)} & held.keys():
            rows.generated[instance._state] = names
    is_whole = update_fields is None and held.keys() - {field.attname for field in fields} <= {"_state"}
    rows.renew(instance._state, since if created or (is_whole and not rows.awaits_refresh(instance)) else None)
