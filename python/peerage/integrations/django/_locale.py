"""Reads the active language and time zone as Django does, in a fraction of the time.

Each of Django's lookups in asgiref's `Local` takes a lock, and raises and catches exceptions, which would be most
of a hit's time. So this module calls the `__getattr__` of the `Local`'s storage, which only reads a context
variable. It asks Django if asgiref keeps the values in another way, or if the application has replaced one of Django's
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


def _parts_of(local: Any) -> tuple[Any, Any, Any]:
    """Return a `Local`, its context variable and its storage's `__getattr__`, if it is laid out as in asgiref 3.8."""
    probe = Local()
    storage: Any = getattr(probe, "_storage", None)
    variable = getattr(storage, "_data", None)
    if type(variable) is ContextVar and variable.get(None) is None and hasattr(type(storage), "__getattr__"):
        probe.value = 1
        if variable.get(None) is not None and type(local) is type(probe) and type(local._storage) is type(storage):
            return local, local._storage._data, local._storage.__getattr__
    return object(), None, None  # no module has this object, so the callers fall back to Django


def _is_own(module: ModuleType, name: str) -> bool:
    """Return whether a module of Django still has its own function of this name."""
    found = vars(module).get(name)
    return type(found) is FunctionType and found.__globals__ is vars(module)


_LANGUAGE_LOCAL, _language_variable, _read_language = Context().run(_parts_of, vars(trans_real).get("_active"))
_ZONE_LOCAL, _zone_variable, _read_zone = Context().run(_parts_of, vars(timezone).get("_active"))
_get_language = translation.get_language
_get_zone_name = timezone.get_current_timezone_name
_get_default_zone_name = timezone.get_default_timezone_name
_of_translation = vars(translation)
_of_language = vars(trans_real)
_of_zone = vars(timezone)
# These are the functions to which Django's `get_language` and `get_current_timezone_name` delegate. Each is None if the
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
    # Django replaces `_active` when a test changes the settings.
    if (
        _REAL_LANGUAGE is None
        or _of_language.get("_active") is not _LANGUAGE_LOCAL
        or _of_translation["_trans"].get_language is not _REAL_LANGUAGE
    ):
        return _get_language()
    try:
        active: str | None = (
            settings.LANGUAGE_CODE if _language_variable.get(None) is None else _read_language("value").to_language()
        )
    except AttributeError:  # the language has been deactivated
        active = settings.LANGUAGE_CODE
    return active


def zone_name() -> str:
    if _of_zone.get("_active") is not _ZONE_LOCAL or _of_zone["get_current_timezone"] is not _REAL_ZONE:
        return _get_zone_name()
    if _zone_variable.get(None) is None:
        return _get_default_zone_name()
    try:
        zone = _read_zone("value")
    except AttributeError:  # the time zone has been deactivated
        return _get_default_zone_name()
    return zone.tzname(None) or str(zone)
