"""Keeps the siblings of a prefetched row out of its key, for as long as the function does not read them.

Django links each prefetched row to its parent, which holds all its siblings. If keys covered these, a loop over n rows
would read n * n of them. So a key leaves out each prefetched collection behind a foreign key, and the run is watched:

1. Before the run, the parent's dict of collections is replaced by one that notes which collections are read.
2. If the run has *opened* a collection that its key left out, its result is not shared.
3. From then on, the keys of that function cover the collections of that name, in this process.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from typing import Any

PREFETCHED = "_prefetched_objects_cache"


def choose(collections: dict[str, Any], table: str, opened: Container[str]) -> dict[str, Any]:
    """Return a row's collections with None in place of each that no run has opened."""
    return {name: collections[name] if f"{table}.{name}" in opened else None for name in collections}


class Watch:
    """Tells whether anybody opens one collection of a row from now on."""

    def __init__(self, row: Any, table: str, name: str) -> None:
        self._held = vars(row)
        self._name = name
        self.full_name = f"{table}.{name}"
        collections = self._held.get(PREFETCHED, {})
        if type(collections) is not _Noting:
            collections = _Noting(collections)
            self._held[PREFETCHED] = collections
        self._collections = collections
        self._last_read = collections.last_reads.get(name)

    def was_opened(self) -> bool:
        is_replaced = self._held.get(PREFETCHED) is not self._collections
        return is_replaced or self._collections.last_reads.get(self._name) is not self._last_read


class _Noting(dict[str, Any]):
    """Holds the collections of a row, and notes each read of one. Its copies and pickles are plain dicts."""

    __slots__ = ("last_reads",)

    def __init__(self, collections: dict[str, Any]) -> None:
        super().__init__(collections)
        self.last_reads: dict[str, object] = {}  # a new object for each read, since threads could lose a count

    def _note(self, names: Iterable[str]) -> None:
        self.last_reads.update(dict.fromkeys(names, object()))

    def __getitem__(self, name: str) -> Any:
        self.last_reads[name] = object()
        return super().__getitem__(name)

    def __iter__(self) -> Iterator[str]:
        """Iterate as any dict does. With this method, `dict(self)` and `copy` read through `__getitem__`."""
        return super().__iter__()

    def __reduce_ex__(self, _protocol: Any) -> tuple[Any, ...]:
        return dict, (), None, None, iter(self.items())

    def get(self, name: str, default: Any = None) -> Any:
        return self[name] if name in self else default

    def pop(self, name: str, *default: Any) -> Any:
        self._note([name])
        return super().pop(name, *default)

    def setdefault(self, name: str, default: Any = None) -> Any:
        self._note([name])
        return super().setdefault(name, default)

    def popitem(self) -> Any:
        self._note(self)
        return super().popitem()

    def items(self) -> Any:
        self._note(self)
        return super().items()

    def values(self) -> Any:
        self._note(self)
        return super().values()
