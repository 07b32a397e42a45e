"""What middleware leaves for a view outside the request: thread-locals and context variables.

Reads of these can't be watched, so a page varies on all that the application's own modules define. Those of libraries
hold connections, spans and the like.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import sys
import threading
from collections.abc import Iterator
from contextvars import ContextVar
from datetime import datetime
from types import FunctionType, MethodType, ModuleType
from typing import Any

from asgiref.local import Local

OF_TENANT_LIBRARIES = re.compile("tenant|^django_scopes")
# These differ for each request, and are kept for logs and metrics.
OF_TELEMETRY = re.compile(
    r"req(uest)?.?(uu)?id|correlation|(^|[\W_])(rid|cid|trace|span|log|logger|logging|start|started|time|timer|timings?"
    r"|count|counter|queries|metrics|stats)([\W_]|$)", re.IGNORECASE)
OF_TOOLS = re.compile(
    r"(^|[\W_])(db|conn|connections?|cursor|engine|pool|client|http|session|lock|loop|cache|parser)([\W_]|$)",
    re.IGNORECASE)


def variables(view_module: str) -> Iterator[tuple[str, Any]]:
    """The names and values of those that are set."""
    for holder in _holders(view_module.partition(".")[0], len(sys.modules)):
        for name, value in _contents(holder).items():
            parts = [(f"{name}.{key}", one) for key, one in value.items()] if type(value) is dict else [(name, value)]
            for path, one in parts:
                if type(one) not in (type(None), datetime, FunctionType, MethodType) and not OF_TELEMETRY.search(path):
                    yield path, one


def names_tool(name: str) -> bool:
    """Is an object of this name a means to make any page, such as a connection?"""
    return bool(OF_TOOLS.search(name))


def _contents(holder: Any) -> dict[str, Any]:
    if isinstance(holder, ContextVar):
        return {holder.name: holder.get(None)}
    if isinstance(holder, Local):
        with contextlib.suppress(AttributeError, TypeError):
            return {name: getattr(holder, name, None) for name in _names_in(holder)}
        return {"Local": holder}        # it has no key, so the page is personal
    return dict(vars(holder))


def _names_in(local: Any) -> list[str]:
    """asgiref has no call for this, and its releases keep them in different ways."""
    storage = local._get_storage() if hasattr(type(local), "_get_storage") else local._storage
    if isinstance(storage, threading.local):
        return list(vars(storage))
    held = storage if isinstance(storage, dict) else storage._data.get({})
    return list(getattr(held, "data", held))


@functools.lru_cache(maxsize=256)
def _holders(package: str, module_count: int) -> list[Any]:
    """`module_count` makes it search again after an import."""
    found = {}
    for name, module in list(sys.modules.items()):
        if type(module) is ModuleType and _is_of_application(name, vars(module).get("__file__") or "", package):
            values = list(vars(module).values())
            classes = [one for one in values if issubclass(type(one), type) and one.__module__ == name]
            values += [value for cls in classes for value in list(vars(cls).values())]
            found |= {id(one): one for one in values if issubclass(type(one), ContextVar | threading.local | Local)}
    return list(found.values())


def _is_of_application(name: str, file: str, package: str) -> bool:
    top = name.partition(".")[0]
    if top in ("django", "peerage") or file.startswith(os.path.dirname(os.__file__)) and "-packages" not in file:
        return False
    settings_package = os.environ.get("DJANGO_SETTINGS_MODULE", "").partition(".")[0]
    is_installed = not file or "-packages" in file
    return top in (package, settings_package) or not is_installed or bool(OF_TENANT_LIBRARIES.search(top))
