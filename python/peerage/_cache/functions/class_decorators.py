"""Deals with class decorators and metaclasses that wrap each function of a class, as in a check of permissions.

They wrap a cached member too. Its wrapper gets copies of `invalidate` and the like, to which Python binds no object.
Nothing reports the wrapping, so it is looked for when the function is used, and then makes the class bind the object
again.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Iterable
from types import FunctionType
from typing import Any

from ..._base.warn_once import warn_once
from ..._keys.markers import may_read
from .members import METHODS_OF_A_CALL, BoundFunction, CachedClassMethod


class ClassDecoration:
    """Follows what a class decorator does with one cached function. likeness.py reports who looks at it."""

    def __init__(self, definition: Any) -> None:
        self._definition = definition
        self._class = str((definition.class_body or {}).get("__qualname__"))
        self.member_name = ""  # its name in the class, once it may have been wrapped
        self._first_types: set[str] = set()  # the classes of the first arguments of its calls
        self._takes_second_object = False

    def expect_wrapper(self, name: str) -> None:
        """Prepare `invalidate` and the like for being copied, because the member has passed for a function."""
        if not self.member_name:
            self.member_name = name
            definition = self._definition
            for operation in set(METHODS_OF_A_CALL).intersection(definition.methods):
                if vars(definition.cached).get(operation) == getattr(definition, operation):  # or it is mocked
                    setattr(definition.cached, operation, self._tolerant(operation))

    def note_call(self, args: tuple[Any, ...]) -> None:
        """Learn from a call that has missed what a complete list of arguments looks like."""
        if self.member_name and args:
            self._first_types.add(type(args[0]).__qualname__)
            self._takes_second_object |= any(map(self._is_object, args[1:2]))
            self._bind(classes_of(args[0]))

    def _bind(self, classes: Iterable[type]) -> bool:
        """Make the function's wrappers in these classes bind their object. Return whether there are any."""
        has_any = False
        for cls in classes:
            member = vars(cls).get(self.member_name)
            if type(member) is FunctionType and vars(member).get("definition") is self._definition:
                type.__setattr__(cls, self.member_name, member := _Binding(member))
            elif type(member) is classmethod and getattr(member.__func__, "definition", None) is self._definition:
                type.__setattr__(cls, self.member_name, member := _ClassBinding(member.__func__))
            has_any |= type(member) in (_Binding, _ClassBinding)
        return has_any

    def _tolerant(self, operation: str) -> Callable[..., Any]:
        """Return a version of `invalidate` or the like that notices if its object is missing, or is there twice."""

        def call(*args: Any, **kwargs: Any) -> Any:
            if self._may_repeat_object(args, kwargs):
                if args[1] is args[0] or not self._fits(args, kwargs):
                    return original(*args[1:], **kwargs)
                if operation.endswith("invalidate"):
                    return getattr(self._definition, f"{operation}_all")()
            if not self._may_lack_object(args, kwargs):
                return original(*args, **kwargs)
            is_certain = not self._fits(args, kwargs, is_whole=True)
            if is_certain and not self._needs_object(operation):
                return original(None, *args, **kwargs)
            problem = (
                f"{self._definition.origin[1]}.{operation}() has got no object, because a class decorator has "
                "wrapped the method, as a check of permissions must. Call it on the class, and pass the object "
                "first"
            )
            if operation.endswith("invalidate"):
                warn_once(f"{problem}. This call deletes the results of all objects")
                return getattr(self._definition, f"{operation}_all")()
            if operation == "refresh" and not is_certain:  # it may miss the result that was meant
                warn_once(f"{problem}. This call takes its first argument for the object, and deletes all results")
                return self._refresh_alone(args, kwargs)
            warn_once(problem)
            if is_certain:
                raise TypeError(problem)
            return original(*args, **kwargs)

        async def acall(*args: Any, **kwargs: Any) -> Any:
            return await call(*args, **kwargs)

        original = getattr(self._definition, operation)
        return functools.wraps(original)(acall if inspect.iscoroutinefunction(original) else call)

    def _refresh_alone(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Delete all results of the function, and then refresh one."""

        async def arefresh() -> Any:
            await definition.ainvalidate_all()
            return await definition.refresh(*args, **kwargs)

        definition = self._definition
        if definition.is_async:
            return arefresh()
        definition.invalidate_all()
        return definition.refresh(*args, **kwargs)

    def _needs_object(self, operation: str) -> bool:
        """Return whether the object is part of the key, or the operation may run code that reads it."""
        definition = self._definition
        if (name := definition.signature.parameters[0].name) not in definition.signature.ignored:
            return True
        return operation in ("refresh", "lookup") and bool(definition.session or may_read(definition.function, name))

    def _may_repeat_object(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
        """Return whether the application may have passed an object, or None for it, after the one that was bound."""
        if self._takes_second_object and self._fits(args, kwargs):
            return False
        return (
            len(args) > 1
            and (args[1] is None or self._is_object(args[1]))
            and self._fits(args[1:], kwargs, is_whole=True)
            and self._bind(classes_of(args[0]))
        )

    def _may_lack_object(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
        if (args and self._may_come_first(args[0])) or not self._fits((None, *args), kwargs):
            return False
        cls: object = sys.modules.get(self._definition.class_body.get("__module__"))
        for name in self._class.split("."):
            cls = getattr(cls, name, None)
        return not isinstance(cls, type) or self._bind(_with_subclasses(cls))  # a local class can't be looked up

    def _may_come_first(self, value: object) -> bool:
        """Return whether the first parameter takes such a value, to judge by its class, annotation or past calls."""
        annotation = self._definition.signature.parameters[0].annotation
        name = type(value).__qualname__
        return value is None or self._is_object(value) or annotation in (type(value), name) or name in self._first_types

    def _is_object(self, value: object) -> bool:
        return any(cls.__qualname__ == self._class for cls in classes_of(value))

    def _fits(self, args: tuple[Any, ...], kwargs: dict[str, Any], *, is_whole: bool = False) -> bool:
        signature = inspect.Signature(self._definition.signature.parameters)
        try:
            (signature.bind if is_whole else signature.bind_partial)(*args, **kwargs)
        except TypeError:
            return False
        return True


class _Binding:
    """Stands in a class for the wrapper of a cached function, and binds it as the cached function would be bound."""

    __class__ = property(lambda self: FunctionType)  # type: ignore[assignment, unused-ignore]

    def __init__(self, wrapper: FunctionType) -> None:
        functools.update_wrapper(self, wrapper)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return self.__wrapped__
        return BoundFunction(self.__wrapped__, instance)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.__wrapped__(*args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "__wrapped__"), name)


class _ClassBinding(CachedClassMethod):
    """The same for the wrapper of a class method."""


def classes_of(value: object) -> tuple[type, ...]:
    """Return the classes in which a method may be defined that gets this value as its `self` or `cls`."""
    return (*type(value).__mro__, *(value.__mro__ if issubclass(type(value), type) else ()))  # type: ignore[attr-defined]


def _with_subclasses(cls: type) -> list[type]:
    subclasses: list[type] = type.__subclasses__(cls)
    return [cls, *(each for subclass in subclasses for each in _with_subclasses(subclass))]
