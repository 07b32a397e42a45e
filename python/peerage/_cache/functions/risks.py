"""Keeps a function from using results that were stored without a check which this process needs.

A hit runs none of the checks in dependent/inputs.py. But its result may be from a worker of 0.13.0, or from one that
did not know of a second database yet. So each *risk* of a function is a part of its stamp. No risk depends on what
else a process has imported, because commands and task workers must get the same stamps as web workers.
"""

from __future__ import annotations

import contextlib
import inspect
import weakref
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import Any

from ..._databases.keys.chosen_databases import known
from ..._keys.keys import LOADED_TAG
from ..._native import Error
from ..._node.node import Node
from ..terms import Terms

_all: weakref.WeakValueDictionary[int, Risks] = weakref.WeakValueDictionary()


class Risks:
    """Holds the `names` of one function's risks, and calls `on_change` when the process learns of another.

    The loaders of a cache count as one function, for which `function` is None.
    """

    def __init__(
        self,
        function: Callable[..., Any] | None,
        terms: Terms,
        on_change: Callable[[], None],
        *,
        has_supplied: bool = False,
    ) -> None:
        self._terms = terms
        self._on_change = on_change
        self._of_source = ["decorator"] if has_supplied else []
        variation = terms.names.variation
        if function and variation and "request" not in terms.acknowledge:
            self._of_source += ["flask"] * any(map(_sees_flask, (function, *variation.functions)))
        self.names = self._find()
        _all[id(self)] = self

    def update(self) -> None:
        if (names := self._find()) != self.names:
            self.names = names
            with contextlib.suppress(Error):
                self._on_change()

    def _find(self) -> list[str]:
        variation = self._terms.names.variation
        names = list(self._of_source)
        if "database" not in self._terms.acknowledge:
            if known.are_several() and not (variation and variation.has_own):
                names.append("databases")
            if known.switched and not (variation and variation.has_tenant()):
                names.append("schemas")
        return names


def of_loaders(node: Node, terms: Terms) -> Risks:
    """Return the risks of a cache's loaders. Their results have no stamp, so a new risk invalidates them."""

    def invalidate() -> None:
        if terms.usage.runs:
            node.stamps.invalidate({terms.names.tag(LOADED_TAG)})

    return Risks(None, terms, invalidate)


def _sees_flask(function: Callable[..., Any]) -> bool:
    """Return whether the module of a function has imported a part of Flask or of an extension, such as `request`."""
    for value in list(getattr(inspect.unwrap(function), "__globals__", {}).values()):
        if type(value) is ModuleType:
            module = value.__name__
        else:
            module = value.__module__ if type(value) is FunctionType else type(value).__module__
        if type(value).__name__ == "LocalProxy" or str(module).startswith("flask"):
            return True
    return False


def _update_all() -> None:
    for reference in _all.valuerefs():
        if (risks := reference()) is not None:
            risks.update()


known.on_change = _update_all
