"""Registers a function's code fingerprint with the node: at decoration if possible, or else at the first call."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable
from typing import Any

from ..._node.node import Node
from ..._node.processes._source_digest import origin_of_function
from ..terms import Terms
from .descriptions import describe_returned
from .risks import Risks

log = logging.getLogger("peerage")

COMPUTED = "<computed>"


class Stamp:
    """Registers the code fingerprint (*stamp*) of one function: a digest of its definition, which its results carry.

    `declared` describes the function without its return annotation. If it is None, only the release counts. With
    `is_private`, no other process has the function's keys, so it needs no stamp. With `has_version`, the application
    itself says when the results change, so its sources don't count.
    """

    def __init__(
        self,
        node: Node,
        prefix: bytes,
        function: Callable[..., Any],
        declared: list[Any] | None,
        *,
        is_private: bool,
        has_version: bool,
        terms: Terms,
        risks: Risks,
    ) -> None:
        self._node = node
        self._start = prefix + b":"
        self._function = function
        self._declared = declared
        self._origin = None
        if declared is not None and not has_version:
            self._origin = origin_of_function(function)
        self._is_private = is_private
        self.is_defined = is_private
        self._terms = terms
        self._risks = risks
        self._has_warned = False

    def digest(self) -> int | None:
        self.define()
        return self._node.stamps.digest_of(self._start)

    def omit_computed(self, earlier: Stamp) -> None:
        """Leave out of the definition each option that differs from an earlier decoration of the same code.

        Such an option is computed, perhaps for each request, so workers would never agree on it.
        """
        if self._declared and earlier._declared and _code(self._function) is _code(earlier._function):
            pairs = zip(self._declared, earlier._declared, strict=True)
            self._declared = [now if now == before else COMPUTED for now, before in pairs]
            earlier._declared = self._declared

    def define(self, *, is_early: bool = False) -> None:
        """Register the definition with the node, unless that is done.

        With `is_early`, evaluate nothing lazy, and wait for the first call if a name is undefined.
        """
        if self.is_defined:
            return
        self._node.stamps.read_sources_at(self._origin)  # the rest may wait for the first call
        description = None
        if self._declared is not None:
            returned = describe_returned(self._function, is_early=is_early)
            if returned is None:
                return
            description = [*self._declared, returned]
        if self._terms.dependent:  # this makes owners drop the results that were stored without the option
            description = ["dependent", description]
        if self._terms.tables:
            description = ["tables", list(self._terms.skip_tables), description]
        if self._risks.names:
            description = ["risks", self._risks.names, description]
        cache = self._start.partition(b":")[0]
        self.is_defined = self._node.stamps.define(cache, self._start, description, self._origin)

    def renew(self) -> None:
        """Register the definition again, or invalidate the results of a private function."""
        if not self._is_private:
            self.is_defined = False
            self.define(is_early=True)
        elif self._terms.usage.runs:
            self._node.stamps.invalidate({self._start[:-1].replace(b":", b",")})

    def warn_guest(self, label: str) -> None:
        """Warn once if this guest has another definition of the function than the workers.

        Workers see other definitions during each deploy, but a guest that sees one has probably missed the deploy.
        """
        if self._node.is_guest and not self._has_warned and self._node.native.met_other_definition(self._start):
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
