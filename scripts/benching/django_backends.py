"""The cache backends of Django that the rows compare, each with its default options."""

from __future__ import annotations

import importlib.metadata
import importlib.util
from typing import Any

from . import rivals

BACKENDS = {
    "ours": "peerage.integrations.django.PeerageCache",
    "django-redis": "django_redis.cache.RedisCache",
    "django-vcache": "django_vcache.backend.ValkeyCache",
    "diskcache": "diskcache.DjangoCache",
}


def installed_rivals() -> list[str]:
    """django-redis is required. The others take part where they are installed; django-vcache needs Python 3.12."""
    if not importlib.util.find_spec("django_redis"):
        raise rivals.Missing("django-redis is not installed")
    return [who for who in BACKENDS if who != "ours" and importlib.util.find_spec(who.replace("-", "_"))]


def setting(who: str, redis: rivals.Redis | None = None) -> dict[str, Any]:
    """An entry of CACHES. Each rival has a database of its own. That of diskcache lasts as long as the Redis."""
    if redis and who == "diskcache":
        # With its default of 10 ms, a read misses while others write.
        return {"BACKEND": BACKENDS[who], "LOCATION": f"{redis.folder.name}/diskcache", "DATABASE_TIMEOUT": 5}
    location = {"LOCATION": f"redis://127.0.0.1:{redis.port}/{list(BACKENDS).index(who)}"} if redis else {}
    return {"BACKEND": BACKENDS[who], **location}


def versions() -> str:
    return ", ".join(f"{name} {importlib.metadata.version(name)}" for name in ("Django", *installed_rivals()))
