"""Makes the write of a cached row of Django raise if it would lose a newer value.

A write of a number, a boolean, JSON, an array or a whole prefetched collection first reads what the database has. A
`save()` without `update_fields` writes the unedited columns too, so it reads those as well. It can't be limited to the
edited ones, because the caller may have assigned the very value that was cached. Whether such a write passes or fails,
it invalidates the results that hold its row. As in flushes.py, the check takes no lock.
"""

from __future__ import annotations

import contextlib
import contextvars
import copy
import functools
from collections.abc import Callable, Collection, Iterator
from typing import Any

from django.db import DatabaseError, router
from django.db.models import JSONField, Model, QuerySet
from django.db.models.fields.related_descriptors import ReverseManyToOneDescriptor
from django.db.utils import DJANGO_VERSION_PICKLE_KEY

from ..._base.greenlets import restore
from ..._base.patches import install
from ..._errors.errors import UnstorableError
from ..._native import collecting
from . import django_notes as notes
from . import holders, row_invalidation
from .checksums import is_computed
from .storing import UNGUARDED

BATCH_ROWS = 400  # the most rows in one query, since SQLite takes only 999 parameters

_is_storing = contextvars.ContextVar("peerage.storing", default=False)


@functools.cache
def watch() -> bool:
    """Patch Django to record the columns of stored rows and to check their writes. Return False if that fails."""
    is_installed = False
    with install("django.edits") as patch:
        patch.wrap(Model, "__getstate__", _noting)
        patch.wrap(Model, "save", _checking)
        patch.wrap(QuerySet, "bulk_update", _checking_many, takes=("objs", "fields"))
        # This also covers the descriptor of many-to-many relations.
        patch.wrap(ReverseManyToOneDescriptor, "__get__", _checking_collections)
        patch.wrap(Model, "refresh_from_db", _forgetting)
        is_installed = True
    return is_installed


def encoded(encode: Callable[[], tuple[int, bytes]]) -> tuple[int, bytes]:
    """Pickle a result with `encode`, with the cache's note in each row. Raise UnstorableError without the patch."""
    is_watched = watch()
    token = _is_storing.set(True)
    try:
        kind, content = encode()
    finally:
        restore(token)
    if not is_watched and DJANGO_VERSION_PICKLE_KEY.encode() in content:
        raise UnstorableError(UNGUARDED)
    return kind, content


def _noting(get_state: Callable[[Any], dict[str, Any]]) -> Callable[[Any], dict[str, Any]]:
    @functools.wraps(get_state)
    def get_noted_state(row: Any) -> dict[str, Any]:
        pickled = get_state(row)  # the pickled state has a copy of `_state`
        if _is_storing.get() and not row._state.adding:
            notes.note(row, pickled["_state"])
        elif notes.lacks_holders(row):  # the application's own pickle must always be loadable
            setattr(pickled["_state"], notes.HOLDERS, ())
        return pickled

    return get_noted_state


def _forgetting(refresh: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(refresh)
    def refresh_noted(row: Any, *args: Any, **kwargs: Any) -> Any:
        result = refresh(row, *args, **kwargs)
        if notes.has_checksums(row):
            options = dict(zip(("using", "fields", "from_queryset"), args, strict=False)) | kwargs
            source = options.get("from_queryset")
            if source is None or not source.all().query.deferred_loading[0]:  # otherwise the refresh skips some columns
                notes.forget(row, options.get("fields"))
        return result

    return refresh_noted


# -- writing ---------------------------------------------------------------------------------------------


def _checking(save: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(save)
    def checked_save(row: Any, *args: Any, **kwargs: Any) -> Any:
        if collecting.get() is not None:
            notes.note_save_in_run(row)
        if not _is_in_a_result(row):
            return save(row, *args, **kwargs)
        if isinstance(kwargs.get("update_fields"), Iterator):
            kwargs["update_fields"] = list(kwargs["update_fields"])
        options = dict(zip(("force_insert", "force_update", "using", "update_fields"), args, strict=False)) | kwargs
        fields = options.get("update_fields")
        is_checked = not options.get("force_insert") and _is_checked(row, fields)
        with _invalidating([row] if is_checked else []):
            if is_checked and notes.has_checksums(row):
                using = options.get("using")
                if not using:
                    using = router.db_for_write(type(row), instance=row)
                    if len(args) <= 2:  # Django would ask the router again, and might get another database
                        kwargs["using"] = using
                    _check([row], using, fields)
                elif using == row._state.db or using == router.db_for_write(type(row), instance=row):
                    _check([row], using, fields)  # a save to any other database is a copy, and is not checked
            result = save(row, *args, **kwargs)
        notes.forget(row, fields)
        return result

    return checked_save


def _checking_many(update: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(update)
    def checked_update(queryset: Any, objs: Any, fields: Any, *args: Any, **kwargs: Any) -> Any:
        objs = tuple(objs)
        if not (fields and (cached := [row for row in objs if isinstance(row, Model) and _is_in_a_result(row)])):
            return update(queryset, objs, fields, *args, **kwargs)
        fields = list(fields)
        checked = [row for row in cached if _is_checked(row, fields)]
        using = queryset._db or router.db_for_write(queryset.model, **queryset._hints)
        with _invalidating(checked):
            for at in range(0, len(checked), BATCH_ROWS):
                _check(checked[at : at + BATCH_ROWS], using, fields)
            result = update(queryset.using(using), objs, fields, *args, **kwargs)
        for row in cached:
            notes.forget(row, fields)
        return result

    return checked_update


def _checking_collections(get: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the access to a related manager, so that its `set` is checked.

    Django makes a manager class for each relation, so the check is put on the manager object.
    """

    @functools.wraps(get)
    def get_manager(descriptor: Any, row: Any, *args: Any, **kwargs: Any) -> Any:
        manager = get(descriptor, row, *args, **kwargs)
        if getattr(row, "_prefetched_objects_cache", None) and _is_in_a_result(row) and hasattr(manager, "set"):
            manager.set = functools.partial(_set_collection, copy.copy(manager), row)  # the copy avoids a cycle
            manager.set.alters_data = True  # so that no template calls it
        return manager

    return get_manager


def _set_collection(manager: Any, row: Any, /, *args: Any, **kwargs: Any) -> None:
    """Replace the members of a relation. If they were prefetched, raise unless the database still has the same."""
    members = manager.get_queryset()
    is_prefetched = members._result_cache is not None
    with _invalidating([row] if is_prefetched else []):
        if is_prefetched and notes.is_of_hit(row):
            stored = members.using(router.db_for_write(manager.model, instance=row)).values_list("pk", flat=True)
            if {*stored} != {member.pk for member in members}:
                raise _conflict(row, f"its related {manager.model.__name__} rows")
        manager.set(*args, **kwargs)


def _is_in_a_result(row: Any) -> bool:
    return bool(notes.holders_of(row)) or notes.is_of_hit(row)


def _is_checked(row: Any, fields: Collection[str] | None) -> bool:
    """Return whether a write of these fields, or of all, may store values that were computed from cached ones."""
    if row.pk is None:
        return False
    return fields is None or any(_has_computed_value(row, name) for name in notes.columns_of(row, fields))


def _has_computed_value(row: Any, name: str) -> bool:
    field = row._meta.get_field(name)
    value = vars(row).get(name)
    if field.is_relation or field.primary_key or value is None or hasattr(value, "resolve_expression"):
        return False
    return is_computed(value) or isinstance(field, JSONField)


def _names_to_check(row: Any, fields: Collection[str] | None) -> dict[str, int]:
    """Return the cached checksum of each column that the write builds on, or writes back."""
    cached = notes.checksums_of(row)
    if not all(notes.is_unedited(row, name, cached.get(name)) for name in notes.key_of(row)):  # it is saved as a copy
        return {}
    written = notes.names_of(row._meta) if fields is None else notes.columns_of(row, fields)
    return {
        name: cached[name]
        for name in written
        if name in cached
        if _has_computed_value(row, name) or (fields is None and notes.is_unedited(row, name, cached[name]))
    }


def _check(rows: list[Any], using: str, fields: Collection[str] | None) -> None:
    """Raise DatabaseError if the database no longer has a cached value that the write of these rows depends on."""
    checks = [(row, cached) for row in rows if (cached := _names_to_check(row, fields))]
    if not checks:
        return
    cls = type(checks[0][0])
    names = {name for _, cached in checks for name in cached}
    query = cls._base_manager.using(using).filter(pk__in=[row.pk for row, _ in checks]).order_by()
    found = {values["pk"]: values for values in query.values("pk", *names)}
    for row, cached in checks:
        stored = found.get(row.pk) or query.filter(pk=row.pk).values(*names).first()  # the key may be normalized
        if stored is None:
            raise DatabaseError(
                f"this {cls.__name__} is a cached result, and has been deleted since; the result is invalidated, so "
                "call its function again, or bring the row back with save(force_insert=True)"
            )
        if newer := [name for name, number in cached.items() if notes.differs(row, name, stored[name], number)]:
            raise _conflict(row, ", ".join(newer))


def _conflict(row: Any, changed: str) -> DatabaseError:
    return DatabaseError(
        f"this {type(row).__name__} is a cached result, and its write would undo a newer change of {changed}; the "
        "result is invalidated, so call its function and edit again, or cache it with tables=True"
    )


@contextlib.contextmanager
def _invalidating(rows: list[Any]) -> Iterator[None]:
    """Invalidate the results that hold these rows, after the block.

    An earlier invalidation would not do, because nothing repeats it after a write in autocommit mode.
    """
    try:
        yield
    finally:
        for row in filter(notes.lacks_holders, rows):
            _watch_unpickling()
            holders.outdated_classes.add(type(row))
        row_invalidation.invalidate(holder for row in rows for holder in notes.holders_of(row))


@functools.cache
def _watch_unpickling() -> None:
    """Patch unpickling, so that the rows of 0.13.0 are misses once their class is outdated.

    The patch is installed only when the first class is outdated, so that earlier hits don't pay for it.
    """
    with install("django.edits") as patch:
        patch.wrap(Model, "__setstate__", _refusing_outdated)


def _refusing_outdated(set_state: Callable[[Any, Any], None]) -> Callable[[Any, Any], None]:
    @functools.wraps(set_state)
    def set_current_state(row: Any, pickled: Any) -> None:
        set_state(row, pickled)
        if notes.lacks_holders(row):
            holders.refuse_if_outdated(type(row))

    return set_current_state
