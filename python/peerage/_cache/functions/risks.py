"""Keeps a function from using results that were stored without a check which this process needs.

A hit runs none of the checks in dependent/inputs.py. But its result may have been stored without them, or by a worker
that did not know of a second database yet. So each *risk* of a function (a reason for such a check) is a part of its
code fingerprint. No risk depends on what else a process has imported, because commands and task workers must get the
same fingerprints as web workers.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Callable
from typing import Any

from ..._keys.keys import LOADED_TAG
from ..._native import Error
from ..._node.node import Node
from .. import seams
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
        self._of_source += seams.frameworks.current.risks(function, terms)  # this also loads the seam before any miss
        self.names = self._find()
        _all[id(self)] = self

    def update(self) -> None:
        if (names := self._find()) != self.names:
            self.names = names
            with contextlib.suppress(Error):
                self._on_change()

    def _find(self) -> list[str]:
        return [*self._of_source, *seams.chosen_databases.current.risks(self._terms)]


def of_loaders(node: Node, terms: Terms) -> Risks:
    """Return the risks of a cache's loaders. Their results have no code fingerprint, so a new risk invalidates them."""

    def invalidate() -> None:
        if terms.usage.runs:
            node.stamps.invalidate({terms.names.tag(LOADED_TAG)})

    return Risks(None, terms, invalidate)


def update_all() -> None:
    """Let each function find its risks again, because the process may have learned of a new one."""
    for reference in _all.valuerefs():
        if (risks := reference()) is not None:
            risks.update()
