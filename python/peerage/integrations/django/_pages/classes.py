"""Identifies the objects on a request by their class or their code, for those that hold no data to tell them apart.

Middleware may give each visitor an object of another class, or another function. A page must then vary on that choice.
"""

from __future__ import annotations

import contextlib
import functools
from types import CodeType, FunctionType

from ...._values.modules import is_made, is_named, module_name, package_of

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
    from ...._safety_net.held import class_digest  # a site with `vary` seldom needs the safety net
    from ...._safety_net.held_parts import KNOWN_LIBRARIES

    return "" if package_of(cls) in KNOWN_LIBRARIES else f" {class_digest(cls).decode()}"


@functools.lru_cache(maxsize=256)
def request_identity(cls: type) -> str:
    """Return the identity of a request's class.

    It is "" for the classes of Django and REST framework, so that WSGI and ASGI workers share their pages.
    """
    return "" if package_of(cls) in FRAMEWORKS and not is_made(cls) else class_identity(cls)


def function_identity(function: object, holder: object) -> str | None:
    """Return the text that identifies a function on a request or view, or None if what it holds is too large."""
    if type(function) is not FunctionType:
        return _readable_digest(function)
    if is_named(function) or getattr(type(holder), function.__name__, None) is function:
        return f"{module_name(function)}.{function.__qualname__}"
    held = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values(), *vars(function).values()]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):       # the variable is not assigned yet
            held.append(cell.cell_contents)
    code = _code_identity(module_name(function), function.__code__)
    return _readable_digest([code, *(None if part is holder else part for part in held)]) if held else code


@functools.lru_cache(maxsize=1024)
def _code_identity(module: str, code: CodeType) -> str | None:
    return _readable_digest((module, code))


def _readable_digest(value: object) -> str | None:
    from ...._safety_net.held import readable_digest

    return readable_digest(value)
