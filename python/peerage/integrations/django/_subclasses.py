"""Refuses a subclass of the backend that overrides a verb, which is a method that reads or writes the cache.

The backend's verbs go straight to the cache, and cached functions and pages call none of them. So a tenant or a
conversion that an override adds would be missing everywhere else. All of them do respect `make_key`.

A class is judged as it was defined. Tracers and mocks replace its verbs later, and that is allowed.
"""

from __future__ import annotations

import functools
from typing import Any

from django.core.cache.backends.base import BaseCache
from django.core.exceptions import ImproperlyConfigured

# Django gives each of its verbs an async twin. `close` has one too, but neither reads nor writes.
_OF_DJANGO = {name for name in vars(BaseCache) if f"a{name}" in vars(BaseCache)} - {"close"}
_verbs = {*_OF_DJANGO, *(f"a{verb}" for verb in _OF_DJANGO), "__contains__"}
own_backend: Any = None


def set_own_backend(cls: type[BaseCache]) -> None:
    """Register the class `PeerageCache`. The modules that its module imports can't import it.

    The public methods that it adds to Django's are those of django-redis, which are verbs too.
    """
    global own_backend
    own_backend = cls
    _verbs.update(name for name in dir(cls) if not name.startswith("_") and not hasattr(BaseCache, name))


def refuse_overrides(cls: type) -> None:
    """Raise ImproperlyConfigured if this subclass of `PeerageCache` overrides a verb."""
    if verbs := overridden_verbs(cls):
        raise ImproperlyConfigured(
            f"the cache backend {cls.__module__}.{cls.__qualname__} overrides {', '.join(verbs)}, but the cache's "
            "other methods, cached functions and cached pages would bypass that. A subclass of PeerageCache must "
            "not override reading or writing. To change keys, as for tenants, override make_key or set KEY_FUNCTION. "
            "To convert values, do that before you pass them to the cache"
        )


@functools.cache
def overridden_verbs(cls: type) -> tuple[str, ...]:
    """Return the verbs that a subclass does not inherit from `PeerageCache`, each as `Class.verb`.

    The first answer is kept, so call this when the subclass is defined.
    """
    owners = {verb: each for each in reversed(cls.__mro__) for verb in _verbs_defined_by(each)}
    inherited = own_backend.__mro__
    return tuple(sorted(f"{owner.__name__}.{verb}" for verb, owner in owners.items() if owner not in inherited))


@functools.cache  # a tracer may have wrapped a parent's verbs by the time that its child is defined
def _verbs_defined_by(cls: type) -> set[str]:
    return _verbs.intersection(vars(cls))
