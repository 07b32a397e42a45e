"""Decides which inputs make a run's result unshareable, because its key omits them or a hit would skip their effects.

An input is an `Input`, the `Variation` of a cache in which the run has made a key, or an object of a feature
(../seams.py): a chosen database, or a read of a framework's request. A feature's input has its name in the option
`acknowledge` as `acknowledged_as`. A run passes its inputs on to the enclosing run, whose own key then decides.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Iterable
from typing import Any

from ..._keys.call_keys import RESPONSE_LOSS
from ..._keys.seams import frameworks
from ..._keys.vary.variation import Supplied, Variation
from .. import seams
from ..terms import Terms
from .runs import Run


class Input(enum.Enum):
    """An input that a key may lack.

    Its value ends the log line about a result that is not shared. It gives the cause, and then the fix.
    """

    LOCK = "it takes a database lock, which a hit would skip. Take the lock outside of the function"
    RESPONSE = f"it changes a response that its key ignores, and {RESPONSE_LOSS}"
    SUPPLIED = (
        "it calls a cached function to which a decorator supplies an argument. Follow the log line of that function"
    )


def refusal_for(terms: Terms, inputs: Iterable[Any]) -> str:
    """Return why no other caller may get the result of a run with these inputs, or an empty text."""
    used = _unacknowledged(terms, inputs)
    if reason := seams.frameworks.current.refusal(used):
        return reason
    for each in used:
        if type(each) is Input and not (each is Input.SUPPLIED and terms.is_page):
            return str(each.value)
    if terms.is_page:  # a page's key has what it reads of its request, which determines any `vary` or database
        return ""
    own = terms.names.variation
    for each in used:
        if type(each) is Variation and each is not own and (reason := _lacking_vary(each, own)):
            return reason
    return _lacking_caller(terms, used)


def pass_on(run: Run, outer: Run) -> None:
    """Pass the inputs of a run on to the enclosing run, except for those that the inner run acknowledges."""
    for used in _unacknowledged(run.terms, run.inputs):
        seams.chosen_databases.current.pass_on(used, outer)


def _unacknowledged(terms: Terms, inputs: Iterable[Any]) -> list[Any]:
    return [used for used in list(inputs) if getattr(used, "acknowledged_as", None) not in terms.acknowledge]


def _lacking_caller(terms: Terms, used: list[Any]) -> str:
    """Return a log text that names the database or the part of the request which the key lacks, and the fix."""
    own = terms.names.variation
    found = {  # by their names in `acknowledge`
        "database": seams.chosen_databases.current.lacking(used, own),
        "request": seams.frameworks.current.lacking(used, own),
    }
    causes = {name: cause for name, cause in found.items() if cause}
    if not causes:
        return ""
    names = ", ".join(f'"{name}"' for name in sorted({*terms.acknowledge, *causes}))
    return (
        f"{'. Also, '.join(causes.values())}. If callers with equal keys may share a result, pass acknowledge=[{names}]"
    )


def _lacking_vary(used: Variation, own: Variation | None) -> str:
    lacking = used.lacking_in(own)
    if not lacking:
        return ""
    if type(lacking[0]) is Supplied and (reason := seams.frameworks.current.localized_refusal):
        return reason
    return (
        f"it uses the cache {used.cache!r}, whose vary= its own key lacks. Pass the same function as vary= to its own "
        "cache"
    )


def responses_in(given: Any) -> list[tuple[Any, object]]:
    """Return the responses of a framework that a call hands to its function, each with its present state.

    `given` has the function and its arguments. A loader has no arguments, so its closure is searched instead."""
    if not (classes := frameworks.current.response_classes()):
        return []
    state_of = frameworks.current.state_of_response
    return [(value, state_of(value)) for value in handed_over(given) if issubclass(type(value), classes)]


def handed_over(given: Any) -> list[Any]:
    """Return the arguments of a call, or what its loader closes over."""
    function, args, kwargs = given
    return [*args, *kwargs.values()] or _held_by(function)


def _held_by(loader: object) -> list[object]:
    if type(loader) is functools.partial:
        return [*loader.args, *loader.keywords.values()]
    held = [*(getattr(loader, "__defaults__", None) or ())]
    for cell in getattr(loader, "__closure__", None) or ():
        try:
            held.append(cell.cell_contents)
        except ValueError:  # the variable has no value yet
            continue
    return held


def have_changed(found: list[tuple[Any, object]]) -> bool:
    """Return whether a response has changed since `responses_in` returned it."""
    return any(frameworks.current.state_of_response(response) != state for response, state in found)
