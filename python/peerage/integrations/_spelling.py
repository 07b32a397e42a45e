"""Suggests the right spelling for a misspelt key in an integration's dict of options.

An option that has always been refused gets the suggestion in its error. One that has always been ignored gets a
warning, and only if it resembles a known option: it may be meant for another library. Keyword arguments are covered by
peerage/_suggestions.py.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from .. import _suggestions, checks
from .._warnings import warn_once

SIMILARITY_MIN = 0.75  # difflib's ratio; two swapped letters in a word of four have this
WARNING_SIMILARITY_MIN = 0.85  # stricter, because a warning about another library's option would mislead


def nearest(name: object, known: Iterable[str]) -> str | None:
    """Return the known option that `name` most resembles, or None if none is similar."""
    return _suggestions.nearest(name, known, SIMILARITY_MIN)


def with_suggestion(name: object, known: Iterable[str]) -> str:
    """Return the name for a message, followed by "(did you mean ...?)" if a known name is similar."""
    right = nearest(name, known)
    return checks.line(str(name)) + (f" (did you mean {right}?)" if right else "")


def warn_of_misspelt(owner: str, given: Iterable[object], known: Collection[str]) -> None:
    """Log each given name that is unknown but resembles a known one. `owner` says what ignores that name."""
    for name in given:
        if name not in known and _suggestions.nearest(name, known, WARNING_SIMILARITY_MIN):
            warn_once(f"Misspelt option: {owner} ignores {with_suggestion(name, known)}")
