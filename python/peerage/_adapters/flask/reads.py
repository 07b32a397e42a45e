"""Tracks what a run (one execution of a cached function) reads from Flask's `request`, `session` and `g`. Flask-Login
keeps its user in `g`. The request context holds flashed messages and callbacks, and its URL adapter holds the host.

Templates get the real objects, so watching Flask's proxies would not be enough. During a run, each object's class is
therefore replaced by a subclass that reports every access. Requests without a cache miss have no overhead.
"""

from __future__ import annotations

import dis
import functools
import itertools
import sys
import uuid
from collections.abc import Callable, Collection, Iterable
from contextvars import ContextVar
from types import CodeType, FrameType
from typing import Any, NamedTuple, TypeVar

from ..._base.greenlets import real_lock, restore
from ..._cache.dependent.runs import Run, note_input
from ..._native import collecting

# Python looks these methods up without `__getattribute__`.
OPERATORS = "__contains__", "__delitem__", "__eq__", "__getitem__", "__iter__", "__len__", "__repr__", "__setitem__"
OF_LANGUAGES = "__reversed__", "__str__", "best_match", "to_header"  # further methods of `request.accept_languages`
BY_KEY = "__contains__", "__getitem__", "get"
# The containers of the request, whose keys are watched one by one.
CONTAINERS = "accept_languages", "args", "cookies", "form", "headers", "values"
# Flask's own reads don't count: it looks up the request's blueprint to render a template or to build a URL, and the
# dict of `g` to set an attribute. Flask-SQLAlchemy keeps a list of the queries in `g`, for debugging.
OWN_READERS = "flask.app", "flask.ctx", "flask.wrappers", "flask_sqlalchemy.record_queries"
# Reads within these functions are ignored: they go into a log line, or into an inner call's key, a separate input.
# Whole packages can't be listed, since their decorators run the application's code. If a library renames one of these
# functions, its reads count again, which costs hits and leaks nothing.
BYSTANDERS = {
    ("logging", "_log"),
    ("logging", "handle"),
    ("logging", "log"),
    ("loguru._logger", "_log"),
    ("peerage._keys.vary.variation", "end"),
    ("sentry_sdk.scope", "capture_event"),
    ("structlog._base", "_process_event"),
}
PRESENCE = "in"  # the `view` of a read that only tests whether a key exists
CONTAINER = "container"  # the `view` of a read that only fetches one of the CONTAINERS

T = TypeVar("T")


class Read(NamedTuple):
    """An input of a run: a part of Flask's request, session or g, such as `request.args['page']`."""

    holder: str  # "request.args"
    part: str = ""  # "['page']"
    view: str = ""  # what the read gets in place of the value: PRESENCE, CONTAINER, a conversion or a call's arguments

    @property
    def acknowledged_as(self) -> str:
        return "request"


CALLBACK = object()  # an input of a run that calls `after_this_request`
HOST = Read("request", ".host")
LANGUAGES = Read("request.accept_languages")
FLASHES = Read("flashed messages")
# The input that each attribute of the request context stands for. Flask 3.2 renamed `flashes` to `_flashes`.
OF_CONTEXT = {"flashes": FLASHES, "_flashes": FLASHES, "_after_request_functions": CALLBACK}

_lock = real_lock()
_watchers: dict[int, int] = {}  # how many runs watch each object, by its id
_containers: dict[int, dict[int, object]] = {}  # the watched containers, by request id and then by their own id
_bases: dict[type, type] = {}  # the original class of each of our subclasses
# While reads are diverted, this holds the run, and the dict that records its reads and their values.
_diverted: ContextVar[tuple[Run, dict[Read, object]] | None] = ContextVar("peerage.flask_reads", default=None)


def watch(run: Run) -> list[Any]:
    """Begin to watch the objects of the caller's Flask context, and return them for `unwatch`."""
    watched = []
    objects = _objects_of_context()
    with _lock:
        for held, holder in objects:
            if held is None:
                continue
            if _give_subclass(held, holder):
                _watchers[id(held)] = _watchers.get(id(held), 0) + 1
                watched.append(held)
            else:  # the object can't be watched, so assume that the run reads it
                run.note_input(Read(holder))
    return watched


def unwatch(watched: list[Any]) -> None:
    """Restore the original classes of these objects, unless another run still watches them."""
    with _lock:
        for held in watched:
            if count := _watchers.pop(id(held), 1) - 1:
                _watchers[id(held)] = count
                continue
            for each in (held, *_containers.pop(id(held), {}).values()) if _containers else (held,):
                if base := _bases.get(type(each)):
                    object.__setattr__(each, "__class__", base)


def diverting(reads: dict[Read, object], function: Callable[..., T], *args: Any, **kwargs: Any) -> T:
    """Call a function, and record what it reads in `reads`, with the values. Those reads don't count for the run."""
    token = _diverted.set((collecting.get(), reads))
    try:
        return function(*args, **kwargs)
    finally:
        restore(token)


def _give_subclass(held: Any, holder: str) -> bool:
    """Make an object report its use. Return False if its class allows no such change."""
    cls: Any = type(held)
    try:
        if cls not in _bases:
            object.__setattr__(held, "__class__", _watching(cls, holder))
    except TypeError:
        return False
    return True


def _watch_container(request: object, name: str, container: object) -> bool:
    """Watch a container for as long as its request is watched. Return False if that is not possible."""
    with _lock:
        if id(request) not in _watchers or not _give_subclass(container, f"request.{name}"):
            return False
        _containers.setdefault(id(request), {})[id(container)] = container
    return True


def _objects_of_context() -> list[tuple[Any, str]]:
    """Return the objects to watch, with their names. Some may be None."""
    flask: Any = sys.modules["flask"]
    if not flask.has_app_context():
        return []
    found = [(flask.g._get_current_object(), "g")]
    if (context := _request_context(flask)) is not None:
        found += (context, "context"), (context.request, "request")
        found += (_session_of(context), "session"), (context.url_adapter, "url_adapter")
    return found


def _request_context(flask: Any) -> Any:
    if not flask.has_request_context():
        return None
    variables = vars(flask.globals)
    if variable := variables.get("_cv_request") or variables.get("_cv_app"):
        return variable.get()
    return flask.globals._request_ctx_stack.top  # before Flask 2.2


def _session_of(context: Any) -> Any:
    """Return the request's session. From Flask 3.1.3 on, the property would add `Vary: Cookie` to the response."""
    return context._session if hasattr(context, "_session") else context.session


@functools.cache
def _watching(base: Any, holder: str) -> type:
    """Return the subclass that reports the use of an object of this class."""
    if holder == "context":
        members = _for_context(base)
    elif holder == "url_adapter":
        members = _for_url_adapter(base)
    else:
        members = _for_any_access(base, holder)
    names = {"__module__": base.__module__, "__qualname__": base.__qualname__}
    own = {"__hash__": base.__hash__, "__slots__": ()}
    made: type = type(base)(base.__name__, (base,), members | names | own)
    _bases[made] = base
    return made


def _for_any_access(base: Any, holder: str) -> dict[str, Any]:
    methods = {name: _reporting(base, holder, name) for name in (*OPERATORS, "get") if hasattr(base, name)}
    if holder == LANGUAGES.holder:
        methods |= {name: _reporting_result(base, name) for name in OF_LANGUAGES}

    def get_attribute(held: object, name: str) -> Any:
        if name == "__class__":  # a copy must not get the subclass
            return base
        if name in methods:
            return base.__getattribute__(held, name)
        read, value = Read(holder, f".{name}"), None
        try:
            # What a property reads counts as a part of that property.
            value = diverting({}, base.__getattribute__, held, name)
            is_container = holder == "request" and name in CONTAINERS
            if is_container and not _is_bystander(sys._getframe(1)) and _watch_container(held, name, value):
                read = Read(f"request.{name}", view=CONTAINER)
            return value
        finally:
            _note(read, value, sys._getframe(1))

    def reduce(held: object, protocol: int) -> Any:
        """Make pickle record the object's original class."""
        maker, *rest = base.__reduce_ex__(held, protocol)
        return base if maker is type(held) else maker, *rest

    def cache_key(held: object) -> object:
        """Return the key that a watched multi-dict would have with its original class.

        The subclass can't be part of a key, because it can't be looked up in its module.
        """
        from ..._keys.arguments import state_of

        _note(Read(holder), held, None)
        return diverting({}, state_of, held, base)

    if hasattr(base, "lists") and not hasattr(base, "__cache_key__"):
        methods["__cache_key__"] = cache_key
    return methods | {"__getattribute__": get_attribute, "__reduce_ex__": reduce}


def _reporting(base: Any, holder: str, method: str) -> Callable[..., Any]:
    def report(held: object, *args: Any, **kwargs: Any) -> Any:
        value = None
        try:
            value = diverting({}, getattr(base, method), held, *args, **kwargs)
            return value
        finally:
            if method in BY_KEY and args and type(args[0]) is str:
                conversion = kwargs.get("type") or args[2:]
                view = PRESENCE if method == "__contains__" else repr(conversion) if conversion else ""
                _note(Read(holder, _part_of(holder, args[0]), view), value, sys._getframe(1))
            else:
                _note(Read(holder), held, sys._getframe(1))

    return report


def _reporting_result(base: Any, method: str) -> Callable[..., Any]:
    """Wrap a method of `accept_languages` so that its result is the value of the read, which `vary` can return."""

    def report(held: object, *args: Any, **kwargs: Any) -> Any:
        value = diverting({}, getattr(base, method), held, *args, **kwargs)
        if type(value) is str:  # a match is the caller's own constant, so only a copy has a traceable identity
            value = "".join(list(value))
        _note(_match_of(*args, **kwargs) if method == "best_match" else LANGUAGES, value, sys._getframe(1))
        return value

    return report


def _match_of(matches: Iterable[str], default: object = None) -> Read:
    # An iterator can't be read again, so its match equals no other.
    offered = list(matches) if isinstance(matches, Collection) else uuid.uuid4()
    return Read(LANGUAGES.holder, ".best_match", repr((offered, default)))


def _part_of(holder: str, key: str) -> str:
    if holder == "g":
        return f".{key}"
    return f"[{key.lower() if holder == 'request.headers' else key!r}]"


def _for_context(base: Any) -> dict[str, Any]:
    def get_attribute(context: object, name: str) -> Any:
        if (used := OF_CONTEXT.get(name)) is FLASHES:
            _note(FLASHES, context, None)
        elif used is not None:
            note_input(used)
        return base.__getattribute__(context, name)

    return {"__getattribute__": get_attribute}


def _for_url_adapter(base: Any) -> dict[str, Any]:
    def build(*args: Any, **kwargs: Any) -> Any:
        url = base.build(*args, **kwargs)
        if url.startswith("//") or not url.startswith("/"):  # it has a host
            _note(HOST, args[0], None)
        return url

    return {"build": build}


def _note(read: Read, value: object, reader: FrameType | None) -> None:
    """Record a read for the current run. `reader` is the reading frame, or None if Flask reads for the application."""
    run = collecting.get()
    if run is None or (reader is not None and reader.f_globals.get("__name__") in OWN_READERS):
        return
    diverted = _diverted.get()
    if diverted is not None and diverted[0] is run:  # an inner run has reads of its own
        diverted[1][read] = value
    elif read not in run.inputs and not _is_bystander(sys._getframe(1)):
        if reader is None or reader.f_lasti not in _augmenting_reads(reader.f_code):
            run.note_input(read)


@functools.lru_cache(maxsize=1024)
def _augmenting_reads(code: CodeType) -> set[int]:
    """Return the offsets of the reads in statements such as `g.queries += 1`, whose values go only back into `g`."""
    steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
    return {
        step.offset
        for before, step in itertools.pairwise(steps)
        if step.opname == "LOAD_ATTR" and (before.opname, before.arg) in (("COPY", 1), ("DUP_TOP", None))
    }


def _is_bystander(frame: FrameType | None) -> bool:
    """Return whether the frame runs within one of the BYSTANDERS, which can't affect the run's result."""
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module.startswith(("peerage._cache.loading", "peerage._cache.batches")):
            break
        if (module, frame.f_code.co_name) in BYSTANDERS:
            return True
        frame = frame.f_back
    return False
