"""For Flask-Caching, and everything else that takes a cache of cachelib:

    from flask import Flask
    from flask_caching import Cache

    app = Flask(__name__)
    cache = Cache(app, config={"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache"})

All workers then share what `cache` holds.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from .._base import checks
from ._cachelib_values import FLASK_PREFIX, Unprefixed
from ._cachelib_values import with_prefix as _full
from .._native import MISS
from .._peers.default import cache
from .._errors.errors import log_too_big
from .._cache import integration_api as _integration_api

if TYPE_CHECKING:
    from cachelib import BaseCache
else:
    try:        # Flask-Caching calls `factory` only for its own subclasses
        from flask_caching.backends.base import BaseCache
    except ImportError:
        from cachelib import BaseCache

# Seconds, and 0 for ever; None: the default_timeout.
Timeout = int | timedelta | None


class PeerageCache(BaseCache):
    """A cache of cachelib that all workers share. Values may be of any class, as in cachelib's own caches, so they
    travel as pickles: all workers must trust each other.

    `name` is like a database of Redis, and `key_prefix`, a text or a function, keeps caches of one name apart. With a
    prefix, `clear` deletes only the values that have it. Flask-Caching gives its `CACHE_KEY_PREFIX`.

    Only two workers keep a value, and the others ask them. So everybody sees a `set` at once."""

    def __init__(
        self, default_timeout: int | timedelta = 300, ignore_delete_many_errors: bool = True, name: str = "cachelib",
        key_prefix: str | Callable[[], str] | None = None,
    ) -> None:  # fmt: skip
        super().__init__(default_timeout)
        self.ignore_delete_many_errors = ignore_delete_many_errors
        self.__key_prefix = _checked(key_prefix)
        self._cache = _integration_api.never_with_copies(cache(name, copies=False, transactions=False, pickle=True))
        self._unprefixed = Unprefixed(self._cache)

    @classmethod
    def factory(cls, *args: Any, **options: Any) -> PeerageCache:
        """For Flask-Caching, which makes its backend with this."""
        if len(args) == 4 and isinstance(args[1], Mapping):
            _, config, args, options = args
        else:
            # Flask-Caching 2.5 withholds its settings from a backend that has "cachelib" in its path.
            config = sys._getframe(1).f_locals.get("config", {})
        made = cls(*args, **options)
        prefix = config.get("CACHE_KEY_PREFIX", FLASK_PREFIX)
        # A name of its own is enough, and `PeerageCache(name=...)` then has the same values.
        if not made.__key_prefix and (prefix != FLASK_PREFIX or made._cache.name == "cachelib"):
            made.__key_prefix = _checked(prefix)
        return made

    # These names are mangled, because a subclass may use the plain ones.

    def __prefix(self) -> str:
        return self.__key_prefix() if callable(self.__key_prefix) else self.__key_prefix

    def _prefix_of_write(self, keys: Iterable[Any]) -> str:
        prefix = self.__prefix()
        if not prefix:
            self._unprefixed.note_plain_write(keys)
        return prefix

    def _ttl(self, timeout: Timeout) -> int | None:
        return self._normalize_timeout(timeout) or None     # type: ignore[arg-type, unused-ignore]

    def __get(self, key: str) -> Any:
        prefix = self.__prefix()
        value = self._cache.get(name := _full(prefix, key), MISS)
        if value is MISS and prefix and (hit := self._unprefixed.lookup(prefix, key)):
            value = hit.value
        if value is not MISS:
            _integration_api.note_found(self._cache, [name])
        return value

    def get(self, key: str) -> Any:
        value = self.__get(key)
        return None if value is MISS else value

    def get_many(self, *keys: str) -> list[Any]:
        prefix = self.__prefix()
        names = [_full(prefix, key) for key in keys]
        found = self._cache.get_many(names)
        _integration_api.note_found(self._cache, found)
        missing = [key for key, name in zip(keys, names, strict=True) if name not in found]
        older = self._unprefixed.get_many(prefix, missing) if prefix and missing else {}
        return [found.get(name, older.get(key)) for key, name in zip(keys, names, strict=True)]

    def has(self, key: str) -> bool:
        return self.__get(key) is not MISS

    def set(self, key: str, value: Any, timeout: Timeout = None) -> bool:
        prefix = self._prefix_of_write([key])
        is_stored = _integration_api.set_one(self._cache, _full(prefix, key), value, self._ttl(timeout), _tags(prefix))
        if prefix:
            self._unprefixed.delete(prefix, [key])
        return is_stored

    def set_many(self, mapping: dict[str, Any], timeout: Timeout = None) -> list[Any]:
        prefix = self._prefix_of_write(mapping)
        values = {_full(prefix, key): value for key, value in mapping.items()}
        too_big = _integration_api.set_many(self._cache, values, self._ttl(timeout), _tags(prefix))
        if prefix:
            self._unprefixed.delete(prefix, mapping)
        return [key for key in mapping if _full(prefix, key) not in too_big]

    def add(self, key: str, value: Any, timeout: Timeout = None) -> bool:
        prefix = self._prefix_of_write([key])
        if prefix and self._unprefixed.lookup(prefix, key):
            return False
        with log_too_big(key):
            return self._cache.add(_full(prefix, key), value, ttl=self._ttl(timeout), tags=_tags(prefix))
        return False

    def delete(self, key: str) -> bool:
        prefix = self.__prefix()
        had_older = bool(prefix) and self._unprefixed.delete(prefix, [key])
        existed = self._cache.delete(_full(prefix, key)).existed or had_older
        if not existed and not prefix:
            self._unprefixed.warn_if_prefixed([key])
        return existed

    def delete_many(self, *keys: str) -> list[Any]:
        prefix = self.__prefix()
        if prefix:
            self._unprefixed.delete(prefix, keys)
        if not self._cache.delete_many([_full(prefix, key) for key in keys]).existed and not prefix:
            self._unprefixed.warn_if_prefixed(keys)
        return list(keys)

    def clear(self) -> bool:
        if prefix := self.__prefix():
            self._unprefixed.close(prefix)
            self._cache.invalidate_tag(prefix)
        else:
            self._cache.clear()
        return True

    def inc(self, key: str, delta: int = 1) -> int:
        prefix = self._prefix_of_write([key])
        if not prefix:
            return self._cache.incr(key, delta, initial=0, ttl=self._ttl(None))
        full = self._cache.key(_full(prefix, key))
        full.tags = _tags(prefix)
        older = self._unprefixed.lookup(prefix, key)
        if older is None:
            return self._cache.incr(full, delta, initial=0, ttl=self._ttl(None))
        total = self._cache.incr(full, delta, initial=older.value, ttl=older.ttl_ms and older.ttl_ms / 1000)
        self._unprefixed.delete(prefix, [key])
        return total

    def dec(self, key: str, delta: int = 1) -> int:
        return self.inc(key, -delta)


def _checked(prefix: Any) -> str | Callable[[], str]:
    if prefix is not None and not isinstance(prefix, str) and not callable(prefix):
        raise TypeError(f"the key prefix has the wrong type {checks.kind(prefix)}; "
                        "a key prefix is a text, or a function that returns one")
    return prefix or ""


def _tags(prefix: str) -> tuple[str, ...]:
    return (prefix,) if prefix else ()
