"""Logs the settings of a Django site that look like peerage's but have no effect."""

from __future__ import annotations

import functools

from django.apps import apps
from django.conf import settings

from ..._adapters.django.settings import UPSTREAMS, WATCH_ROWS, WATCH_TABLES, switch, warn_of_ignored
from ..._base.warn_once import warn_once
from ..._peers.default import get_peers

APPLICATION = "peerage.integrations.django"


def check_settings() -> None:
    """Log each setting that is misspelt, is in the wrong place, or lacks the application that reads it."""
    warn_of_ignored(settings, get_peers()._node.settings)
    for name in WATCH_TABLES, WATCH_ROWS, UPSTREAMS:
        is_set = getattr(settings, name, None) if name == UPSTREAMS else switch(settings, name)
        if apps.apps_ready and is_set and not apps.is_installed(APPLICATION):
            warn_once(f'peerage ignores {name} until you add "{APPLICATION}" to INSTALLED_APPS')


check_settings_once = functools.cache(check_settings)  # Django makes a backend for each thread and task
