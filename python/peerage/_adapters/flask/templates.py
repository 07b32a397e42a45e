"""Counts the reads of a Flask context processor only if a template or its helper uses a value that it may define.

Flask runs all processors for each template, and Flask-Login's loads the user. So their reads are diverted, and travel
with the template's variables, which report each use. Unless its source shows fixed names, a processor may define any
name for other visitors, apart from the arguments of `render_template`, and the built-in names that its code lacks.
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

# The key of a template variable that maps each name to the reads it depends on. The entry None covers all other names.
READS = "_peerage_reads"
OF_FLASK = "config", "g", "get_flashed_messages", "request", "session", "url_for"
BUILT_IN = *OF_FLASK, "cycler", "dict", "joiner", "lipsum", "namespace", "range"


@functools.cache
def watch() -> None:
    with install("flask.templates") as patch:
        jinja: Any = sys.modules["jinja2.runtime"]
        for module in jinja, sys.modules["jinja2.environment"]:
            patch.wrap(module, "new_context", _watching_parent)
        patch.wrap(jinja.Context, "get_all", _watching_all)
        for name in "items", "keys", "values":  # these call the methods of `dict` itself
            patch.wrap(jinja.Context, name, lambda method: _using_all(method, lambda context: context.parent))
        patch.wrap(sys.modules["flask"].Flask, "update_template_context", functools.partial(_updating, jinja.Context))
        templating = sys.modules["flask.templating"]
        patch.wrap(templating, "_render", _rendering)
        if hasattr(templating, "stream_template"):  # from Flask 2.2 on
            patch.wrap(templating, "_stream", _rendering)


def _using_one(method: Callable[..., Any]) -> Callable[..., Any]:
    def use(variables: _Variables, name: str, /, *default: Any) -> Any:
        reads = dict.get(variables, READS, {})
        _count(reads.get(name, reads.get(None, ())))
        return method(variables, name, *default)

    return use


def _using_all(method: Callable[..., Any], variables_of: Callable[[Any], Any] = lambda own: own) -> Callable[..., Any]:
    @functools.wraps(method)
    def use(owner: Any) -> Any:
        if type(variables := variables_of(owner)) is _Variables:
            _count(set().union(*dict.get(variables, READS, {}).values()))
        return method(owner)

    return use


class _Variables(dict[str, Any]):
    """Holds the variables of a template. Looking up a name counts the reads that its value depends on.

    Copying counts as using all names: Python calls `keys` to copy a dict that has its own `__iter__`.
    """

    __contains__ = _using_one(dict.__contains__)
    __getitem__ = _using_one(dict.__getitem__)
    get = _using_one(dict.get)
    pop = _using_one(dict.pop)
    setdefault = _using_one(dict.setdefault)
    __iter__ = _using_all(dict.__iter__)
    __repr__ = _using_all(dict.__repr__)
    items = _using_all(dict.items)
    keys = _using_all(dict.keys)
    values = _using_all(dict.values)


class _ForJinja(dict[str, Any]):
    """The arguments of `render_template`, to which Flask adds the processors' values before it passes them to Jinja."""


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
        reads |= {name: self._of_names[name] for name in BUILT_IN}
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
            for name in _built_ins_in(code.co_consts if code else ()):
                self._of_names[name].update(reads)
        return values


def _built_ins_in(constants: tuple[object, ...]) -> set[str]:
    """Return the built-in names among a function's constants, which have the keys of its dicts and its keywords."""
    flat = [each for constant in constants for each in (constant if type(constant) is tuple else [constant])]
    return {each for each in flat if type(each) is str and each in BUILT_IN}


def _rendering(render: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(render)
    def render_template(*args: Any, **kwargs: Any) -> Any:
        if collecting.get() is not None:
            args = tuple(_ForJinja(each) if type(each) is dict else each for each in args)
        return render(*args, **kwargs)

    return render_template


def _updating(context_class: Any, update: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(update)
    def update_context(app: Any, /, *args: Any, **kwargs: Any) -> None:
        is_only_for_jinja = (
            args
            and type(context := args[-1]) is _ForJinja
            and getattr(app.update_template_context, "__func__", None) is update_context
            and app.jinja_env.context_class is context_class
            and not _may_be_edited(app)
        )
        if not is_only_for_jinja:  # nothing would show which values are used, so all reads count
            return update(app, *args, **kwargs)
        processing = _Processing(app, context)
        update(processing, *args, **kwargs)
        if any((reads := processing.reads_by_name()).values()):
            context[READS] = reads

    return update_context


def _may_be_edited(app: Any) -> bool:
    """Return whether a signal receiver gets the values before the template does. Sentry's receiver uses none."""
    signal = sys.modules["flask"].before_render_template
    receivers = signal.receivers_for(app) if getattr(signal, "receivers", None) else ()
    return any(getattr(each, "__module__", "") != "sentry_sdk.integrations.flask" for each in receivers)


def _watching_parent(new_context: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(new_context)
    def make_context(*args: Any, **kwargs: Any) -> Any:
        """Let Jinja copy the variables, as for an include, without counting that as a use. Then watch the copy."""
        context = new_context(*map(_unwatched, args), **kwargs)
        if type(context.parent) is dict and READS in context.parent:
            context.parent = _Variables(context.parent)
        return context

    return make_context


def _watching_all(get_all: Callable[[Any], Any]) -> Callable[[Any], Any]:
    @functools.wraps(get_all)
    def get_all_variables(context: Any) -> Any:
        if type(context.parent) is _Variables and context.vars:
            return _Variables(_unwatched(context.parent), **context.vars)
        return get_all(context)

    return get_all_variables


def _unwatched(value: Any) -> Any:
    return dict(dict.items(value)) if type(value) is _Variables else value


def _count(reads: Iterable[Read]) -> None:
    for read in reads:
        note_input(read)
