"""Installs the wrappers through which the checks of edits and writes see the rows of SQLAlchemy."""

from __future__ import annotations

import functools

from sqlalchemy import orm
from sqlalchemy.orm import attributes, collections, persistence, unitofwork

from ..._base.patches import install
from . import bulk_saves, conflicts, edits, flushes, made_sessions, merges


@functools.cache
def watch() -> bool:
    """Guard the edits of each cached row that this process unpickles from now on. Return False if the patch fails."""
    is_installed = False
    with install("sqlalchemy.edits") as patch:
        patch.wrap(orm.InstanceState, "__setstate__", edits.guarding)
        patch.wrap(orm.SessionTransaction, "commit", edits.refusing_unsaved)
        patch.wrap(orm.Session, "flush", edits.refusing_in_autocommit)
        patch.wrap(orm.Session, "_autoflush", edits.noting_autoflush)
        patch.wrap(orm.SessionTransaction, "rollback", edits.discarding)
        for name in "rollback", "expunge_all":  # each way to close a session calls the latter
            patch.wrap(orm.Session, name, edits.discarding)
        for name in "rollback", "close", "remove":
            patch.wrap(orm.scoped_session, name, edits.discarding)
        collection = vars(attributes).get("CollectionAttributeImpl") or vars(attributes)["_CollectionAttributeImpl"]
        patch.wrap(collection, "set", flushes.noting_assignment, takes=("state", "dict_"))
        patch.wrap(collections.InstrumentedList, "__setitem__", flushes.noting_slice)
        patch.wrap(persistence, "_collect_update_commands", flushes.checking, takes=("table", "states_to_update"))
        patch.wrap(unitofwork.UOWTransaction, "execute", flushes.invalidating)
        patch.wrap(orm.Session, "_before_attach", conflicts.making_room, takes=("state",))
        takes = "objects", "return_defaults", "update_changed_only"
        patch.wrap(orm.Session, "bulk_save_objects", bulk_saves.checking, takes=takes)
        for kind in orm.ColumnProperty, orm.RelationshipProperty:
            patch.wrap(kind, "merge", merges.merging_edits, takes=("session", "source_state", "source_dict"))
        is_installed = made_sessions.watch()
    return is_installed
