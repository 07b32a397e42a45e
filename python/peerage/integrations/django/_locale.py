"""Reads the active language and time zone as Django does, but quickly if none has been activated.

Django finds out that none is active by catching exceptions from asgiref, which would take three quarters of a hit's
time. So this module first looks at the context variable in which asgiref keeps the values. It asks Django only if that
variable is set, if asgiref keeps the values in another way, or if the application has replaced one of Django's
functions.
"""

from __future__ import annotations

from contextvars import Context, ContextVar
from types import FunctionType, ModuleType
from typing import Any

from asgiref.local import Local
from django.conf import settings
from django.utils import timezone, translation
from django.utils.translation import trans_real


def _known_classes() -> tuple[Any, Any]:
    """Return the classes of a `Local` and of its storage, or two Nones unless it is laid out as in asgiref 3.8."""
    probe = Local()
    variable = getattr(getattr(probe, "_storage", None), "_data", None)
    if type(variable) is ContextVar and variable.get(None) is None:
        probe.value = 1
        if variable.get(None) is not None:
            return type(probe), type(probe._storage)
    return None, None


def _is_own(module: ModuleType, name: str) -> bool:
    """Return whether a module of Django still has its own function of this name."""
    found = vars(module).get(name)
    return type(found) is FunctionType and found.__globals__ is vars(module)


_LOCAL, _STORAGE = Context().run(_known_classes)
_get_language = translation.get_language
_get_zone_name = timezone.get_current_timezone_name
_get_default_zone_name = timezone.get_default_timezone_name
_of_translation = vars(translation)
_of_language = vars(trans_real)
_of_zone = vars(timezone)
# The functions to which Django's `get_language` and `get_current_timezone_name` delegate. Each is None if the
# application has replaced a function on that path before this import.
_REAL_LANGUAGE = (
    trans_real.get_language
    if "_trans" in _of_translation and all(_is_own(module, "get_language") for module in (translation, trans_real))
    else None
)
_REAL_ZONE = (
    timezone.get_current_timezone
    if all(
        _is_own(timezone, name)
        for name in ("get_current_timezone", "get_current_timezone_name", "get_default_timezone_name")
    )
    else None
)


def language() -> str | None:
    if _REAL_LANGUAGE is None or _of_translation["_trans"].get_language is not _REAL_LANGUAGE:
        return _get_language()
    active: Any = _of_language.get("_active")  # Django replaces `_active` when settings change
    if type(active) is _LOCAL and type(storage := active._storage) is _STORAGE and storage._data.get(None) is None:
        default: str = settings.LANGUAGE_CODE
        return default
    return _REAL_LANGUAGE()


def zone_name() -> str:
    active: Any = _of_zone.get("_active")
    if (
        type(active) is _LOCAL
        and type(storage := active._storage) is _STORAGE
        and storage._data.get(None) is None
        and _of_zone["get_current_timezone"] is _REAL_ZONE
    ):
        return _get_default_zone_name()
    return _get_zone_name()
