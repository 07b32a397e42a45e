"""Lets a cached function pass for a function, so that tools treat it as they would without the decorator.

A cached function is no Python function, because a hit would then take a step in Python. So it has a function's
attributes, and its `__class__` names that type, which `isinstance` accepts. `type()` still tells the truth.

It must not pass for one where a real function would then take its place, since that lacks the cache's methods:

- A method in its class is no function, as with `functools.lru_cache`. Class decorators and metaclasses wrap each
  function that they find, and `shop.price.invalidate` would no longer get `shop`. Below another decorator, such as
  `property` or `staticmethod`, it is no member itself, and so is a function once the class body has ended.
- Two interfaces of the standard library build a new function from the attributes: the `reducer_override` of a pickler,
  and `create_autospec`. They use the same `isinstance` as other tools, so only the code that asks tells them apart.
  A bound method needs no such exception, and always passes for one (members.py).
"""

from __future__ import annotations

import builtins
import functools
import inspect
import sys
from collections.abc import Mapping
from types import FrameType, FunctionType
from typing import Any, get_origin

from .._native import CachedFunction

OF_FUNCTION = {"__annotations__", "__builtins__", "__closure__", "__code__", "__defaults__", "__globals__",
               "__kwdefaults__"}
# The `__class__` of a method in its class. Pydantic takes a member for a field, unless its class has this module.
CachedMethod = type("CachedMethod", (), {"__module__": "functools"})


def passing_for(kind: type) -> Any:
    """Return the `__class__` property of an object that passes for this kind. A method is never a FunctionType."""

    def apparent_class(self: Any) -> type:
        asker = sys._getframe().f_back
        if asker and _rebuilds(asker):
            return type(self)
        if kind is not CachedMethod and not (kind is FunctionType and _is_method(self, asker)):
            return kind
        # Django asks for the class before it consults its serializers, so no process has to import them in advance.
        if found := getattr(sys.modules.get("django.db.migrations.serializer"), "__dict__", None):
            _let_migrations_name_methods(found.get("Serializer"), found.get("FunctionTypeSerializer"))
        return CachedMethod

    return property(apparent_class)


def _rebuilds(asker: FrameType) -> bool:
    """Return whether this frame belongs to a pickler's hook, or to a module that implements `create_autospec`."""
    autospec = asker.f_globals.get("create_autospec")
    return asker.f_code.co_name == "reducer_override" or (
        type(autospec) is FunctionType and autospec.__globals__ is asker.f_globals)


def running_class_body() -> Mapping[str, object] | None:
    """Return the namespace of the class whose body is calling the decorator, directly or through other functions.

    `__set_name__` would come too late, because a metaclass sees the members before that."""
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        frame = frame.f_back
    return frame.f_locals if frame is not None and "__qualname__" in frame.f_locals else None


def _is_method(cached: Any, asker: FrameType | None) -> bool:
    """Return whether a cached function is a member of the class in whose body it was made.

    While that body runs, or if there was none, the function is a method if its first parameter is named `self`.
    It is no method if it has no parameter, or if the first has another name and a built-in type."""
    if (definition := vars(cached).get("definition")) is None or not definition.signature.parameters:
        return False
    takes_self = bool(definition.signature.parameter_names[:1] == ["self"])
    if definition.class_body is None:
        return takes_self
    if definition.class_body is running_class_body():
        # Pydantic's `computed_field` asks `ismethoddescriptor`, and makes a property only if the answer is no.
        caller = asker.f_back if asker else None
        return takes_self and not (caller and caller.f_code is inspect.ismethoddescriptor.__code__)
    is_member = any(member is cached for member in list(definition.class_body.values()))
    return is_member and (takes_self or not _is_builtin(definition.signature.parameters[0].annotation))


def _is_builtin(annotation: object) -> bool:
    """Return whether an annotation names a built-in class other than `object`, as `int` and `"list[str]"` do."""
    if isinstance(annotation, str):
        annotation = getattr(builtins, annotation.partition("[")[0], None)
    annotation = get_origin(annotation) or annotation
    return isinstance(annotation, type) and annotation.__module__ == "builtins" and annotation is not object


@functools.cache
def _let_migrations_name_methods(registry: Any, serializer: Any) -> None:
    """Let `makemigrations` write a cached method as it writes any other. Both are None during their import."""
    if registry and serializer:
        registry.register(CachedMethod, serializer)


def attribute_of_function(cached: Any, name: str) -> Any:
    """Return an attribute that each function has. This is a `__getattr__`, so `functools.wraps` copies none."""
    definition = vars(cached).get("definition")
    if name not in OF_FUNCTION or definition is None:
        raise AttributeError(f"'function' object has no attribute {name!r}", name=name, obj=cached)
    function = definition.function
    if inspect.isfunction(function) and bool(function.__code__.co_flags & inspect.CO_COROUTINE) == definition.is_async:
        return getattr(function, name)
    if name == "__annotations__":
        return getattr(function, name, {})
    if name == "__globals__":       # where the names in its annotations are
        return getattr(sys.modules.get(function.__module__), "__dict__", {})
    return getattr(_any_async_call if definition.is_async else _any_call, name)


def _any_call(*args: Any, **kwargs: Any) -> None:
    """Lend a function's attributes to a callable that has none, such as a `functools.lru_cache`."""


async def _any_async_call(*args: Any, **kwargs: Any) -> None:
    """Lend them to an async callable, such as the object of `sync_to_async`."""


# The binding's `__class__` reads `_apparent_class`. A subclass would lose the fast call before Python 3.12.
CachedFunction._apparent_class = passing_for(FunctionType)      # type: ignore[attr-defined]
CachedFunction.__getattr__ = attribute_of_function      # type: ignore[attr-defined]
