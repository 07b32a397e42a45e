"""Counts what a context processor of Flask reads only if a template names a value that it may define.

Flask runs all processors for each template, and Flask-Login's loads the user. So their reads are diverted, and travel
with the template's context. Unless its source shows fixed names, a processor may define any name for other visitors,
also one that has a default. Only the arguments of `render_template` take precedence over it.
"""

from __future__ import annotations

import functools
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ..._base.patches import install
from ..._cache.dependent.runs import note_input
from ..._native import collecting
from .reads import Read, diverting
from .returned import has_fixed_keys

# A key in a template's context: the reads behind each name, and under None those behind any other.
READS = "_peerage_reads"


@functools.cache
def watch() -> None:
    with install("flask.templates") as patch:
        jinja: Any = sys.modules["jinja2.runtime"]
        patch.wrap(jinja.Context, "resolve_or_missing", _resolving)
        patch.wrap(jinja.Context, "get_all", _listing)
        patch.wrap(sys.modules["flask"].Flask, "update_template_context", functools.partial(_updating, jinja.Context))


class _Processing:
    """Stands in for the application while Flask runs its context processors, which it passes to `ensure_sync`."""

    def __init__(self, app: Any, given: Iterable[str]) -> None:
        self._app = app
        self._given = set(given)  # these names take precedence over those of a processor
        self._of_names: dict[str, set[Read]] = defaultdict(set)
        self._of_any_name: set[Read] = set()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._app, name)

    def reads_by_name(self) -> dict[str | None, set[Read]]:
        reads: dict[str | None, set[Read]] = {name: each | self._of_any_name for name, each in self._of_names.items()}
        return {**reads, None: self._of_any_name, **{name: set() for name in self._given}}

    def ensure_sync(self, processor: Callable[[], Any]) -> Callable[[], Mapping[str, Any]]:
        return functools.partial(self._run, processor)

    def _run(self, processor: Callable[[], Any]) -> Mapping[str, Any]:
        reads: dict[Read, object] = {}
        try:
            values = dict(diverting(reads, self._app.ensure_sync(processor)))
        except BaseException:
            _count(reads)
            raise
        for name in values:
            self._of_names[name].update(reads)
        code = getattr(processor, "__code__", None)
        if reads and not (code and has_fixed_keys(code, code.co_filename)):
            self._of_any_name.update(reads)
        return values


def _updating(context_class: Any, update: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(update)
    def update_context(app: Any, /, *args: Any, **kwargs: Any) -> None:
        is_for_jinja = (
            collecting.get() is not None
            and sys._getframe(1).f_globals.get("__name__") == "flask.templating"
            and app.jinja_env.context_class is context_class
            and not _may_be_edited(app)
        )
        if not is_for_jinja:  # nothing would show which values are used, so all reads count
            return update(app, *args, **kwargs)
        context = args[-1]
        processing = _Processing(app, context)
        update(processing, *args, **kwargs)
        if any((reads := processing.reads_by_name()).values()):
            context[READS] = reads

    return update_context


def _may_be_edited(app: Any) -> bool:
    """Return whether a signal's receiver gets the values before the template. Sentry's uses none of them."""
    signal = sys.modules["flask"].before_render_template
    receivers = signal.receivers_for(app) if getattr(signal, "receivers", None) else ()
    return any(getattr(each, "__module__", "") != "sentry_sdk.integrations.flask" for each in receivers)


def _resolving(resolve: Callable[[Any, str], Any]) -> Callable[[Any, str], Any]:
    @functools.wraps(resolve)
    def resolve_name(context: Any, key: str) -> Any:
        if READS in context.parent:
            reads = context.parent[READS]
            _count(reads.get(key, reads[None]))
        return resolve(context, key)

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
