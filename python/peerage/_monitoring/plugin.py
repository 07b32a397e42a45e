"""Implements the seam (extension point) `monitor` of `_node/seams.py`, which describes each member."""

from __future__ import annotations

import importlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

from .._base.seam import is_absent_feature
from .diagnosis import failures
from .figures import Figures, figures_of

if TYPE_CHECKING:
    from .. import _native
    from .._node.node import Node
    from .._node.seams import Observer
    from .._node.timings import Timings
    from .._node.usage import Usage

# These modules answer the requests that a node's figures can't answer. The key is the first word of the request.
ANSWERED_BY = {
    "cache": "_monitoring.known",
    "key": "_monitoring.typed_keys",
    "patches": "_monitoring.patch_reports",
    "routes": "http._routes.fleet_table",
    "table": "_databases.tables.named",
    "top": "_coordination.counts",
}


class FleetMonitor:
    """Keeps each node's figures, and diagnoses its functions."""

    def recorder(self, native: _native.Node) -> Figures:
        return Figures(native)

    def observer(self, node: Node, usage: Usage, timings: Timings, parameters: Sequence[str]) -> Observer:
        from .diagnosis.observer import Observer  # a process without cached functions need not load it

        return Observer(figures_of(node).detector, usage, timings, parameters)

    def note_copy(self, node: Node, usage: Usage) -> None:
        figures_of(node).detector.note_copy(usage)

    def note_if_stale(self, native: _native.Node, usage: Usage, key: bytes, negative_ms: int) -> None:
        failures.note_if_stale(native, usage, key, negative_ms)

    def answer(self, node: Node, question: str) -> bytes | None:
        what, _, rest = question.partition(" ")
        if what not in ANSWERED_BY:
            return figures_of(node).answer(question)
        try:
            module = importlib.import_module(f"peerage.{ANSWERED_BY[what]}")
        except ModuleNotFoundError as error:
            if not is_absent_feature(error):
                raise
            return None
        said: bytes | None = module.answer() if what in ("patches", "routes") else module.answer(node, rest)
        return said
