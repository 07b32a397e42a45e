"""Says which inputs of a run keep its result from other callers, because the key lacks them or a hit would skip them.

An input is an `Input`, or the `Variation` of a cache whose key the run has made. A run passes all its inputs on to the
run around it, whose own key then decides.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Iterable
from typing import Any

from ..._keys import responses
from ..._keys.vary.variation import Supplied, Variation
from ..terms import Terms


class Input(enum.Enum):
    """An input that a key may lack. Its value ends the log line of a result that is not shared: cause, then fix."""

    LOCK = "it takes a database lock, which a hit would skip. Take the lock outside of the function"
    RESPONSE = f"it changes a response that its key ignores, and {responses.LOSS}"
    CALLBACK = "it calls Flask's after_this_request, which a hit would skip. Call that outside of the function"
    REQUEST = (
        "it reads Flask's request, session or g, which its key lacks. Pass what it needs as an argument, or name that "
        "in its cache's vary="
    )


def refusal_for(terms: Terms, inputs: Iterable[Any]) -> str:
    """Return why no other caller may get the result of a run with these inputs, or an empty text."""
    own = terms.names.variation
    for used in list(inputs):
        if used is Input.LOCK or used is Input.RESPONSE or used is Input.CALLBACK:
            return str(used.value)
        if terms.is_page:  # it varies on what it reads of its request, from which any `vary` follows
            continue
        if used is Input.REQUEST:
            if own is None:
                return str(used.value)
        elif used is not own and (reason := _lacking_vary(used, own)):
            return reason
    return ""


def _lacking_vary(used: Variation, own: Variation | None) -> str:
    lacking = used.lacking_in(own)
    if not lacking:
        return ""
    if type(lacking[0]) is Supplied:
        return (
            "it uses a result of Django's cached that varies on the language, time zone or tenant, and its own key "
            "does not. Use that decorator for both, with the same localized="
        )
    return (
        f"it uses the cache {used.cache!r}, whose vary= its own key lacks. Pass the same function as vary= to its own "
        "cache"
    )


def responses_in(given: Any) -> list[tuple[Any, object]]:
    """Return the responses of a framework that a call hands to its function, each with its present state.

    `given` has the function and its arguments. A loader has no arguments, so what it closes over counts."""
    if not (classes := responses.classes()):
        return []
    return [(value, responses.state_of(value)) for value in handed_over(given) if issubclass(type(value), classes)]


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
    """Return whether a response from `responses_in` has another state now."""
    return any(responses.state_of(response) != state for response, state in found)
