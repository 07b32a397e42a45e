"""Identifies the objects on a request by their class or their code, if they hold no data that tells them apart.

Middleware may give each visitor an object of another class, or another function. A page must then vary on that choice.
"""

from __future__ import annotations

import contextlib
import functools
from types import CodeType, FunctionType, MethodType

from django.conf import settings

from ...._values.modules import is_made, is_named, module_name, package_of
from ...._values.variable_uses import ATTRIBUTE_READS, uses_of

FRAMEWORKS = "django", "rest_framework"


@functools.lru_cache(maxsize=1024)
def class_identity(cls: type) -> str:
    """Return the text that identifies a class in all workers."""
    return f"{module_name(cls)}.{cls.__qualname__}{contents_of_class(cls)}"


@functools.lru_cache(maxsize=1024)
def contents_of_class(cls: type) -> str:
    """Return a digest of a class that a function has made, or "" for any other class.

    Several such classes may have the same name, so the name alone does not identify them.
    """
    if not is_made(cls):
        return ""
    from ...._adapters.safety_net.held import class_digest  # a site with `vary` seldom needs the safety net
    from ...._adapters.safety_net.held_parts import KNOWN_LIBRARIES

    if package_of(cls) in KNOWN_LIBRARIES:
        return ""
    return f" {class_digest(cls).decode()}"


@functools.lru_cache(maxsize=256)
def request_identity(cls: type) -> str:
    """Return the identity of a request's class.

    It is "" for the classes of Django and REST framework, so that WSGI and ASGI workers share their pages.
    """
    if package_of(cls) in FRAMEWORKS and not is_made(cls):
        return ""
    return class_identity(cls)


def function_identity(function: object, holder: object) -> str | None:
    """Return the text that identifies a function on a request or view, or None if what it holds is too large."""
    if type(function) is MethodType and (code := _code_of_method(function.__func__)):
        owner = function.__self__
        if (used := _used_part(owner, code, code.co_varnames[0])) is not owner:
            method = function_identity(function.__func__, holder)
            return method and _readable_digest([method, used])
    if type(function) is not FunctionType:
        return _readable_digest(function)
    if is_named(function) or getattr(type(holder), function.__name__, None) is function:
        return f"{module_name(function)}.{function.__qualname__}"
    held = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values(), *vars(function).values()]
    for variable, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # the variable is not assigned yet
            held.append(_used_part(cell.cell_contents, function.__code__, variable))
    source = _code_identity(module_name(function), function.__code__)
    if held:
        return _readable_digest([source, *(None if part is holder else part for part in held)])
    return source


def _used_part(value: object, code: CodeType, variable: str) -> object:
    """Return the attributes of a middleware object that this code reads. Return any other value whole.

    Its other attributes, such as a counter, may change with each request."""
    cls: type = type(value)
    is_middleware = f"{cls.__module__}.{cls.__qualname__}" in (settings.MIDDLEWARE or ()) and hasattr(value, "__dict__")
    if not is_middleware or (names := _attributes_read(cls, code, variable)) is None:
        return value
    return class_identity(cls), {name: vars(value)[name] for name in sorted(names & vars(value).keys())}


@functools.lru_cache(maxsize=256)
def _attributes_read(cls: type, code: CodeType, variable: str) -> set[str] | None:
    """Return the attributes of an object that this code reads, also through its methods. None means any of them."""
    names: set[str] = set()
    waiting = [uses_of(code, variable)]
    while waiting:
        uses = waiting.pop()
        if uses is None or any(use.opname not in ATTRIBUTE_READS for use in uses):
            return None
        for name in {use.argval for use in uses} - names:
            names.add(name)
            member = next((vars(base)[name] for base in cls.__mro__ if name in vars(base)), None)
            if hasattr(type(member), "__get__") or hasattr(cls, "__getattr__"):
                method = _code_of_method(getattr(member, "fget", member))
                waiting.append(method and uses_of(method, method.co_varnames[0]))
    return names


def _code_of_method(function: object) -> CodeType | None:
    """Return the code of a function that reaches its object only through its first parameter."""
    code = None
    if type(function) is FunctionType:
        code = function.__code__
    if code and code.co_argcount and "super" not in code.co_names:
        return code
    return None


@functools.lru_cache(maxsize=1024)
def _code_identity(module: str, code: CodeType) -> str | None:
    return _readable_digest((module, code))


def _readable_digest(value: object) -> str | None:
    from ...._adapters.safety_net.held import readable_digest

    return readable_digest(value)
