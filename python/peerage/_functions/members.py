"""Supports cached functions as members of classes: as the getter of a property, and in a model of SQLModel."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Iterable
from typing import Any

OUTDATING = "refresh", "invalidate", "ainvalidate"


class CachedProperty(property):
    """Exposes the methods of its cached getter on a property, as in `Product.label.invalidate(product)`."""

    def __getattr__(self, name: str) -> Any:
        if name not in getattr(getattr(self.fget, "definition", None), "methods", ()):
            raise AttributeError(f"'property' object has no attribute {name!r}")
        return getattr(self.fget, name)


def cache_property(given: Any, decorate: Callable[[Any], Any]) -> Any:
    """Return a property of the same kind as `given`, whose getter is cached."""
    if type(given) is property:
        made = CachedProperty(decorate(given.fget), given.fset, given.fdel)
        made.__doc__ = given.__doc__
        return made
    getter = decorate(given.fget if isinstance(given, property) else getattr(given, "real_func", given.func))
    has_accessors = isinstance(given, property) and (given.fset or given.fdel)
    other = type(given)(getter, given.fset, given.fdel) if has_accessors else type(given)(getter)
    for name in getter.definition.methods:
        method = getattr(getter, name)
        setattr(other, name, _forgetting(other, method) if name in OUTDATING else method)
    return other


def _forgetting(member: Any, method: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `invalidate` or `refresh`, so that it also drops the value that a `cached_property` keeps in the object."""

    @functools.wraps(method)
    def forget_and_call(instance: Any, /) -> Any:
        for name in [name for base in type(instance).__mro__ for name, found in vars(base).items() if found is member]:
            getattr(instance, "__dict__", {}).pop(name, None)
        return method(instance)

    return forget_and_call


def tell_sqlmodel(kind: type) -> None:
    """Allow a cached method of this type in the models of SQLModel, which would otherwise take it for a field.

    Pydantic copies the option `ignored_types` from the bases of each new class, so all present models get it."""
    base = getattr(sys.modules.get("sqlmodel.main"), "SQLModel", None)
    if base is not None and kind not in base.model_config.get("ignored_types", ()):
        for model in _with_subclasses(base):
            model.model_config["ignored_types"] = (*model.model_config.get("ignored_types", ()), kind)


def _with_subclasses(base: Any) -> Iterable[Any]:
    return {base, *(found for subclass in base.__subclasses__() for found in _with_subclasses(subclass))}
