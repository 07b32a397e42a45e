"""When a function tells the node its definition: at decoration if that can be read by then, or else at its first
use."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable
from typing import Any

from ..node import Node
from .descriptions import describe_returned

log = logging.getLogger("peerage")

COMPUTED = "<computed>"


class Stamp:
    """`declared` describes the function without its return annotation. None: only the release counts.
    `is_private`: no other process has its keys, so it needs no stamp."""

    def __init__(
        self, node: Node, prefix: bytes, function: Callable[..., Any], declared: list[Any] | None, *, is_private: bool
    ) -> None:
        self._node, self._start, self._function, self._declared = node, prefix + b":", function, declared
        self.is_defined = is_private
        self._has_warned = False

    def digest(self) -> int | None:
        self.define()
        return self._node.stamps.digest_of(self._start)

    def omit_computed(self, earlier: Stamp) -> None:
        """An option that differs between two decorations of the same code is computed, perhaps for each request.
        Workers would never agree on it."""
        if self._declared and earlier._declared and _code(self._function) is _code(earlier._function):
            pairs = zip(self._declared, earlier._declared, strict=True)
            self._declared = earlier._declared = [now if now == before else COMPUTED for now, before in pairs]

    def define(self, *, is_early: bool = False) -> None:
        """`is_early`: evaluate nothing lazy, and leave undefined names for the first call."""
        if self.is_defined:
            return
        description = None
        if self._declared is not None:
            returned = describe_returned(self._function, is_early=is_early)
            if returned is None:
                return
            description = [*self._declared, returned]
        self.is_defined = self._node.stamps.define(self._start.partition(b":")[0], self._start, description)

    def warn_guest(self, label: str) -> None:
        """Workers meet other definitions at each deploy. A guest that does has probably been left out of it."""
        if self._node.is_guest and not self._has_warned and self._node.native.met_other_definition(self._start):
            self._has_warned = True
            log.warning("%s() has another definition here than in the workers, so they share no results. Give this "
                        "process their code and their PEER_RELEASE", label)


def _code(function: Callable[..., Any]) -> object:
    inner = inspect.unwrap(function)
    return getattr(inner, "__code__", inner)
