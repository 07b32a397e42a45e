"""Registers a function's code fingerprint with the node: at decoration if possible, or else at the first call."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..._node.node import Node
from ..._node.processes._source_digest import origin_of_function
from ..terms import Terms
from .descriptions import describe_returned
from .risks import Risks

log = logging.getLogger("peerage")

COMPUTED = "<computed>"


@dataclass(eq=False, repr=False)
class Stamp:
    """Registers the code fingerprint (*stamp*) of one function: a digest of its definition, which its results carry.

    `declared` describes the function without its return annotation. If it is None, only the release counts. With
    `is_private`, no other process has the function's keys, so it needs no stamp. With `has_version`, the application
    itself says when the results change, so its sources don't count.
    """

    node: Node
    prefix: bytes
    function: Callable[..., Any]
    declared: list[Any] | None
    is_private: bool
    has_version: bool
    terms: Terms
    risks: Risks

    def __post_init__(self) -> None:
        self._start = self.prefix + b":"
        self._origin = None
        if self.declared is not None and not self.has_version:
            self._origin = origin_of_function(self.function)
        self.is_defined = self.is_private
        self._has_warned = False

    def digest(self) -> int | None:
        self.define()
        return self.node.stamps.digest_of(self._start)

    def omit_computed(self, earlier: Stamp) -> None:
        """Leave out of the definition each option that differs from an earlier decoration of the same code.

        Such an option is computed, perhaps for each request, so workers would never agree on it.
        """
        if self.declared and earlier.declared and _code(self.function) is _code(earlier.function):
            pairs = zip(self.declared, earlier.declared, strict=True)
            self.declared = [now if now == before else COMPUTED for now, before in pairs]
            earlier.declared = self.declared

    def define(self, *, is_early: bool = False) -> None:
        """Register the definition with the node, unless that is done.

        With `is_early`, evaluate nothing lazy, and wait for the first call if a name is undefined.
        """
        if self.is_defined:
            return
        self.node.stamps.read_sources_at(self._origin)  # the rest may wait for the first call
        description = None
        if self.declared is not None:
            returned = describe_returned(self.function, is_early=is_early)
            if returned is None:
                return
            description = [*self.declared, returned]
        if self.terms.dependent:  # this makes owners drop the results that were stored without the option
            description = ["dependent", description]
        if self.terms.tables:
            description = ["tables", list(self.terms.skip_tables), description]
        if self.risks.names:
            description = ["risks", self.risks.names, description]
        cache = self._start.partition(b":")[0]
        self.is_defined = self.node.stamps.define(cache, self._start, description, self._origin)

    def renew(self) -> None:
        """Register the definition again, or invalidate the results of a private function."""
        if not self.is_private:
            self.is_defined = False
            self.define(is_early=True)
        elif self.terms.usage.runs:
            self.node.stamps.invalidate({self.prefix.replace(b":", b",")})

    def warn_guest(self, label: str) -> None:
        """Warn once if this guest has another definition of the function than the workers.

        Workers see other definitions during each deploy, but a guest that sees one has probably missed the deploy.
        """
        if self.node.is_guest and not self._has_warned and self.node.native.met_other_definition(self._start):
            self._has_warned = True
            log.warning(
                "%s() has another definition here than in the workers, so they share no results. Give this "
                "process their code and their PEER_RELEASE. If it has those, only one side has used several databases "
                'or schemas, and the function needs acknowledge=["database"]',
                label,
            )


def _code(function: Callable[..., Any]) -> object:
    inner = inspect.unwrap(function)
    return getattr(inner, "__code__", inner)
