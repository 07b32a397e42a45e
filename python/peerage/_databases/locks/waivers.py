"""Decides whether `ignore_locks` applies to a call (rule 11 in `__init__.py`)."""

from __future__ import annotations

from collections.abc import Callable

from ..._cache.dependent.runs import Run
from ..._cache.terms import Terms
from ..._node.usage import usages_running

_site_default: Callable[[], bool] = bool


def set_site_default(read: Callable[[], bool]) -> None:
    """Let a framework's setting decide wherever neither a function nor its cache has the option."""
    global _site_default
    _site_default = read


def _is_on(option: bool | None) -> bool:
    return _site_default() if option is None else option


def is_waived(terms: Terms, outer: Run | None) -> bool:
    """Return whether a function ignores locks, and all dependent functions around its call do too."""
    if not (_is_on(terms.ignore_locks) and are_all_waived(outer)):
        return False
    # A function that runs uncached has no Run.
    return all(_is_on(usage.ignore_locks) for usage in usages_running() if usage.is_dependent)


def are_all_waived(run: Run | None) -> bool:
    """Return whether all dependent runs, among this run and the enclosing ones, ignore locks."""
    while run is not None:
        if run.terms.dependent and not _is_on(run.terms.ignore_locks):
            return False
        run = run.outer
    return True
