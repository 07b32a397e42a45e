"""Finds the values that middleware leaves for a view outside the request, in thread-locals and context variables.

Reads of these can't be watched, so a page varies on all such variables that the application's own modules define. The
variables of libraries hold connections, spans and the like.
"""

from __future__ import annotations

import contextlib
import functools
import re
import sys
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from datetime import datetime
from types import FunctionType, MethodType, SimpleNamespace
from typing import Any, NamedTuple
from uuid import UUID
from weakref import WeakKeyDictionary

from asgiref.local import Local
from django.db import connections
from django.db.models import Model
from django.utils.functional import SimpleLazyObject

from ..._base.interruptions import expected
from ..._base.signatures import closure_of
from ..._values.modules import is_made, module_name, package_of
from ..._values.unwrapping import base_of
from ..application import is_of_application
from . import tools
from .held import class_digest, readable_digest
from .held_parts import own_attributes, shows_state, stand_in_for
from .telemetry import is_now, is_telemetry

NAME_THREADS = threading, threading.get_ident, threading.current_thread
THREAD_ATTRIBUTES = {*vars(threading.Thread()), "_raw_ident"}  # every Thread has these; gevent adds `_raw_ident`
IDENTIFIERS = str, int, dict, type, UUID, Model, SimpleNamespace, SimpleLazyObject
FUNCTIONS = FunctionType, MethodType
OPENED_MAX = 32  # at most this many objects in one variable are split into their members
# These functions read the contents of other libraries' thread-locals.
LOCALS: dict[tuple[str, str], Callable[[Any], dict[str, Any]]] = {
    ("gevent", "local"): lambda local: dict(local.__dict__),
    ("sqlalchemy", "scoped_session"): lambda local: {"session": local.registry()} if local.registry.has() else {},
    ("werkzeug", "Local"): lambda local: dict(iter(local)),
    ("werkzeug", "LocalStack"): lambda local: {"stack": local.top},
}
CLIENT_PACKAGES = {"botocore", "httpx", "pymongo", "redis", "requests", "sqlite3"}
TOOL_NAMES = re.compile(
    r"(^|[\W_])(db|conn|connections?|cursor|engine|pool|client|http|session|lock|loop|cache|parser)([\W_]|$)",
    re.IGNORECASE,
)


class ByThread(NamedTuple):
    """Names a dict of the application that may have an entry for each thread."""

    name: str
    table: Any


def variables(view_module: str) -> tuple[str, list[tuple[str, Any]]]:
    """Return the addresses of the databases, and the names and values of the context's variables that are set."""
    addresses, tenants = _of_connections()
    found: list[tuple[str, Any]] = []
    for held in (*map(_contents, _holders(view_module.partition(".")[0], len(sys.modules))), _of_thread(), tenants):
        for name, value in held.items():
            if type(value) is dict:
                parts = [(f"{name}.{key}", part) for key, part in value.items()]
            else:
                parts = [(name, value)]
            for path, part in parts:
                if part is not None and not is_telemetry(path, part):
                    found += _members(path, part, {})
    return addresses, found


def _members(name: str, value: Any, seen: dict[int, str]) -> Iterator[tuple[str, Any]]:
    """Yield a variable's name and value, or its members one by one if it is a dataclass, namespace or function.

    Such an object may hold the request next to the values that matter.
    """
    cls = type(value)
    is_bundle = cls is SimpleNamespace or (hasattr(cls, "__dataclass_fields__") and base_of(cls) is None)
    if is_now(value):
        if issubclass(cls, datetime):
            yield name, value.tzinfo and (str(value.tzinfo), value.utcoffset())
    elif id(value) in seen:
        yield name, seen[id(value)]
    elif not (is_bundle or cls in FUNCTIONS) or hasattr(cls, "__cache_key__") or len(seen) >= OPENED_MAX:
        yield name, value
    else:
        seen[id(value)] = name
        yield name, _code_of(value)
        for member, part in (own_attributes(value) if is_bundle else _closed_over(value)).items():
            yield from _members(f"{name}.{member}", part, seen)


def _code_of(value: object) -> str | None:
    """Return a text that identifies a function, or the class of a namespace or dataclass, without the members."""
    if type(value) is FunctionType:
        return readable_digest((module_name(value), value.__code__))
    cls: type = type(value)
    if cls in (SimpleNamespace, MethodType):
        return str(cls.__qualname__)
    return f"{module_name(cls)}.{cls.__qualname__} {class_digest(cls).decode() if is_made(cls) else ''}"


def _closed_over(function: Any) -> dict[str, Any]:
    if type(function) is MethodType:
        return {"__self__": function.__self__, "__func__": function.__func__}
    held = {f"default {at}": default for at, default in enumerate(function.__defaults__ or ())}
    return held | closure_of(function) | (function.__kwdefaults__ or {})


def tool_digest(name: str, value: Any) -> str | None:
    """Return the digest of a library's connection, pool or the like whose options can be read, or else None.

    Objects of the application's own classes get None, since its `client` may be a customer.
    """
    cls: Any = type(value)
    is_client = package_of(cls) in CLIENT_PACKAGES or tools.has_session(cls)
    is_readable = shows_state(cls) or tools.stand_in_for(cls) or stand_in_for(cls) or tools.is_lock(cls)
    is_tool = (is_client or TOOL_NAMES.search(name)) and is_readable and not is_of_application(cls.__module__)
    return readable_digest(value) if is_tool else None


def _reader_of(cls: Any) -> Callable[[Any], dict[str, Any]] | None:
    return next(filter(None, (LOCALS.get((package_of(base), base.__name__)) for base in cls.__mro__)), None)


def _contents(holder: Any) -> dict[str, Any]:
    cls: Any = type(holder)
    if read := _reader_of(cls):
        try:
            return read(holder)
        except expected(Exception):  # for example, the scope exists only in a task
            return {}
    if isinstance(holder, ContextVar):
        return {holder.name: holder.get(None)}
    if isinstance(holder, ByThread):
        by_id = None
        if type(holder.table) is not WeakKeyDictionary:
            by_id = holder.table.get(threading.get_ident())
        return {holder.name: holder.table.get(threading.current_thread()) if by_id is None else by_id}
    if isinstance(holder, Local):
        with contextlib.suppress(AttributeError, TypeError):
            return {name: getattr(holder, name, None) for name in _names_in(holder)}
        return {"Local": holder}  # a Local has no key, so the page is not shared
    return dict(vars(holder))


def _of_thread() -> dict[str, Any]:
    """Return the attributes that the application, and not Python or a library, has set on the current Thread."""
    thread = threading.current_thread()
    if vars(thread).keys() <= THREAD_ATTRIBUTES:
        return {}
    is_plain = type(thread).__module__ in ("threading", "gevent.threading")
    return {
        name: value
        for name, value in vars(thread).copy().items()
        if name not in THREAD_ATTRIBUTES
        and "__" not in name
        and (is_plain or "tenant" in name)
        and (issubclass(type(value), IDENTIFIERS) or is_of_application(type(value).__module__))
    }


def _of_connections() -> tuple[str, dict[str, Any]]:
    """Return the addresses of all databases, and the tenants of the open connections.

    Middleware may choose a tenant's schema on a connection, as django-tenants does, or another database.
    """
    settings = connections.settings.copy()
    tenants = {}
    for connection in connections.all(initialized_only=True):
        settings[connection.alias] = connection.settings_dict
        held = vars(connection)
        if "schema_name" in held or "tenant" in " ".join(held):
            tenants[f"tenant of {connection.alias}"] = held.get("schema_name") or {
                name: value for name, value in held.items() if "tenant" in name
            }
    addresses = []
    for alias, options in settings.items():
        addresses.append((alias, options.get("HOST"), options.get("PORT"), options.get("NAME"), options.get("USER")))
    addresses.sort()
    return ascii(addresses), tenants


def _names_in(local: Any) -> list[str]:
    """Return the names of the attributes in a Local of asgiref.

    asgiref has no API for this, and its releases store the attributes in different ways.
    """
    if hasattr(type(local), "_get_storage"):
        storage = local._get_storage()
    else:
        storage = local._storage
    if isinstance(storage, threading.local):
        return list(vars(storage))
    if isinstance(storage, dict):
        held = storage
    else:
        held = storage._data.get({})
    return list(getattr(held, "data", held))


@functools.lru_cache(maxsize=256)
def _holders(package: str, module_count: int) -> list[Any]:
    """Return the thread-locals, context variables and per-thread dicts in the application's modules.

    `module_count` is only part of the cache key, so that the search is repeated after an import.
    """
    found: dict[int, Any] = {}
    for name, module in sys.modules.copy().items():
        if is_of_application(name, package):
            values = list(vars(module).values())
            classes = [value for value in values if issubclass(type(value), type) and value.__module__ == name]
            values += [value for cls in classes for value in list(vars(cls).values())]
            values += [value for owner in values for value in _attributes(owner, package)]
            found |= {id(value): value for value in values if _is_local(type(value))}
            if any(value is tool for value in values for tool in NAME_THREADS):
                found |= {id(entry.table): entry for holder in (module, *classes) for entry in _tables(holder)}
    return list(found.values())


def _is_local(cls: Any) -> bool:
    return issubclass(cls, ContextVar | threading.local | Local) or _reader_of(cls) is not None


def _tables(holder: Any) -> list[ByThread]:
    return [
        ByThread(name, table)
        for name, table in vars(holder).copy().items()
        if type(table) in (dict, defaultdict, WeakKeyDictionary) and not name.startswith("__")
    ]


def _attributes(value: Any, package: str) -> list[Any]:
    """Return the attribute values of a namespace, or of an object of the application's own classes."""
    cls = type(value)
    if not issubclass(cls, type) and (cls is SimpleNamespace or is_of_application(cls.__module__, package)):
        with contextlib.suppress(AttributeError):
            return list(object.__getattribute__(value, "__dict__").values())
    return []
