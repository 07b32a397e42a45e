"""Implements the interface of models.py for the mapped classes of SQLAlchemy and SQLModel."""

from __future__ import annotations

import contextlib
import sys
import weakref
from typing import Any

import sqlalchemy
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Mapper, attributes, base
from sqlalchemy.orm.exc import DetachedInstanceError

from ..arguments import field_names
from ..variants import UncachedError
from .models import DATABASE, IS_NEW, Model

STATE = "_sa_instance_state"
# SQLAlchemy and Pydantic keep their own data in these attributes. An association proxy only mirrors a relationship.
BOOKKEEPING = STATE, "_AssociationProxy_", "__pydantic_fields_set__"
OPTIONAL = "__pydantic_extra__", "__pydantic_private__"     # these are None in a new row, and absent in a loaded one

_addresses: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()       # the URL of each engine


def model_of(cls: type) -> Model | None:
    is_supported = not sqlalchemy.__version__.startswith(("0.", "1.0.", "1.1.", "1.2.", "1.3."))
    mapper = sqlalchemy.inspect(cls, raiseerr=False) if is_supported and hasattr(cls, "_sa_class_manager") else None
    return _MappedModel(cls, mapper) if isinstance(mapper, Mapper) else None


class _MappedModel(Model):
    def __init__(self, cls: Any, mapper: Mapper[Any]) -> None:
        """Find the table and primary key. A subclass counts as its base's row, unless its inheritance is concrete."""
        root = mapper
        while root.inherits is not None and not root.concrete:
            root = root.inherits
        table = getattr(root.local_table, "fullname", root.class_.__name__)     # a join has no name
        super().__init__(cls, str(table), frozenset(mapper.column_attrs.keys()))
        self._mapper = mapper
        self._key_names = [mapper.get_property_by_column(column).key for column in mapper.primary_key]
        fields: Any = field_names(cls) or getattr(cls, "model_fields", None) or ()
        self._mapped_fields = [name for name in fields if name in self.columns or name in mapper.relationships]
        self.has_related_fields = not self.columns.issuperset(self._mapped_fields)

    def primary_key(self, row: Any) -> list[Any]:
        held = row.__dict__
        return list(getattr(held.get(STATE), "identity", None) or map(held.get, self._key_names))

    def loaded(self, row: Any) -> dict[str, Any]:
        state = row.__dict__[STATE]
        held = {name: value for name, value in super().loaded(row).items()
                if not name.startswith(BOOKKEEPING) and not (value is None and name in OPTIONAL)}
        if state.modified and not state.committed_state.keys() <= held.keys():
            raise UncachedError("an unflushed change of something that it has not loaded")
        held[IS_NEW] = state.key is None or state.was_deleted
        held[DATABASE] = [self._database(state.session), state.identity_token, *(state.identity or ())]
        return held

    def _database(self, session: Any) -> str | None:
        """Return the address and schemas of the session's database, since tenants may each have their own.

        A detached row gets None: it has no database, and can't load more.
        """
        if session is None:
            return None
        try:
            bind = session.get_bind(self._mapper)
        except Exception:       # the session is unbound, or has shards, which the row's identity token tells apart
            return None
        engine, schemas = bind.engine, bind.get_execution_options().get("schema_translate_map")
        if (address := _addresses.get(engine)) is None:
            address = _addresses[engine] = engine.url.render_as_string(hide_password=True).partition("://")[2]
        return f"{address} {sorted(map(str, schemas.items()))}" if schemas else address

    def stand_in(self, value: Any) -> Any:
        adapter = getattr(value, "_sa_adapter", None) if hasattr(type(value), "_sa_instrumented") else None
        if adapter is None:
            return NotImplemented
        return dict(value) if isinstance(value, dict) else set(value) if isinstance(value, set) else list(adapter)

    def state(self, row: Any) -> Any:
        return row.__dict__.get(STATE)

    def related(self, row: Any) -> list[Any]:
        found: list[Any] = []
        for name, relationship in self._mapper.relationships.items():
            if (held := row.__dict__.get(name)) is not None:
                found += getattr(held, "_sa_adapter", None) or () if relationship.uselist else [held]
        return found

    def is_new(self, row: Any) -> bool:
        return self.state(row).key is None

    def is_expired(self, row: Any) -> bool:
        return bool(getattr(self.state(row), "expired", False))

    def load_fields(self, row: Any) -> list[str]:
        held, state = row.__dict__, self.state(row)
        if state is None or state.key is None:
            return []
        lacking = [name for name in self._mapped_fields if name not in held]
        if lacking and _is_on_event_loop(state):
            for name in lacking:        # a query would fail here, and its autoflush would roll the session back
                with contextlib.suppress(InvalidRequestError):
                    attributes.get_history(row, name, base.PASSIVE_NO_FETCH)
            return [name for name in lacking if name not in held]
        return [name for name in lacking if not _can_read(row, name)]


def _is_on_event_loop(state: Any) -> bool:
    """Return whether the row's session is async and the caller is outside its `run_sync`, where a query would fail."""
    return getattr(state, "async_session", None) is not None and not getattr(sys.modules.get(
        "sqlalchemy.util.concurrency"), "in_greenlet", bool)()


def _can_read(row: Any, name: str) -> bool:
    try:
        getattr(row, name)
    except (DetachedInstanceError, InvalidRequestError):
        return False
    return True
