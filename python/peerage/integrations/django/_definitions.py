"""What Django adds to a definition: `KEY_PREFIX` and `VERSION` for all results, and a view's tags for its pages.

A page's key does not tell its view, so the node's stamp covers only what all pages have in common. The view's part
stands among the page's inputs, named like a header that no request has. Earlier releases take it for one.
"""

from __future__ import annotations

import contextlib
import hashlib
import math
from collections.abc import Iterable
from typing import Any

from django.conf import settings
from django.core.cache import DEFAULT_CACHE_ALIAS
from django.core.signals import setting_changed
from django.utils.module_loading import import_string

from ..._config.environment import warn_once
from ..._door import define_pages, follow_settings
from ...cache import Cache

PAGES = b""     # how their raw keys begin: the cache has no others
VIEW = "peerage-view:"


def defined(cache: Cache) -> Cache:
    def on_change(setting: str, **_: Any) -> None:
        if setting in ("CACHES", "CACHE_MIDDLEWARE_ALIAS"):
            follow_settings(cache, _describe_settings)

    follow_settings(cache, _describe_settings)
    define_pages(cache, PAGES)
    setting_changed.connect(on_change, weak=False)
    return cache


def _describe_settings() -> list[list[str]] | None:
    if not settings.configured:
        return None
    _warn_of_other_backend()
    both = (settings.CACHES.get(alias, {}) for alias in (DEFAULT_CACHE_ALIAS, settings.CACHE_MIDDLEWARE_ALIAS))
    return [[str(options.get("KEY_PREFIX", "")), str(options.get("VERSION", 1))] for options in both]


def _warn_of_other_backend() -> None:
    with contextlib.suppress(KeyError, ImportError, AttributeError):        # Django reports these itself
        name = settings.CACHES[DEFAULT_CACHE_ALIAS]["BACKEND"]
        if not any(base.__module__.startswith(f"{__package__}.") for base in import_string(name).__mro__):
            warn_once(f"Django's default cache is {name}, but peerage's cached and cache_page still cache, and its "
                      "clear() does not reach them. In tests, call peerage.testing.clean() or use peerage.bypass()")


def view_definition(tags: Iterable[str], seconds: float, max_age: float | None = None) -> str:
    described = ascii([sorted(map(str, tags)), seconds < math.inf, *([] if max_age is None else [int(max_age)])])
    return VIEW + hashlib.sha256(described.encode()).hexdigest()[:12]


def is_of_other_view(inputs: Iterable[str], definition: str) -> bool:
    return any(name.startswith(VIEW) and name != definition for name in inputs)
