"""Names a cache after its entry in CACHES, which may still have the LOCATION and OPTIONS of a Redis backend."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.core.exceptions import ImproperlyConfigured

from ... import checks
from ..._config.environment import warn_once
from ..._config.location import without_password

EMPTY: tuple[Any, ...] = None, "", (), [], {}       # such an option asks for nothing
OF_DJANGO = {"MAX_ENTRIES", "CULL_FREQUENCY"}       # PEER_CACHE_BYTES bounds the memory
OF_DJANGO_REDIS = {
    "CLIENT_CLASS", "CLOSE_CONNECTION", "COMPRESSOR", "CONNECTION_FACTORY", "CONNECTION_POOL_CLASS",
    "CONNECTION_POOL_KWARGS", "IGNORE_EXCEPTIONS", "PARSER_CLASS", "PASSWORD", "PICKLE_VERSION", "REDIS_CLIENT_CLASS",
    "REDIS_CLIENT_KWARGS", "REPLICA_READ_ONLY", "SENTINELS", "SENTINEL_KWARGS", "SERIALIZER", "SOCKET_CONNECT_TIMEOUT",
    "SOCKET_TIMEOUT", "USERNAME",
}  # fmt: skip


def cache_name(location: Any, options: Mapping[str, Any]) -> str:
    """The name is part of every key, and operators see it. So it never has a password."""
    if isinstance(location, (list, tuple)) and location and "://" in str(location[0]):
        location = location[0]      # the primary; its replicas may change
    if not isinstance(location, str):
        raise ImproperlyConfigured(f"CACHES: the LOCATION of a PeerageCache is a name, not a {checks.kind(location)}")
    _check_options(options, has_server="://" in location)
    database = f"?db={options['db']}" if "db" in options else ""        # of Django's own Redis backend
    return f"django.{without_password(location)}{database}" if location else "django"


def _check_options(options: Mapping[str, Any], *, has_server: bool) -> None:
    ignored = {name for name, value in options.items() if value not in EMPTY} - OF_DJANGO
    if not has_server and (unknown := ignored - OF_DJANGO_REDIS):
        raise ImproperlyConfigured(
            f"CACHES: PeerageCache takes no OPTIONS, but got {', '.join(sorted(unknown))}. Its settings stand in the "
            "environment, such as PEER_CACHE_BYTES")
    if ignored:
        warn_once(f"CACHES: PeerageCache connects to no server, and ignores the OPTIONS {', '.join(sorted(ignored))}")
