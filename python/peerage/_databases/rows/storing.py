"""Decides whether a result with rows may be stored, and puts a check of their columns in front of its pickle."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import pickle
from collections.abc import Callable, Iterator
from typing import Any

from ..._base.interruptions import ignoring
from ..._errors.errors import UnstorableError
from ..keys.classes import model_of
from .lost_columns import has_lost_column, lacking_columns
from .search import rows_in

EAGER = "joined", "selectin", "subquery", "immediate"  # every query loads such a relationship
FORMAT = "rows.3"  # begins each pickle, which native/binding/unpickling.c would otherwise take for one of format 1
UNGUARDED = "it holds a row whose edits can't be guarded in this version of its library. Return plain values"


class Origin:
    """The session from which the rows of a run must come. It is None if the call has none."""

    def __init__(self, session: Any) -> None:
        self.session = session
        self.extras: dict[Any, str] = {}  # for each row's state, the name of something that it had before the run

    def begin_run(self) -> None:
        """Note what the caller has loaded or set on the session's rows. Other callers must not get that."""
        if self.session is None:
            return
        for state in self.session.identity_map.all_states():
            if extra := state.dict.keys() - _usual_names(state.mapper):
                self.extras.setdefault(state, repr(min(extra)))
            elif state.load_options:
                self.extras.setdefault(state, "loader option")


# This holds the `Origin` while a call with `session=` stores its result.
origin: contextvars.ContextVar[Origin | None] = contextvars.ContextVar("peerage.origin", default=None)
# Inside `together`, this holds a function that loads the missing columns of all results, once.
_complete_list: contextvars.ContextVar[Callable[[], None] | None] = contextvars.ContextVar("peerage.list", default=None)


@functools.lru_cache(maxsize=1024)
def _usual_names(mapper: Any) -> frozenset[str]:
    """Return the attributes that a row of this mapper may have loaded after any query."""
    lazy = [name for name, relationship in mapper.relationships.items() if relationship.lazy not in EAGER]
    deferred = [column.key for column in mapper.column_attrs if column.deferred]
    return frozenset({"_sa_instance_state", *mapper.attrs.keys()}).difference(lazy, deferred)


def checked(value: Any, pickled: bytes, function_name: str, pickle_again: Callable[[], bytes]) -> bytes:
    """Return what to store for a result with rows. Raise UnstorableError if a hit could not behave as this run did."""
    states = [row._sa_instance_state for row in rows_in(value)]
    named = origin.get()
    for state in states:
        if flaw := _flaw_of(state, named):
            raise UnstorableError(f"it holds a {state.class_.__name__} {flaw}")
    if saved := [state for state in states if state.key is not None]:
        from . import edits, hooks, notes

        if not hooks.watch():
            raise UnstorableError(UNGUARDED)
        with notes.noted(saved):
            if not named:
                edits.note_sessions(saved, function_name)
            pickled = pickle_again() if named else _pickle_completed(states, pickle_again)
    if states:
        return _check_of({state.class_ for state in states}) + pickled
    return pickled


def _pickle_completed(states: list[Any], pickle_again: Callable[[], bytes]) -> bytes:
    """Pickle a result with all columns of its rows, since a hit can't load any."""
    if not any(map(_is_partial, states)):
        return pickle_again()
    from .completion import completed

    if complete_list := _complete_list.get():
        complete_list()
    partial = list(filter(_is_partial, states))
    with completed(partial):
        if failed := next(filter(lacking_columns, partial), None):
            raise UnstorableError(
                f"it holds a {failed.class_.__name__} whose column {lacking_columns(failed)[0]!r} was not selected, "
                "and could not be loaded. Select it, or name the session with session="
            )
        return pickle_again()


@contextlib.contextmanager
def together(results: list[Any]) -> Iterator[None]:
    """Load the missing columns of all these results at once, when the block first stores a partly loaded row."""
    waiting = list(results)

    def complete() -> None:
        from .completion import completed

        states: set[Any] = set()
        while waiting:
            with ignoring(Exception):  # a pickling error is reported when that result is stored
                states.update(row._sa_instance_state for row in rows_in(waiting.pop()))
        stack.enter_context(completed([state for state in states if _is_partial(state) and not _flaw_of(state, None)]))

    with contextlib.ExitStack() as stack:
        stack.callback(_complete_list.reset, _complete_list.set(complete))
        yield


def _is_partial(state: Any) -> bool:
    return bool(lacking_columns(state) and state.persistent)


def _flaw_of(state: Any, named: Origin | None) -> str:
    """Return why a row must not be stored, or "".

    A row outside of any session may be edited or lack a column, since a hit then gives just what the run did."""
    session = state.session
    if state.expired or (session is not None and has_lost_column(state)):
        return "that is expired, as after a commit. Refresh it, or set expire_on_commit=False"
    if session is not None and (_is_edited(state, named) or not state.persistent or state in session._deleted):
        return "with changes that are not flushed. Flush the session first"
    if named is None or state.key is None:
        return ""
    if session is None or session is not named.session:
        return "that does not belong to the session that session= names. Load it through that session"
    if extra := named.extras.get(state):
        return f"whose {extra} was there before the call. Call the function before you load or set that"
    if _has_filtered_relation(state):
        return "with a filter on a relation, as by and_(), which pickle drops. Query the related rows by themselves"
    return ""


def _is_edited(state: Any, named: Origin | None) -> bool:
    """Return whether a session's row has an edit. If hits stay detached, assigning an equal value does not count."""
    return bool(state.modified and (named is not None or state.session.is_modified(state.obj())))


def _has_filtered_relation(state: Any) -> bool:
    """Return whether a row's query has filtered one of its relations. A hit would load all of that relation."""
    from ..keys.criteria import steering

    return any(
        getattr(step, "_extra_criteria", None) and ("query_expression", True) not in (step.strategy or ())
        for step in steering(state)
    )


def columns_of(cls: type) -> str:
    """Return the names of a class's columns, as one text."""
    model = model_of(cls)
    if model is None:
        return ""
    return ",".join(sorted(model.columns))


def _check_of(classes: set[type]) -> bytes:
    """Return the beginning of a pickle that does the following, and leaves both the stack and the memo empty:

        peerage.shapes.check_columns((User, "id,name", Team, "id", None, ""))

    The last pair says that the rows name their holders. Release 0.13.0 takes it for a class without columns."""
    listed = [_global(cls.__module__, cls.__qualname__) + _text(columns_of(cls)) for cls in classes]
    check = _call(_global("peerage.shapes", "check_columns"), _tuple(*sorted(listed), pickle.NONE, _text("")))
    return pickle.PROTO + b"\4" + _text(FORMAT) + pickle.POP + check + pickle.POP


def _text(text: str) -> bytes:
    return pickle.BINUNICODE + len(encoded := text.encode()).to_bytes(4, "little") + encoded


def _global(module: str, name: str) -> bytes:
    return _text(module) + _text(name) + pickle.STACK_GLOBAL


def _tuple(*members: bytes) -> bytes:
    return b"".join((pickle.MARK, *members, pickle.TUPLE))


def _call(function: bytes, *arguments: bytes) -> bytes:
    return function + _tuple(*arguments) + pickle.REDUCE
