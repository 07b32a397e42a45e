"""Implements the option `session=`: the rows of a hit join the caller's session of SQLAlchemy (_returned)."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from .. import checks
from .._databases.ages import argument_ages, rows
from .._databases.moments import moments
from .._databases.sqlalchemy import ages
from .._keys.signatures import POSITIONAL
from .._loading import single
from .._loading.callers import Caller
from .._loading.work import Work, loaded
from .._native import LOADS, READING_READONLY, Hit, Node
from .._returned import joining
from .._returned.storing import Origin, origin
from .._suggestions import advice
from ..call_keys import Signature
from ..greenlets import restore
from ..terms import Terms, with_value


def _check_terms(terms: Terms, called: str) -> None:
    """Raise ValueError unless each caller can get rows of its own under these terms."""
    if not terms.pickle:
        raise ValueError(f"{called}: session= needs pickle=True, because rows are stored as pickles; add it")
    if terms.reading & READING_READONLY:
        raise ValueError(f"{called}: session= gives each caller rows of its own, so pass readonly=False")
    ages.watch_sessions()


class SessionOption:
    """Finds the session of each call of one function."""

    def __init__(self, named: Any, signature: Signature, terms: Terms, *, at_owner: bool) -> None:
        self._named = named
        self._called = terms.function_name
        _check_terms(terms, self._called)
        if at_owner:
            raise ValueError(f"{self._called}: the caller's session is not at the owner; leave at_owner= out")
        if not isinstance(named, str):
            if not ages.is_session(named):
                raise TypeError(
                    f"{self._called}: session= takes the name of a parameter, such as 'db' or 'self.db', "
                    f"or a scoped session, not {checks.kind(named)}"
                )
            return
        self._name, *self._path = named.split(".")
        found = {
            each.name: each for each in signature.parameters if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
        }
        if self._name not in found:
            raise ValueError(
                f"{self._called}: session= names {checks.shown(self._name)}, which is no parameter"
                f"{advice(self._name, found, 'its parameters')}"
            )
        self._parameter = found[self._name]
        self._at = None
        if self._parameter.kind in POSITIONAL:
            self._at = signature.parameter_names.index(self._name)

    def visit(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Visit:
        """Begin a call with these arguments."""
        if not isinstance(self._named, str):
            return Visit(self._named, self._called)
        is_positional = self._at is not None and self._at < len(args)
        if is_positional:
            given = args[self._at or 0]
        else:
            given = kwargs.get(self._name, self._parameter.default)
        if given is inspect.Parameter.empty:
            raise TypeError(f"{self._called}: missing a required argument: {self._name!r}")
        try:
            return Visit(functools.reduce(getattr, self._path, given), self._called)
        except AttributeError as error:
            raise TypeError(f"{self._called}: session= names {self._named}, but {checks.line(str(error))}") from error


def visit_of_loader(node: Node, work: Work, given: object) -> Visit:
    """Begin a call of `get_or_load` with this session."""
    _check_terms(work.terms, "get_or_load()")
    argument_ages.watch(node)
    visit = Visit(given, "get_or_load()")
    work.inputs = argument_ages.inputs_of(node, None, [], visit.session)
    return visit


class Visit:
    """One call with `session=`. Make it before the lookup, because the rows of a hit count as loaded then."""

    def __init__(self, given: Any, called: str) -> None:
        """`given` is a session of any kind, a row, which stands for its session, or None."""
        if hasattr(type(given), "_sa_class_manager"):
            given = given._sa_instance_state.session
        if given is not None and not ages.is_session(given):
            raise TypeError(f"{called}: session= needs a session of SQLAlchemy, and got {checks.kind(given)}")
        self.session: Any = None
        if given is not None:
            self.session = ages.behind(given, opens=True)
        self._origin = Origin(self.session)
        self._since = moments()
        self._has_run = False  # the function has returned for this caller

    def join(self, value: Any) -> tuple[Any] | None:
        """Put the rows of a cached value into the session, and return `(value,)`. None: the function must run."""
        if (prepared := joining.prepare(value, self.session)) is None:
            return None
        if prepared.rows:
            ages.note_use(self.session, self._since)
            prepared.join(self.session)
            ages.note_joined(self.session, self._since)
            rows.ages.update({row._sa_instance_state: self._since for row in prepared.rows if type(row) in rows.dated})
        return (prepared.value,)

    def join_hit(self, hit: Hit) -> Hit | None:
        """Return a hit with its rows in the session, or None if the function must run."""
        joined = self.join(hit.value)
        return None if joined is None else with_value(hit, joined[0])

    async def load(self, caller: Caller, work: Work, flags: int = LOADS) -> Hit:
        """Get a call's result, as `single.load` does. If the rows of another run can't join, run the function."""
        function = work.function
        is_async = caller.is_async
        work.function = self.watched(function, is_async=is_async)
        try:
            with self.storing():
                hit = await single.load(caller, work, flags)
        finally:
            work.function = function
        if joined := hit if self._has_run else self.join_hit(hit):
            return joined
        work.count_unshared(held=False)
        return loaded(await work.acall() if is_async else work.call())

    def storing(self) -> contextlib.AbstractContextManager[None]:
        """Store the block's results only if their rows belong to the session. Its function must be `watched`."""
        return _storing_from(self._origin)

    def watched(self, function: Callable[..., Any], *, is_async: bool) -> Callable[..., Any]:
        """Return a wrapper that notes each run, and hides the session from the cached calls within."""

        def run(*args: Any, **kwargs: Any) -> Any:
            self._origin.begin_run()
            with _storing_from(None):
                result = function(*args, **kwargs)
            self._has_run = True
            return result

        async def arun(*args: Any, **kwargs: Any) -> Any:
            self._origin.begin_run()
            with _storing_from(None):
                result = function(*args, **kwargs)
                if inspect.isawaitable(result):
                    result = await result
            self._has_run = True
            return result

        return functools.update_wrapper(arun if is_async else run, function, updated=())


@contextlib.contextmanager
def _storing_from(named: Origin | None) -> Iterator[None]:
    token = origin.set(named)
    try:
        yield
    finally:
        restore(token)
