"""Finds out which module a class or function comes from, and whether that belongs to a library."""

from __future__ import annotations

import functools
import os
import pathlib
import sys
from typing import Any

from .._base.moved import stored_module

# These are bits of `type.__flags__`.
HEAP_TYPE = 1 << 9
IMMUTABLE_TYPE = 1 << 8


def module_name(named: Any) -> str:
    """Return the name of the module by which all processes know a function or class.

    Every started script is `__main__`, so a script goes by its file's name: `app` for `python app.py`.
    """
    name = stored_module(named)
    if name not in ("__main__", "__mp_main__"):  # multiprocessing uses the second name in its children
        return name
    main = sys.modules.get(name)
    spec = getattr(main, "__spec__", None)
    file = getattr(main, "__file__", None)
    if spec is not None:  # python -m app
        return str(spec.name)
    return pathlib.Path(file).stem if file else "__main__"


def is_named(named: Any) -> bool:
    """Return whether looking up the qualified name of a function or class in its module finds this very object."""
    found = sys.modules.get(named.__module__)
    for name in named.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is named


@functools.lru_cache(maxsize=1024)
def is_made(cls: Any) -> bool:
    """Return whether the class can't be found by its name, as when a function has made it.

    Other classes may then have the same name.
    """
    cls = getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or cls
    is_python = cls.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE and cls.__module__ != "unittest.mock"
    return is_python and not is_named(cls)


def package_of(cls: type) -> str:
    return str(cls.__module__).partition(".")[0]  # `__module__` is a descriptor on Cython's function type


def is_of_library(cls: type) -> bool:
    """Return whether the class belongs to Python or an installed package, so the application can't add a method."""
    package = package_of(cls)
    file = str(getattr(sys.modules.get(package), "__file__", None) or "")
    is_of_python = package in sys.stdlib_module_names and (not file or file.startswith(os.path.dirname(os.__file__)))
    return is_of_python or "-packages" in file
