"""Derives from a declared throttle those that one request must pass, so that a partial failure stays partial.

    request                 enters, in this order       counts for the breaker of       a pause for all stops
    to a model              model, (path,) declared     the model                       the model
    that fits a path        path, declared              the path                        the path's `#others`
    any other               declared                    the declared throttle           its `#others`

The narrowest comes first, so that a request which waits for its model holds no slot that other models need. An
upstream never pauses a throttle that a model must enter too. A rate limit pauses less (pause_scopes.py).
"""

from __future__ import annotations

from typing import Any

from ..._adapters.http.urls import target_of
from ..._monitoring.figures import figures_of
from ..._node import throttle_names
from ..._node.node import Node
from ..._throttles import _reports, _slots
from ..._throttles._throttle import Throttle
from .._model.calls import Call
from .._model.inference import model_of
from .._options.options import Options
from .._options.throttle_patterns import LIMIT_DEFAULTS, ThrottlePattern, first_fitting


class Parts:
    """The throttles of one request. Its `own` is the narrowest, and has its circuit breaker and its `wait`."""

    def __init__(self, declared: Throttle, call: Call, options: Options) -> None:
        model = model_of(call)
        patterns = options.throttle_patterns
        pattern = first_fitting(patterns, target_of(call.url).path, model) if patterns else None
        self.declared = declared
        self.outer: list[Throttle] = []  # these only limit the request, and hold an operator's pause
        self.own = declared
        self._is_model = model is not None
        if pattern is not None and pattern.path is not None:
            self._narrow(part_of(declared, pattern, None))
        if model is not None:
            self._narrow(part_of(declared, pattern, model))

    def _narrow(self, part: Throttle) -> None:
        self.outer.insert(0, self.own)
        self.own = part

    @property
    def entered(self) -> list[Throttle]:
        """The throttles in which the request takes a turn. A part without limits needs none."""
        return [each for each in (self.own, *self.outer) if each._limits or each is self.declared]

    @property
    def outage_name(self) -> str:
        """The throttle that an upstream pauses for all credentials."""
        return self.own.name if self._is_model else throttle_names.of_others(self.own.name)


def part_of(declared: Throttle, pattern: ThrottlePattern | None, model: str | None) -> Throttle:
    """Return the throttle of a model or a path. All models under a path share its limits, so they get none of those."""
    path = None if pattern is None else pattern.path
    limits = _slots.inherited_options(declared)
    if pattern is not None:
        is_shared = path is not None and model is not None
        limits |= {option: value for option, value in pattern.limits.items() if option in limits or not is_shared}
    part = new_throttle(declared._node, throttle_names.of_part(declared.name, path, model), **limits)
    if pattern is not None:
        _reports.note_limits(part.name, part._limits).pattern = pattern.text
    return part


def new_throttle(node: Node, name: str, **limits: Any) -> Throttle:
    """Return what `peerage.throttle` returns, for this node."""
    figures_of(node).describe_throttles = _reports.rows
    return Throttle(node, name, **LIMIT_DEFAULTS | limits)
