"""Implements the seam for web frameworks (_cache/seams.py). The code for Flask loads once the program imports Flask."""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from .._base.after_import import preload_for

if TYPE_CHECKING:
    from .._cache.dependent.runs import Run
    from .._cache.terms import Terms
    from .._keys.vary.variation import Variation


class Frameworks:
    request_module = "flask.templating"
    localized_refusal = (
        "it uses a result of Django's cached that varies on the language, time zone or tenant, and its own key "
        "does not. Use that decorator for both, with the same localized="
    )

    def __init__(self) -> None:
        preload_for(self.request_module, _flask)

    def watch_request(self, run: Run) -> Callable[[], None] | None:
        reads, templates, _ = _flask()
        if not (watched := reads.watch(run)):
            return None
        try:
            templates.watch()
        except BaseException:  # such as a KeyboardInterrupt
            reads.unwatch(watched)
            raise
        return functools.partial(reads.unwatch, watched)

    def refusal(self, used: list[Any]) -> str:
        if self.request_module in sys.modules and _flask()[0].CALLBACK in used:
            return "it calls Flask's after_this_request, which a hit would skip. Call that outside of the function"
        return ""

    def lacking(self, used: list[Any], variation: Variation | None) -> str:
        if self.request_module not in sys.modules:
            return ""
        reads, _, vary = _flask()
        own = [each for each in used if type(each) is reads.Read]
        if not (own and (lacking := vary.uncovered(own, variation))):
            return ""
        return (
            f"it reads {vary.name_of(lacking)}, which its key lacks. Pass what it needs as an argument, or "
            "return that from its cache's vary="
        )

    def risks(self, function: Callable[..., Any] | None, terms: Terms) -> list[str]:
        variation = terms.names.variation
        if function and variation and "request" not in terms.acknowledge:
            return ["flask"] * any(map(_sees_flask, (function, *variation.functions)))
        return []

    def is_property(self, value: object) -> bool:
        return isinstance(value, getattr(sys.modules.get("django.utils.functional"), "cached_property", ()))


@functools.cache
def _flask() -> tuple[Any, Any, Any]:
    from .flask import reads, templates, vary

    return reads, templates, vary


def _sees_flask(function: Callable[..., Any]) -> bool:
    """Return whether the module of a function has imported a part of Flask or of an extension, such as `request`."""
    for value in list(getattr(inspect.unwrap(function), "__globals__", {}).values()):
        if type(value) is ModuleType:
            module = value.__name__
        else:
            module = value.__module__ if type(value) is FunctionType else type(value).__module__
        if type(value).__name__ == "LocalProxy" or str(module).startswith("flask"):
            return True
    return False
