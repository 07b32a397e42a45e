"""Sessions need a state directory, or a database behind the cache: nobody can load a lost one again."""

from __future__ import annotations

from django.conf import settings
from django.core.checks import CheckMessage, Warning
from django.utils.module_loading import import_string

from ..._node.processes._state.places import keeps_set_values
from ..._peers.default import get_peers
from . import _subclasses

PURE_CACHE = "django.contrib.sessions.backends.cache"
WITH_DATABASE = "django.contrib.sessions.backends.cached_db"


def _has_sessions() -> bool:
    """Is PeerageCache the backend of the cache for sessions?"""
    cache = settings.CACHES.get(settings.SESSION_CACHE_ALIAS)
    return cache is not None and issubclass(import_string(cache["BACKEND"]), _subclasses.own_backend)


def warnings(app_configs: object = None, **said: object) -> list[CheckMessage]:
    """Warnings for Django to show if PeerageCache alone keeps the sessions, and no journal protects them."""
    if settings.SESSION_ENGINE != PURE_CACHE or not _has_sessions():
        return []
    node = get_peers()._node
    if not keeps_set_values(node.settings):
        risk = "when the server ends, because no state directory is in use"
    elif node.settings.get("peers") or node.has_redis:
        risk = "by a network partition, or if all hosts crash and one of them does not return"
    else:
        return []
    return [Warning(
        f"Sessions live in the cache alone: users are logged out {risk}. Redis, if you use it, keeps a session only "
        "for a day.",
        hint='Set SESSION_ENGINE to "django.contrib.sessions.backends.cached_db", which also writes them to the '
             "database.",
        id="peerage.W001")]  # fmt: skip


def deployment_warnings(app_configs: object, **said: object) -> list[CheckMessage]:
    """Warnings for `check --deploy`: with the peer layer off, each worker has a cache of its own."""
    if settings.SESSION_ENGINE not in (PURE_CACHE, WITH_DATABASE) or not _has_sessions() or get_peers().enabled:
        return []
    return [Warning(
        "The peer layer is off, so workers do not share their sessions: after a logout at one worker, the others may "
        "still know the user.",
        hint="Set ENABLE_PEERS=true and PEER_SECRET, unless there is only one worker.",
        id="peerage.W002")]  # fmt: skip
