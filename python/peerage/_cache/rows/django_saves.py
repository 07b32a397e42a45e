"""Makes `save()` of a cached row of Django raise if it would put a cached value over a newer one.

`save()` writes all columns. It can't be limited to the edited ones, because Django notes no assignments, and the
caller may have assigned the very value that was cached. So a row is stored with a checksum of each column in its
`_state`, and a `save()` without `update_fields` first reads the row again. A column leaves that note once it is saved
or refreshed.
"""

from __future__ import annotations

import contextvars
import functools
import struct
from collections.abc import Callable, Iterable
from typing import Any

from django.db import DatabaseError, router
from django.db.models import Model
from django.db.models.fields.files import FieldFile
from django.db.utils import DJANGO_VERSION_PICKLE_KEY

from ..._base.greenlets import restore
from ..._base.interruptions import ignoring
from ..._base.patches import install
from ..._errors.errors import UnstorableError
from .checksums import checksum
from .storing import UNGUARDED

NOTE = "peerage_cached"  # the attribute of `_state`. It has the names of the columns, and their packed checksums

_is_storing = contextvars.ContextVar("peerage.storing", default=False)


@functools.cache
def watch() -> bool:
    """Let this process note the columns of the rows that it stores, and check them. Return False if the patch fails."""
    is_installed = False
    with install("django.edits") as patch:
        patch.wrap(Model, "__getstate__", _noting)
        patch.wrap(Model, "save", _checking)
        patch.wrap(Model, "refresh_from_db", _forgetting)
        is_installed = True
    return is_installed


def encoded(encode: Callable[[], tuple[int, bytes]]) -> tuple[int, bytes]:
    """Return what `encode` makes of a result, with the note in each row. Raise UnstorableError without the patch."""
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
        pickled = get_state(row)  # it has a copy of `_state`
        if _is_storing.get() and not row._state.adding:
            names = _names_of(row._meta)
            held = vars(row)
            checksums = [checksum(_plain(held[name])) if name in held else 0 for name in names]
            setattr(pickled["_state"], NOTE, (names, struct.pack(f"<{len(names)}I", *checksums)))
        return pickled

    return get_noted_state


@functools.lru_cache(maxsize=1024)
def _names_of(meta: Any) -> tuple[str, ...]:
    """Return the columns that `save()` writes as the row has them. All rows of a pickle share this tuple."""
    return tuple(
        field.attname
        for field in meta.concrete_fields
        if not (getattr(field, "auto_now", False) or getattr(field, "generated", False))
    )


def _plain(value: object) -> object:
    if isinstance(value, FieldFile):  # the row has held the name until the field was read
        return value.name
    return value


def _checking(save: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(save)
    def checked_save(row: Any, *args: Any, **kwargs: Any) -> Any:
        if getattr(row._state, NOTE, None) is None:
            return save(row, *args, **kwargs)
        options = dict(zip(("force_insert", "force_update", "using", "update_fields"), args, strict=False)) | kwargs
        if options.get("update_fields") is None and not options.get("force_insert"):
            using = options.get("using")
            if not using:
                using = router.db_for_write(type(row), instance=row)
                if len(args) <= 2:  # Django would ask the router again, and might get another database
                    kwargs["using"] = using
                _check(row, using)
            elif using == row._state.db or using == router.db_for_write(type(row), instance=row):
                _check(row, using)  # any other database gets a copy
        result = save(row, *args, **kwargs)
        _forget(row, options.get("update_fields"))
        return result

    return checked_save


def _forgetting(refresh: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(refresh)
    def refresh_noted(row: Any, *args: Any, **kwargs: Any) -> Any:
        result = refresh(row, *args, **kwargs)
        if getattr(row._state, NOTE, None) is not None:
            options = dict(zip(("using", "fields", "from_queryset"), args, strict=False)) | kwargs
            source = options.get("from_queryset")
            if source is None or not source.all().query.deferred_loading[0]:  # otherwise it skips some columns
                _forget(row, options.get("fields"))
        return result

    return refresh_noted


def _note_of(row: Any) -> dict[str, int]:
    """Return the checksums of the values that a row has from the cache, by the names of their columns."""
    names, packed = getattr(row._state, NOTE, None) or ((), b"")
    return dict(zip(names, struct.unpack(f"<{len(names)}I", packed), strict=True))


def _key_of(row: Any) -> set[str]:
    return {field.attname for field in getattr(row._meta, "pk_fields", [row._meta.pk])}


def _check(row: Any, using: str) -> None:
    """Raise DatabaseError if the database no longer has a value that the row has from the cache."""
    cls = type(row)
    held = vars(row)
    cached = _note_of(row)
    unedited = [
        name for name in _names_of(row._meta) if name in held and cached.get(name) == checksum(_plain(held[name]))
    ]
    if not _key_of(row) <= {*unedited}:  # it is saved as a copy
        return
    stored = cls._base_manager.using(using).filter(pk=row.pk).values(*unedited).first()
    if stored is None:
        raise DatabaseError(
            f"this {cls.__name__} is a cached result, and has been deleted since, so save() would bring it back; "
            "if that is meant, pass force_insert=True"
        )
    if newer := [name for name in unedited if _differs(row, name, stored[name], cached[name])]:
        raise DatabaseError(
            f"this {cls.__name__} is a cached result, and save() would overwrite a newer value of {', '.join(newer)}; "
            "name the edited fields in update_fields=, or call refresh_from_db() before the edit"
        )


def _differs(row: Any, name: str, stored: object, cached: int) -> bool:
    """Return whether the database has another value. A row that was just created may spell the same one otherwise."""
    if checksum(stored) == cached:
        return False
    field = row._meta.get_field(name)
    with ignoring(Exception):
        return bool(field.get_prep_value(getattr(row, name)) != field.get_prep_value(stored))
    return True


def _forget(row: Any, fields: Iterable[str] | None) -> None:
    """Take these fields out of the note, or all of them. The primary key stays while any other column does."""
    kept = {}
    if fields is not None:
        named = {*fields}
        columns = {field.attname for field in row._meta.concrete_fields if {field.name, field.attname} & named}
        columns -= _key_of(row)
        kept = {name: number for name, number in _note_of(row).items() if name not in columns}
    note = (tuple(kept), struct.pack(f"<{len(kept)}I", *kept.values()))
    setattr(row._state, NOTE, note if kept else None)
