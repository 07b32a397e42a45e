"""Derives the throttles that a request must pass from the declared throttle, so that a partial failure stays partial.

    request                 enters, in this order       counts for the breaker of       a pause for all stops
    to a model              model, (path,) declared     the model                       the model
    that fits a path        path, declared              the path                        the path's `#others`
    any other               declared                    the declared throttle           its `#others`

The narrowest comes first, so that a request which waits for its model holds no slot that other models need. An
upstream never pauses a throttle that a model must enter too. A rate limit pauses less (pause_scopes.py).
"""

from __future__ import annotations

import functools
import math
from collections.abc import Callable
from typing import Any, NamedTuple

from ... import _native
from ..._base.warn_once import warn_once
from ..._monitoring.figures import figures_of
from ..._node import throttle_names
from ..._node.node import Node
from ..._throttles import _reports, _slots, _waits
from ..._throttles._throttle import Throttle
from .._options.options import Options
from .._options.throttle_patterns import LIMIT_DEFAULTS, ThrottlePattern

TURNS_REMEMBERED = 256
MODEL_CHARS_MAX = 200  # a visitor may have chosen a longer name, which is not worth remembering
BREAKERS_REMEMBERED = 1024


class Parts:
    """The throttles of one request. `own` is the narrowest, and provides the request's circuit breaker and `wait`."""

    def __init__(self, declared: Throttle, pattern: ThrottlePattern | None, model: str | None) -> None:
        self.declared = declared
        self.node = declared._node
        self._is_model = model is not None
        entered = [declared]
        if pattern is not None and pattern.path is not None:
            entered.insert(0, part_of(declared, pattern, None))
        if model is not None:
            entered.insert(0, part_of(declared, pattern, model))
        self.own, *self.outer = entered  # the outer ones only limit the request, and hold an operator's pause

    @property
    def outage_name(self) -> str:
        """The throttle that an upstream pauses for all credentials."""
        return self.own.name if self._is_model else throttle_names.of_others(self.own.name)


class Gate(NamedTuple):
    """One throttle that a request enters. native/binding/http_turns.c reads a gate and a turn by their positions."""

    throttle: Throttle
    has_breaker: bool
    is_spared: bool  # its breaker counts other requests, so not even a success is reported to it
    is_limited: bool  # its turn has limits, so leaving may have to wait for the decider
    succeeded_at: list[float] | None  # when this process has last counted a success for its breaker


class Turn(NamedTuple):
    """What a request does in one declared throttle and its parts. All requests with the same parts share it."""

    gates: tuple[Gate, ...]
    native: _native.Node
    is_prepared: Callable[[], bool]
    wait_s: float  # the longest total wait in all its queues
    has_limits: bool  # without limits, a stream needs no slot
    is_scarce: bool  # a repeated fetch would take a slot, a turn or a part of a quota
    is_priced: bool
    settles: bool
    has_predicate: bool
    counts_streams: bool
    name: str
    parts: Parts
    options: Options


def turn_in(parts: Parts, options: Options) -> Turn:
    entered = [each for each in (parts.own, *parts.outer) if each._limits or each is parts.declared]
    limits = {limit for each in entered for limit in each._limits}
    succeeded_at = _last_success(parts.own.name) if "failures" in limits else None
    is_priced = options.is_priced and "quota" in limits
    settles = is_priced and options.used is not None
    # Only a throttle that a function returns can get here unchecked.
    if options.is_priced and not is_priced and not options.throttle_patterns:
        warn_once("cost= and used= count nothing for a throttle without a quota, and throttle= has returned one")
    gates = []
    for each in entered:
        is_own = each is parts.own
        gates.append(Gate(each, is_own, not is_own and "failures" in each._limits, bool(limits), succeeded_at))
    return Turn(
        gates=tuple(gates),
        native=parts.node.native,
        is_prepared=functools.partial(_waits.is_prepared, parts.node),
        wait_s=_slots.wait_seconds(parts.own),
        has_limits=bool(limits),
        is_scarce=not limits.isdisjoint(("concurrency", "rate", "quota")),
        is_priced=is_priced,
        settles=settles,
        has_predicate=options.failed is not None,
        counts_streams=settles or "concurrency" in limits,
        name=parts.declared.name,
        parts=parts,
        options=options,
    )


@functools.lru_cache(BREAKERS_REMEMBERED)
def _last_success(_breaker: str) -> list[float]:
    return [-math.inf]


def part_of(declared: Throttle, pattern: ThrottlePattern | None, model: str | None) -> Throttle:
    """Return the throttle of a model or a path. All models under a path share its limits, and get no copy of them."""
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
