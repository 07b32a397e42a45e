"""Finds the Model of a class of rows. A library's adapter is imported only once that library can have rows."""

from __future__ import annotations

import functools
import importlib
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ..._base.interruptions import ignoring

if TYPE_CHECKING:
    from .models import Model

# This maps a module to its library's adapter. The library can have rows only once that module is imported.
ADAPTERS = {"django.db.models.base": "django", "sqlalchemy.orm": "sqlalchemy"}
CURE = "Pass its id instead, or give its class a __cache_key__()"  # the advice for a row that has no key


def _adapters() -> list[Any]:
    return [
        importlib.import_module(f"{__package__}.{name}") for module, name in ADAPTERS.items() if module in sys.modules
    ]


def _model_of(cls: type) -> Model | None:
    """Return the Model of a class of rows, or None for any other class or for an unsupported version of its library."""
    with ignoring(Exception):
        return next(filter(None, (adapter.model_of(cls) for adapter in _adapters())), None)
    return None


model_of: Callable[[Any], Model | None] = functools.lru_cache(maxsize=4096)(_model_of)
