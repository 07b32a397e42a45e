"""Where classes and functions come from, as it stands in keys."""

from __future__ import annotations

import functools
import sys
from typing import Any

# The libraries whose objects `held_parts.py` and `tools.py` describe. An application may be installed beside them.
KNOWN_LIBRARIES = {
    "botocore", "dateutil", "django", "jinja2", "msgspec", "numpy", "pandas", "peerage", "pydantic_core", "pytz",
    "sqlalchemy", "werkzeug", "yarl"}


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
