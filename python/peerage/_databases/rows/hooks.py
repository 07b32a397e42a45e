"""Installs the wrappers through which the checks of edits and writes see the rows of SQLAlchemy."""

from __future__ import annotations

import functools

from sqlalchemy import orm
from sqlalchemy.orm import attributes, collections, persistence, unitofwork

from ..._base.patches import install
from ..listeners import calling
from . import bulk_saves, conflicts, edits, flushes, homes, merges


@functools.cache
def watch() -> bool:
    """Guard the edits of each cached row that this process unpickles from now on. Return False if the patch fails."""
    homes.watch()
    is_installed = False
    with install("sqlalchemy.edits") as patch:
        patch.wrap(orm.InstanceState, "__setstate__", edits.guarding)
        patch.wrap(orm.Session, "_after_attach", calling(after=edits.drop_guard), takes=("state",))
        collection, related = map(_attribute_class, ("CollectionAttributeImpl", "ScalarObjectAttributeImpl"))
        patch.wrap(collection, "fire_append_event", edits.joining_first, takes=("state",))
        patch.wrap(related, "fire_replace_event", edits.joining_first, takes=("state",))
        patch.wrap(collection, "set", flushes.noting_assignment, takes=("state", "dict_"))
        patch.wrap(collections.InstrumentedList, "__setitem__", flushes.noting_slice)
        patch.wrap(persistence, "_collect_update_commands", flushes.checking, takes=("table", "states_to_update"))
        patch.wrap(unitofwork.UOWTransaction, "execute", flushes.invalidating)
        patch.wrap(orm.Session, "_before_attach", conflicts.making_room, takes=("state",))
        takes = "objects", "return_defaults", "update_changed_only"
        patch.wrap(orm.Session, "bulk_save_objects", bulk_saves.checking, takes=takes)
        for kind in orm.ColumnProperty, orm.RelationshipProperty:
            patch.wrap(kind, "merge", merges.merging_edits, takes=("session", "source_state", "source_dict"))
        is_installed = True
    return is_installed


def _attribute_class(name: str) -> object:
    return vars(attributes).get(name) or vars(attributes)[f"_{name}"]  # SQLAlchemy 2.1 has made them private
