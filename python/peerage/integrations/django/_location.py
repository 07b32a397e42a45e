"""Names a cache after its entry in CACHES, which may still have the LOCATION and OPTIONS of a Redis backend."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.core.exceptions import ImproperlyConfigured

from ..._adapters.django.location import without_password
from ..._base import checks
from ..._base.suggestions import nearest_option, warn_of_misspelt
from ..._base.warn_once import warn_once
from ..._config import settings

EMPTY: tuple[Any, ...] = None, "", (), [], {}  # an option with such a value has no effect
OF_DJANGO = {"MAX_ENTRIES", "CULL_FREQUENCY"}  # accepted silently: PEER_CACHE_BYTES bounds the memory instead
OF_DJANGO_LOWER = {"timeout", "max_entries", "cull_frequency"}  # Django also reads these keys, beside OPTIONS
# These are the keys of an entry in CACHES.
OF_ENTRY = "BACKEND", "LOCATION", "OPTIONS", "TIMEOUT", "KEY_PREFIX", "KEY_FUNCTION", "REVERSE_KEY_FUNCTION", "VERSION"
OF_DJANGO_BACKEND = {"db", "pool_class"}  # Django's Redis backend also takes those of django-redis, in lower case
# These are the OPTIONS of django-redis, which an entry may keep.
OF_DJANGO_REDIS = {
    "CLIENT_CLASS",
    "CLOSE_CONNECTION",
    "COMPRESSOR",
    "CONNECTION_FACTORY",
    "CONNECTION_POOL_CLASS",
    "CONNECTION_POOL_KWARGS",
    "IGNORE_EXCEPTIONS",
    "PARSER_CLASS",
    "PASSWORD",
    "PICKLE_VERSION",
    "REDIS_CLIENT_CLASS",
    "REDIS_CLIENT_KWARGS",
    "REPLICA_READ_ONLY",
    "SENTINELS",
    "SENTINEL_KWARGS",
    "SERIALIZER",
    "SOCKET_CONNECT_TIMEOUT",
    "SOCKET_TIMEOUT",
    "USERNAME",
}


def cache_name(location: Any, entry: Mapping[str, Any]) -> str:
    """Check an entry of CACHES, and return the name of its cache.

    The name is part of every key, and operators see it, so it never contains a password.
    """
    if isinstance(location, (list, tuple)) and location and "://" in str(location[0]):
        location = location[0]  # the primary; its replicas may change
    if not isinstance(location, str):
        raise ImproperlyConfigured(
            f"CACHES: the LOCATION of a PeerageCache is a name, not a {checks.kind(location)}; "
            'pass a text such as "sessions", or remove it'
        )
    options = entry.get("OPTIONS", {})
    warn_of_misspelt("an entry of CACHES", [name for name in entry if name not in OF_DJANGO_LOWER], OF_ENTRY)
    _check_options(options, has_server="://" in location)
    database = f"?db={options['db']}" if "db" in options else ""  # an option of Django's Redis backend
    if location:
        return f"django.{without_password(location)}{database}"
    return "django"


def _check_options(options: Mapping[str, Any], *, has_server: bool) -> None:
    ignored = {name for name, value in options.items() if value not in EMPTY} - OF_DJANGO
    if not has_server and (unknown := ignored - OF_DJANGO_REDIS):
        raise ImproperlyConfigured(
            f"CACHES: PeerageCache takes no OPTIONS, but got {_listed(unknown)}. Its settings stand in the "
            "environment, such as PEER_CACHE_BYTES"
        )
    if ignored:
        warn_once(f"CACHES: PeerageCache connects to no server, and ignores the OPTIONS {_listed(ignored)}")


def _listed(options: set[str]) -> str:
    return ", ".join(f"{name}{_suggestion(name)}" for name in sorted(options))


def _suggestion(option: str) -> str:
    """Return a hint that names what an unknown option probably means and where that belongs, or an empty text."""
    if option.upper() in OF_DJANGO_REDIS or option in OF_DJANGO_BACKEND:
        return ""
    meant = {name: name for name in OF_DJANGO | OF_DJANGO_REDIS}
    for setting in settings.SETTINGS:
        meant |= dict.fromkeys((setting.variable, setting.keyword), f"{setting.variable}, in the environment")
    meant |= {name: f"{name}, beside OPTIONS" for name in OF_ENTRY if name != "OPTIONS"}
    right = nearest_option(option, meant)
    return f" (did you mean {meant[right]}?)" if right else ""
