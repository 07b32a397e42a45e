"""Supports cached functions as members of classes: bound methods, class methods, static methods and properties."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from types import MethodType
from typing import Any

from .likeness import passing_for

METHODS_OF_A_CALL = "key", "lookup", "peek", "refresh", "invalidate", "ainvalidate"
OUTDATING = "refresh", "invalidate", "ainvalidate"


class _OfFunction(str):
    """A class's own `__doc__` or `__module__`, in place of which its instances have that of their function."""

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        if instance is None:
            return str(self)
        return getattr(instance.__func__, self._name)


class _Operation(functools.partial):  # type: ignore[type-arg]
    """`invalidate` or the like as a method of a `BoundFunction`, whose object it passes on."""

    def __call__(self, bound: BoundFunction, /, *args: Any, **kwargs: Any) -> Any:
        return self.func(bound.__self__, *args, **kwargs)


class BoundFunction:
    """A cached method of an object. Unlike Python's bound method, it passes the object to `invalidate` and the like."""

    __slots__ = ("__func__", "__self__", "__weakref__")
    __class__ = property(lambda self: MethodType)  # type: ignore[assignment, unused-ignore]
    __doc__ = _OfFunction(__doc__)
    __module__ = _OfFunction(__name__)

    def __init__(self, function: Any, instance: Any) -> None:
        self.__func__ = function
        self.__self__ = instance

    @property
    def __call__(self) -> MethodType:
        """Python's own bound method, from which `mock` reads the parameters."""
        return MethodType(self.__func__, self.__self__)

    def __getattr__(self, name: str) -> Any:
        found = getattr(self.__func__, name)
        if name == "__wrapped__":  # from which `inspect.signature` reads the parameters
            return MethodType(found, self.__self__)
        if name in METHODS_OF_A_CALL:
            # A mock with autospec copies only real methods, and `copy` looks one up by its name on its `__self__`.
            operation = _Operation(found)
            vars(operation).update(__name__=name, __doc__=found.__doc__)
            return MethodType(operation, self)
        return found

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, MethodType):
            return NotImplemented
        return self.__self__ is other.__self__ and self.__func__ is other.__func__

    def __hash__(self) -> int:
        return hash(self.__call__)

    def __reduce__(self) -> tuple[Any, ...]:
        return getattr, (self.__self__, self.__func__.__name__)


class CachedStaticMethod:
    """What the name of a cached static method stands for in its class."""

    __class__ = passing_for(staticmethod)
    __doc__ = _OfFunction(__doc__)
    __module__ = _OfFunction(__name__)

    def __init__(self, function: Any) -> None:
        """Take a function as `staticmethod` does, because class decorators build `type(member)(wrapper)`."""
        self.__func__ = function

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        return self.__func__

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.__func__(*args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "__func__"), name)  # a copy has no function at first

    def __dir__(self) -> Iterable[str]:
        return {*object.__dir__(self), *vars(self.__func__)}


class CachedClassMethod(CachedStaticMethod):
    """The same for a class method. Its class is an argument like any other."""

    __class__ = passing_for(classmethod)
    __doc__ = _OfFunction(__doc__)
    __module__ = _OfFunction(__name__)

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        return BoundFunction(self.__func__, owner or type(instance))


class CachedProperty(property):
    """Exposes the methods of its cached getter on a property, as in `Product.label.invalidate(product)`."""

    def __init__(self, fget: Any = None, fset: Any = None, fdel: Any = None, doc: str | None = None) -> None:
        """Take what `property` takes, because class decorators build `type(member)(fget=wrapper, ...)`."""
        super().__init__(fget, fset, fdel, doc)
        if doc is not None:  # or this class's docstring would hide it
            self.__doc__ = doc
        self.__module__ = getattr(fget, "__module__", __name__)  # doctest leaves out the members of other modules

    def __getattr__(self, name: str) -> Any:
        if name not in getattr(getattr(self.fget, "definition", None), "methods", ()):
            raise AttributeError(f"'property' object has no attribute {name!r}")
        return getattr(self.fget, name)


# Class decorators that choose by the name of a member's class, as beartype does, would reject it under its own.
CachedProperty.__module__ = property.__module__
CachedProperty.__name__ = property.__name__


def cache_property(given: Any, decorate: Callable[[Any], Any]) -> Any:
    """Return a property of the same kind as `given`, whose getter is cached."""
    if type(given) is property:
        return CachedProperty(decorate(given.fget), given.fset, given.fdel, given.__doc__)
    getter = decorate(given.fget if isinstance(given, property) else getattr(given, "real_func", given.func))
    has_accessors = isinstance(given, property) and (given.fset or given.fdel)
    if has_accessors:
        other = type(given)(getter, given.fset, given.fdel)
    else:
        other = type(given)(getter)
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
