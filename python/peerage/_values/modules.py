"""Where classes and functions come from, as it stands in keys."""

from __future__ import annotations

import functools
import pathlib
import sys
from typing import Any

# The libraries whose objects `held_parts.py` and `tools.py` describe. An application may be installed beside them.
KNOWN_LIBRARIES = {
    "botocore", "dateutil", "django", "jinja2", "msgspec", "numpy", "pandas", "peerage", "pydantic_core", "pytz",
    "sqlalchemy", "werkzeug", "yarl"}


def module_name(named: Any) -> str:
    """The module from which other processes import a function or class. The script that was started is
    `__main__`, and so is every other script, so it goes by its file's name: `app` for `python app.py`."""
    name: str = named.__module__
    if name not in ("__main__", "__mp_main__"):     # the latter in a process of multiprocessing
        return name
    main = sys.modules.get(name)
    spec, file = getattr(main, "__spec__", None), getattr(main, "__file__", None)
    if spec is not None:                            # python -m app
        return str(spec.name)
    return pathlib.Path(file).stem if file else "__main__"


@functools.lru_cache(maxsize=1024)
def is_installed(cls: Any) -> bool:
    return "-packages" in (getattr(sys.modules.get(cls.__module__), "__file__", None) or "")


def is_of_known_library(cls: type) -> bool:
    return package_of(cls) in KNOWN_LIBRARIES


def is_named(named: Any) -> bool:
    """Does its name find this very function or class in its module?"""
    found = sys.modules.get(named.__module__)
    for name in named.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is named


def package_of(cls: type) -> str:
    return str(cls.__module__).partition(".")[0]        # the class of Cython's functions has a descriptor there
