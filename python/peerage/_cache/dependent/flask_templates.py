"""Counts what a context processor of Flask reads only if a template names one of its values, or an undefined name.

Flask runs all processors for each template, and Flask-Login's loads the user. So their reads are diverted, and travel
with the template's context. An undefined name counts, because a processor may define it for other visitors.
"""

from __future__ import annotations

import functools
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ..._base.patches import install
from ..._native import collecting
from .flask_reads import Read, diverting
from .runs import note_input

# A key in a template's context: the reads behind each name, and under None those behind any other.
READS = "_peerage_reads"
COMPLETE_PROCESSORS = {"flask_login.utils"}  # their processors define the same names for all visitors


@functools.cache
def watch() -> None:
    with install("flask.templates") as patch:
        jinja: Any = sys.modules["jinja2.runtime"]
        patch.wrap(jinja.Context, "resolve_or_missing", functools.partial(_resolving, jinja.missing))
        patch.wrap(jinja.Context, "get_all", _listing)
        patch.wrap(sys.modules["flask"].Flask, "update_template_context", functools.partial(_updating, jinja.Context))


class _Processing:
    """Stands in for the application while Flask runs its context processors, which it passes to `ensure_sync`."""

    def __init__(self, app: Any, given: Iterable[str]) -> None:
        self._app = app
        self._given = set(given)  # these names take precedence over those of a processor
        self.reads: dict[str | None, set[Read]] = defaultdict(set)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._app, name)

    def ensure_sync(self, processor: Callable[[], Any]) -> Callable[[], Mapping[str, Any]]:
        return functools.partial(self._run, processor)

    def _run(self, processor: Callable[[], Any]) -> Mapping[str, Any]:
        reads: dict[Read, object] = {}
        try:
            values = dict(diverting(reads, self._app.ensure_sync(processor)))
        except BaseException:
            _count(reads)
            raise
        for name in values.keys() - self._given:
            self.reads[name].update(reads)
        if getattr(processor, "__module__", "") not in COMPLETE_PROCESSORS:
            self.reads[None].update(reads)
        return values


def _updating(context_class: Any, update: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(update)
    def update_context(app: Any, /, *args: Any, **kwargs: Any) -> None:
        is_for_jinja = (
            collecting.get() is not None
            and sys._getframe(1).f_globals.get("__name__") == "flask.templating"
            and app.jinja_env.context_class is context_class
        )
        if not is_for_jinja:  # nothing would show which values are used, so all reads count
            return update(app, *args, **kwargs)
        context = args[-1]
        processing = _Processing(app, context)
        update(processing, *args, **kwargs)
        context[READS] = processing.reads

    return update_context


def _resolving(missing: object, resolve: Callable[[Any, str], Any]) -> Callable[[Any, str], Any]:
    @functools.wraps(resolve)
    def resolve_name(context: Any, key: str) -> Any:
        value = resolve(context, key)
        if READS in context.parent:
            _count(context.parent[READS].get(None if value is missing else key, ()))
        return value

    return resolve_name


def _listing(get_all: Callable[[Any], Any]) -> Callable[[Any], Any]:
    @functools.wraps(get_all)
    def get_all_names(context: Any) -> Any:
        """Count all diverted reads for the run, unless Jinja only makes another context, as for an include."""
        if READS in context.parent:
            caller = sys._getframe(1)
            if "__jinja_template__" not in caller.f_globals and caller.f_code is not type(context).derived.__code__:
                _count(set().union(*context.parent[READS].values()))
        return get_all(context)

    return get_all_names


def _count(reads: Iterable[Read]) -> None:
    for read in reads:
        note_input(read)
