"""Keeps our records about short-lived objects of the application, such as sessions and rows."""

from __future__ import annotations

import weakref
from collections.abc import Iterator, MutableMapping
from typing import Any, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class WeakKeys(MutableMapping[K, V]):
    """Works like a WeakKeyDictionary, but runs no Python code when a key is freed.

    A signal handler could run in such code, and Python would then discard its exception."""

    def __init__(self) -> None:
        self._values: dict[weakref.ref[K], V] = {}
        self._remove = self._values.pop

    def __getitem__(self, key: K) -> V:
        return self._values[weakref.ref(key)]

    def get(self, key: K, default: Any = None) -> Any:
        return self._values.get(weakref.ref(key), default)

    def __setitem__(self, key: K, value: V) -> None:
        self._values[weakref.ref(key, self._remove)] = value

    def setdefault(self, key: K, default: Any = None) -> V:
        return self._values.setdefault(weakref.ref(key, self._remove), default)

    def __delitem__(self, key: K) -> None:
        del self._values[weakref.ref(key)]

    def pop(self, key: K, *default: Any) -> Any:
        return self._values.pop(weakref.ref(key), *default)

    def __iter__(self) -> Iterator[K]:
        return iter([key for reference in self._values.copy() if (key := reference()) is not None])

    def __len__(self) -> int:
        return len(self._values)
