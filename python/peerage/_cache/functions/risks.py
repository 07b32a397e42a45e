"""Keeps a function from using results that were stored without a check which this process needs.

A hit runs none of the checks in dependent/inputs.py. But its result may be from a worker of 0.13.0, or from one that
did not know of a second database yet. So each *risk* that the process knows of is a part of the function's stamp.
"""

from __future__ import annotations

import contextlib
import functools
import sys
import weakref
from typing import Protocol

from ..._base.after_import import after_import
from ..._keys.chosen_databases import known
from ..._native import Error
from ..terms import Terms


class Stamped(Protocol):
    terms: Terms

    def restamp(self) -> None: ...


_functions: weakref.WeakKeyDictionary[Stamped, list[str]] = weakref.WeakKeyDictionary()  # with their last risks
_supplied: set[str] = set()  # the functions to which a decorator supplies an argument. Any other may call them


def risks_of(terms: Terms) -> list[str]:
    """Return the risks that this process knows for a function with these terms."""
    variation = terms.names.variation
    risks = ["decorator"] if _supplied else []
    if "database" not in terms.acknowledge:
        if known.are_several() and not (variation and variation.has_own):
            risks.append("databases")
        if known.switched and not (variation and variation.has_tenant()):
            risks.append("schemas")
    if variation and "flask" in sys.modules and "request" not in terms.acknowledge:
        risks.append("flask")
    return risks


def watch(function: Stamped) -> None:
    """Stamp a function again whenever its risks change."""
    if function.terms.names.variation:
        _watch_flask()
    _functions[function] = risks_of(function.terms)


def note_supplied(function_name: str) -> None:
    """Note that a decorator supplies an argument to this function."""
    _supplied.add(function_name)
    if len(_supplied) == 1:
        _restamp()


def forget() -> None:
    _supplied.clear()
    known.forget()


@functools.cache
def _watch_flask() -> None:
    after_import("flask", _restamp)


def _restamp() -> None:
    for reference in _functions.keyrefs():
        if (function := reference()) is not None and (risks := risks_of(function.terms)) != _functions[function]:
            _functions[function] = risks
            with contextlib.suppress(Error):
                function.restamp()


known.on_change = _restamp
