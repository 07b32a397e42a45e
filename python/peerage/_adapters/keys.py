"""Implements the seam `frameworks` of `_keys`: recognizes the objects of web frameworks among a function's arguments.

These are Django's lazy objects, FastAPI's markers such as `Depends(...)`, and the response that FastAPI or Django Ninja
hands to a route. Classes are looked up in `sys.modules`, so no framework is imported.
"""

from __future__ import annotations

import functools
import sys
import typing
from collections.abc import Callable
from typing import Any

from .._keys.seams import RequestThread

MARKERS = ("fastapi.params", "Depends"), ("pydantic.fields", "FieldInfo")
RESPONSES = ("starlette.responses", "Response"), ("django.http.response", "HttpResponseBase")
RESPONSE_NAMES = "Response", "HttpResponse"  # the class names to look for in annotations that are strings
# The decorators of these libraries add no argument.
PASSING_ON = {
    "asgiref",
    "backoff",
    "beartype",
    "circuitbreaker",
    "ddtrace",
    "decorator",
    "deprecated",
    "newrelic",
    "opentelemetry",
    "prometheus_client",
    "pybreaker",
    "pydantic",
    "retry",
    "retrying",
    "sentry_sdk",
    "stamina",
    "tenacity",
}


def _is_lazy(cls: type) -> bool:
    """Return whether the class is Django's SimpleLazyObject, as that of `request.user` is, and declares no key."""
    lazy = getattr(sys.modules.get("django.utils.functional"), "SimpleLazyObject", None)
    return lazy is not None and issubclass(cls, lazy) and not hasattr(cls, "__cache_key__")


is_lazy: Callable[[Any], bool] = functools.lru_cache(maxsize=1024)(_is_lazy)


def behind(value: Any, *, evaluates: bool = True) -> Any:
    while is_lazy(type(value)):
        if evaluates:
            value.__class__  # noqa: B018  (evaluates it)
        value = vars(value)["_wrapped"]
    return value


def is_marker(default: object) -> bool:
    return any(issubclass(type(default), getattr(sys.modules.get(module), name, ())) for module, name in MARKERS)


def response_classes() -> tuple[type, ...]:
    found: tuple[type, ...] = ()
    for module, name in RESPONSES:
        if module in sys.modules and (cls := getattr(sys.modules[module], name, None)):
            found += (cls,)
    return found


def state_of_response(response: Any) -> object:
    cookies = getattr(response, "cookies", None)  # Starlette has them among the headers
    return response.status_code, list(response.headers.items()), str(cookies), getattr(response, "background", None)


def is_response_hint(hint: Any) -> bool:
    if typing.get_origin(hint) is typing.Annotated:
        hint = typing.get_args(hint)[0]
    if isinstance(hint, str):
        return hint.rpartition(".")[2] in RESPONSE_NAMES
    return issubclass(hint if type(hint) is type else object, response_classes())


def adds_no_argument(package: str) -> bool:
    return package in PASSING_ON


def request_thread(last: RequestThread | None) -> RequestThread | None:
    if "django.db" not in sys.modules:
        return None
    from .django.request_thread import KeySource, adopt_locals, is_wanted

    adopt_locals()
    return (last or KeySource()) if is_wanted() else None
