"""Holds the results that one row or request keeps for itself, because others must not get them (inputs.py)."""

from __future__ import annotations

from typing import Any

BYTES_MAX = 64 << 20
BYTES_OF_ENTRY = 500        # the estimated memory of an entry, beside its key and value


class Withheld(dict[bytes, Any]):
    """Maps keys to results. When it is full, it drops them all."""

    _bytes = 0

    def add(self, key: bytes, result: Any, value_bytes: int) -> None:
        if self._bytes > BYTES_MAX:
            self.clear()
            self._bytes = 0
        self._bytes += BYTES_OF_ENTRY + len(key) + value_bytes
        self[key] = result
