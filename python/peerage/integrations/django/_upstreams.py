"""Makes one call of `peerage.http.upstream` for each entry of the setting PEERAGE_UPSTREAMS.

It makes that call as a user would, by the public name, and a site without the setting never imports `peerage.http`.
"""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Mapping

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed

from ..._adapters.django.settings import UPSTREAMS
from ..._adapters.http.urls import target_of
from ..._base import checks

_handles = contextlib.ExitStack()


def name_upstreams() -> None:
    """Register the origins of the setting as upstreams, and unregister those of an earlier call."""
    setting_changed.connect(_follow_override)
    _handles.close()
    entries = getattr(settings, UPSTREAMS, None) or {}
    if not isinstance(entries, Mapping):
        raise ImproperlyConfigured(f"{UPSTREAMS} takes a dict from origins to options, not {checks.kind(entries)}")
    for origin, options in entries.items():
        where = f"{UPSTREAMS}, at {target_of(str(origin)).origin}"
        if not isinstance(options, Mapping):
            raise ImproperlyConfigured(f"{where}: the options are a dict, not {checks.kind(options)}")
        try:
            _handles.enter_context(importlib.import_module("peerage.http").upstream(origin, **options))
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"{where}: {error}") from None


def _follow_override(setting: str, **_: object) -> None:
    if setting == UPSTREAMS:
        name_upstreams()
