"""Records what a row of Django has from the cache, in attributes of its `_state`.

Django notes no assignments, so a row is stored with a checksum of each column. A column leaves that note once it is
saved or refreshed. A row whose tables are all tracked has no note, and is saved as any row.
"""

from __future__ import annotations

import decimal
import functools
import struct
from collections.abc import Iterable
from typing import Any

from django.db.models.fields.files import FieldFile

from ..._base.interruptions import ignoring
from . import holders
from .checksums import CONTAINERS, checksum, fingerprint, matches

# The names of the columns, and their packed checksums; release 0.13.0 has only this attribute.
CHECKSUMS = "peerage_cached"
FINGERPRINTS = "peerage_fingerprints"  # the fingerprints of the columns that the database may spell otherwise, by name
HOLDERS = "peerage_holders"  # the results that hold the row; the row of the miss has this attribute too
_IS_SAVED = "peerage_saved"

_RESPELLED = float, decimal.Decimal, *CONTAINERS


def note(row: Any, stored_state: Any) -> None:
    """Put the notes of a row into the copy of its `_state` that is pickled."""
    held_by = holders_of(row)
    if not (held_by or has_checksums(row)) and holders.tracks_tables():
        return
    names = names_of(row._meta)
    held = vars(row)
    checksums = [checksum(_plain(held[name])) if name in held else 0 for name in names]
    notes = vars(stored_state)
    notes[CHECKSUMS] = names, struct.pack(f"<{len(names)}I", *checksums)
    notes[HOLDERS] = vars(row._state)[HOLDERS] = holders.with_packed(held_by)
    if notes.pop(_IS_SAVED, False):
        notes[FINGERPRINTS] = {
            name: fingerprint(held[name]) for name in names if isinstance(held.get(name), _RESPELLED)
        }


def note_save_in_run(row: Any) -> None:
    """Note that a cached function has saved a row, whose values may therefore be spelled unlike the database's."""
    setattr(row._state, _IS_SAVED, True)


@functools.lru_cache(maxsize=1024)
def names_of(meta: Any) -> tuple[str, ...]:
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


def holders_of(row: Any) -> holders.Holders:
    return getattr(row._state, HOLDERS, ())


def is_of_hit(row: Any) -> bool:
    """Return whether a row comes from a cache hit, even if all its columns have been saved or refreshed since."""
    return hasattr(row._state, CHECKSUMS)


def has_checksums(row: Any) -> bool:
    return getattr(row._state, CHECKSUMS, None) is not None


def lacks_holders(row: Any) -> bool:
    """Return whether a row names no results that hold it, because 0.13.0 has stored it."""
    return is_of_hit(row) and not hasattr(row._state, HOLDERS)


def checksums_of(row: Any) -> dict[str, int]:
    """Return the checksums of the values that a row has from the cache, by the names of their columns."""
    names, packed = getattr(row._state, CHECKSUMS, None) or ((), b"")
    return {
        name: number for name, number in zip(names, struct.unpack(f"<{len(names)}I", packed), strict=True) if number
    }


def is_unedited(row: Any, name: str, cached: int | None) -> bool:
    return name in vars(row) and cached == checksum(_plain(vars(row)[name]))


def differs(row: Any, name: str, stored: object, cached: int) -> bool:
    """Return whether the database has another value. A row that was just created may spell the same one otherwise."""
    if matches(stored, cached, getattr(row._state, FINGERPRINTS, {}).get(name)) or checksum(str(stored)) == cached:
        return False
    if is_unedited(row, name, cached):
        field = row._meta.get_field(name)
        with ignoring(Exception):
            return bool(field.get_prep_value(getattr(row, name)) != field.get_prep_value(stored))
    return True


def key_of(row: Any) -> set[str]:
    return {field.attname for field in getattr(row._meta, "pk_fields", [row._meta.pk])}


def columns_of(row: Any, fields: Iterable[str]) -> list[str]:
    """Return the attributes that hold these fields, such as `shop_id` for `shop`."""
    named = {*fields}
    return [field.attname for field in row._meta.concrete_fields if {field.name, field.attname} & named]


def forget(row: Any, fields: Iterable[str] | None) -> None:
    """Note that these fields, or all, no longer have cached values. The primary key counts while any other does."""
    if not has_checksums(row):
        return
    kept = {}
    if fields is not None:
        columns = {*columns_of(row, fields)} - key_of(row)
        kept = {name: number for name, number in checksums_of(row).items() if name not in columns}
    packed = tuple(kept), struct.pack(f"<{len(kept)}I", *kept.values())
    setattr(row._state, CHECKSUMS, packed if kept else None)
