"""The cache backends of Django that the rows compare, each with its default options."""

from __future__ import annotations

import importlib.metadata
import importlib.util

from . import rivals

BACKENDS = {
    "ours": "peerage.integrations.django.PeerageCache",
    "django-redis": "django_redis.cache.RedisCache",
    "django-vcache": "django_vcache.backend.ValkeyCache",
}


def installed_rivals() -> list[str]:
    """django-redis is required. django-vcache needs Python 3.12, and takes part where it is installed."""
    if not importlib.util.find_spec("django_redis"):
        raise rivals.Missing("django-redis is not installed")
    return ["django-redis", "django-vcache"] if importlib.util.find_spec("django_vcache") else ["django-redis"]


def setting(who: str, redis: rivals.Redis | None = None) -> dict[str, str]:
    """An entry of CACHES. Each rival has a database of its own."""
    location = {"LOCATION": f"redis://127.0.0.1:{redis.port}/{list(BACKENDS).index(who)}"} if redis else {}
    return {"BACKEND": BACKENDS[who], **location}


def versions() -> str:
    return ", ".join(f"{name} {importlib.metadata.version(name)}" for name in ("Django", *installed_rivals()))
