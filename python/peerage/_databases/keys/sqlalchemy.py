"""Implements the interface of models.py for the mapped classes of SQLAlchemy and SQLModel."""

from __future__ import annotations

import contextlib
import functools
import sys
import weakref
from typing import Any

import sqlalchemy
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Mapper, Session, attributes, base
from sqlalchemy.orm.exc import DetachedInstanceError

from ..._base.interruptions import expected
from ..._keys.arguments import field_names
from ..._keys.variants import UncachedError
from . import criteria
from .models import Model
from .versions import DATABASE, IS_NEW

STATE = "_sa_instance_state"
# SQLAlchemy and Pydantic keep their own data in these attributes. An association proxy only mirrors a relationship.
BOOKKEEPING = STATE, "_AssociationProxy_", "__pydantic_fields_set__"
OPTIONAL = "__pydantic_extra__", "__pydantic_private__"  # these are None in a new row, and absent in a loaded one
SCHEMAS = "schema_translate_map"
CRITERIA = "(criteria)"  # the name of an entry in `Model.context`

_addresses: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()  # the URL of each engine


def model_of(cls: type) -> Model | None:
    is_supported = not sqlalchemy.__version__.startswith(("0.", "1.0.", "1.1.", "1.2.", "1.3."))
    mapper: Any = None
    if is_supported and hasattr(cls, "_sa_class_manager"):
        mapper = sqlalchemy.inspect(cls, raiseerr=False)
    if not isinstance(mapper, Mapper):
        return None
    return _MappedModel(cls, mapper)


class _MappedModel(Model):
    def __init__(self, cls: Any, mapper: Mapper[Any]) -> None:
        """Find the table and primary key. A subclass counts as its base's row, unless its inheritance is concrete."""
        root = mapper
        while root.inherits is not None and not root.concrete:
            root = root.inherits
        table = getattr(root.local_table, "fullname", root.class_.__name__)  # a join has no name
        super().__init__(cls, str(table), frozenset(mapper.column_attrs.keys()))
        self._mapper = mapper
        self._key_names = [mapper.get_property_by_column(column).key for column in mapper.primary_key]
        fields: Any = field_names(cls) or getattr(cls, "model_fields", None) or ()
        self._mapped_fields = [name for name in fields if name in self.columns or name in mapper.relationships]
        self.has_related_fields = not self.columns.issuperset(self._mapped_fields)

    @functools.cached_property
    def _relationships(self) -> frozenset[str]:
        return frozenset(self._mapper.relationships.keys())

    @functools.cached_property
    def _dynamic(self) -> frozenset[str]:
        """Return the relationships that never load their rows, and so keep their changes outside the attribute."""
        found = self._mapper.relationships.items()
        return frozenset(name for name, relationship in found if relationship.lazy in ("dynamic", "write_only"))

    def primary_key(self, row: Any) -> list[Any]:
        held = row.__dict__
        return list(getattr(held.get(STATE), "identity", None) or map(held.get, self._key_names))

    def loaded(self, row: Any) -> dict[str, Any]:
        held = super().loaded(row)
        for name in held.keys() - self.columns:
            if name.startswith(BOOKKEEPING) or (held[name] is None and name in OPTIONAL):
                del held[name]
        held.update(self.context(row))
        return held

    def context(self, row: Any) -> dict[str, Any]:
        held = row.__dict__
        state = held[STATE]
        key = state.key
        found = {
            IS_NEW: key is None or state.was_deleted,
            DATABASE: [self._database(state), state.identity_token, *(key[1] if key else ())],
        }
        if state.modified:
            if not state.committed_state.keys() <= held.keys():
                raise UncachedError("an unflushed change of something that it has not loaded")
            for name in self._dynamic.intersection(state.committed_state):
                changes = attributes.get_history(row, name, base.PASSIVE_NO_INITIALIZE)
                found[f"(changes of {name})"] = [list(changes.added), list(changes.deleted)]
        may_be_steered = state.load_options and not self._relationships <= held.keys()
        if may_be_steered and (steering := criteria.steering(state)):
            found[CRITERIA] = list(map(criteria.described, steering))
        return found

    def has_only_columns(self, row: Any) -> bool:
        return not self._relationships and self.columns.issubset(row.__dict__)

    def unloaded(self, row: Any) -> frozenset[str]:
        lacking = super().unloaded(row)
        if self.has_related_fields and self.would_flush(row):  # otherwise the key has loaded these fields
            return lacking.union(name for name in self._mapped_fields if name not in row.__dict__)
        return lacking

    def _database(self, state: Any) -> str | None:
        """Return the address and schemas of the session's database, since tenants may each have their own.

        A detached row gets None: it has no database, and can't load more.
        """
        session = state.session
        if session is None:
            return None
        try:
            bind = self._bind(session, state)
        except expected(Exception):  # the session is unbound, or has shards, which the row's identity token tells apart
            return None
        engine = bind.engine
        options = getattr(session, "execution_options", None)
        schemas = (options if options and SCHEMAS in options else bind.get_execution_options()).get(SCHEMAS)
        if (address := _addresses.get(engine)) is None:
            address = engine.url.render_as_string(hide_password=True).partition("://")[2]
            _addresses[engine] = address
        if schemas:
            return f"{address} {sorted(map(str, schemas.items()))}"
        return address

    def _bind(self, session: Any, state: Any) -> Any:
        """Return the connection through which the row loads, or its engine if the session has not connected yet.

        A session that has its own `get_bind` may rotate among replicas, and an extra call would skew the rotation. So
        `get_bind` is not called if the row can only have come through the one connection of its transaction.
        """
        connections = getattr(session.get_transaction(), "_connections", None)  # keyed by connection and by engine
        if not connections:
            return session.get_bind(self._mapper)
        if type(session).get_bind is not Session.get_bind and session.expire_on_commit and type(state.runid) is int:
            used = {found[0] for found in connections.values()}
            if len(used) == 1 and state.identity_token is None:
                return used.pop()
        bind = session.get_bind(self._mapper)
        if bind in connections:
            return connections[bind][0]
        return bind

    def stand_in(self, value: Any) -> Any:
        adapter = None
        if hasattr(type(value), "_sa_instrumented"):
            adapter = getattr(value, "_sa_adapter", None)
        if adapter is None:
            return NotImplemented
        if isinstance(value, dict):
            return dict(value)
        if isinstance(value, set):
            return set(value)
        return list(adapter)

    def state(self, row: Any) -> Any:
        return row.__dict__.get(STATE)

    def related(self, row: Any) -> list[Any]:
        found: list[Any] = []
        for name, relationship in self._mapper.relationships.items():
            if (held := row.__dict__.get(name)) is not None:
                if relationship.uselist:
                    found += getattr(held, "_sa_adapter", None) or ()
                else:
                    found.append(held)
        return found

    def is_new(self, row: Any) -> bool:
        return self.state(row).key is None

    def is_expired(self, row: Any) -> bool:
        return bool(getattr(self.state(row), "expired", False))

    def load_fields(self, row: Any) -> list[str]:
        held = row.__dict__
        state = self.state(row)
        if state is None or state.key is None:
            return []
        lacking = [name for name in self._mapped_fields if name not in held]
        if lacking and (_is_on_event_loop(state) or self.would_flush(row)):
            for name in lacking:  # a query would fail, or write rows that the caller may not have filled in yet
                with contextlib.suppress(InvalidRequestError):
                    attributes.get_history(row, name, base.PASSIVE_NO_FETCH)
            return [name for name in lacking if name not in held]
        return [name for name in lacking if not _can_read(row, name)]

    def would_flush(self, row: Any) -> bool:
        session = getattr(self.state(row), "session", None)
        if session is None or not session.autoflush or session._flushing:
            return False
        return bool(session.identity_map.check_modified() or session.new or session.deleted)


def _is_on_event_loop(state: Any) -> bool:
    """Return whether the row's session is async and the caller is outside its `run_sync`, where a query would fail."""
    return (
        getattr(state, "async_session", None) is not None
        and not getattr(sys.modules.get("sqlalchemy.util.concurrency"), "in_greenlet", bool)()
    )


def _can_read(row: Any, name: str) -> bool:
    try:
        getattr(row, name)
    except (DetachedInstanceError, InvalidRequestError):
        return False
    return True
