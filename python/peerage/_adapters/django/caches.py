"""Finds the entries of Django's CACHES that peerage serves. It does not import Django unless the application has."""

from __future__ import annotations

import sys
from typing import Any

from ..._base.interruptions import ignoring


def backends() -> dict[str, Any]:
    """Open peerage's backends, and return them by alias. Django itself opens a backend only at its first use."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is None or not settings.configured:
        return {}
    from django.core.cache import caches
    from django.utils.module_loading import import_string

    found = {}
    for alias, entry in settings.CACHES.items():
        with ignoring(Exception):  # an entry may be broken, and unused
            bases = import_string(entry["BACKEND"]).__mro__
            if any(base.__module__ == "peerage.integrations.django.backend" for base in bases):
                found[alias] = caches[alias]
    return found
