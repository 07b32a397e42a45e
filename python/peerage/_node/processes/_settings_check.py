"""Decides whether a node may start with its settings. docs/reference/settings.md lists the refusals."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ... import _native
from . import _refusal
from ._private_cache import why_undecided
from ._recognition import recognise
from ._state.locked_state import why_locked


class SettingsCheck:
    """Checks one node's settings. `is_undecided` says that ENABLE_PEERS is unset, perhaps by mistake."""

    def __init__(
        self, settings: Mapping[str, Any], *, is_undecided: bool, may_own: bool, reads_environment: bool
    ) -> None:
        self._settings = settings
        self._may_own = may_own
        self._reads_environment = reads_environment
        self.is_undecided = is_undecided
        # A process can inherit a part of the workers' variables, but not of the arguments in its own code.
        is_explained = not reads_environment and ("redis_url" in settings or "arbiter" in settings)
        self._has_unused_secret = is_undecided and "secret" in settings and not is_explained
        self.is_refused_as_private = self.is_private_by_accident()

    def is_private_by_accident(self) -> bool:
        return self._why_undecided() is not None

    def run(self, native: _native.Node) -> None:
        """Refuse a private cache that nobody has asked for, and a start that would harm a saved cache."""
        problem = self._why_undecided()
        if not problem and self._may_own and not recognise().in_development:
            problem = why_locked(native, self._settings)
        if problem:
            _refusal.refuse(problem)

    def plan(self, check_all: Callable[[], None]) -> None:
        """Let a server whose processes start no node by themselves call `check_all`, if this node may be refused."""
        if self.is_undecided or self._may_own:
            _refusal.check_before_serving(check_all)

    def _why_undecided(self) -> str | None:
        if not self.is_undecided:
            return None
        return why_undecided(
            has_secret=self._has_unused_secret,
            workers=_refusal.count_workers(),
            reads_environment=self._reads_environment,
        )
