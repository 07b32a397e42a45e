"""Defines the *seam*, a plug-in interface and the only way for the core to call a feature (docs/dev/ARCHITECTURE.md).

A package of the core declares what it needs as a `Protocol`, and gives a default that is right if the feature is
absent:

    monitor: Seam[Monitor] = Seam(NoMonitor())

`_peers/plugins.py` says which feature fills each seam, and the core asks `monitor.current`. The first such read imports
the feature. A miss may find no free file descriptor, so whoever defines a cache or a function makes that read early.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Generic, TypeVar

T = TypeVar("T")


class Seam(Generic[T]):
    """Holds the implementation of one protocol: a feature's if the package has that feature, and else the default."""

    current: T

    def __init__(self, default: T) -> None:
        self.default = default
        self._load: Callable[[], T] | None = None

    def filled_by(self, load: Callable[[], T]) -> Callable[[], T]:
        """Decorate the function that imports and returns a feature's implementation. Two threads may both call it."""
        self._load = load
        return load

    def _resolve(self) -> T:
        if self._load is None:  # `_peers` is not imported yet, as in gunicorn's master
            return self.default
        found = self.default
        with optional_feature():
            found = self._load()
        resolved: T = vars(self).setdefault("current", found)
        return resolved

    if not TYPE_CHECKING:  # otherwise type checkers would accept any attribute name

        def __getattr__(self, name: str) -> Any:
            if name != "current":
                raise AttributeError(name)
            return self._resolve()


def is_absent_feature(error: ModuleNotFoundError) -> bool:
    """Return whether an import has failed because a whole feature, such as `peerage.http`, is not in the package."""
    return (error.name or "").rpartition(".")[0] == "peerage"


@contextlib.contextmanager
def optional_feature() -> Iterator[None]:
    """Leave the block without an error if it imports a feature that is not in the package."""
    try:
        yield
    except ModuleNotFoundError as error:
        if not is_absent_feature(error):
            raise
