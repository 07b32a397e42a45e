"""Makes the *end* (suffix) of a key from the functions of `vary`, for sync calls, async methods and async runs."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from types import FunctionType
from typing import Any, NamedTuple

from ..._base.interruptions import expected
from ..._native import collecting
from .. import variants
from ..key_values import NO_KEY, VARIED, text
from ..seams import RequestThread, frameworks, rows
from ..variants import VARIANT
from .thread_free import is_thread_free

THREAD_WAS_BUSY = (
    "its tenant is unknown, because the request's thread was busy for a second. If that thread waits "
    "for the call, use async_to_sync"
)


class Supplied(NamedTuple):
    """Holds a function of `vary` that an integration adds.

    Its value is either a locale, which goes with the task's context and has `restore`, or a scope, which has
    `is_tenant`.
    """

    read: Callable[[], Any]
    restore: Callable[[Any], AbstractContextManager[Any]] | None = None  # sets the value for a run at the owner
    is_tenant: Callable[[], bool] | None = None  # says whether the site's settings let the value differ
    needs_thread: Callable[[], bool] = bool  # says whether the value may differ between the threads of one request

    def __call__(self) -> Any:
        return self.read()


class Variation:
    """Holds the functions of one cache's `vary`. Any function from the application may return a tenant."""

    def __init__(self, cache: str, functions: tuple[Callable[[], Any], ...]) -> None:
        self.cache = cache
        self.functions = functions
        self._reads = [one.read if type(one) is Supplied else one for one in functions]
        scopes = [(one.is_tenant, one.needs_thread) for one in functions if type(one) is Supplied and one.is_tenant]
        [(self.supplies_tenant, self._scope_needs_thread)] = scopes or [(bool, bool)]  # there is at most one
        own = [one for one in functions if type(one) is not Supplied]
        self.has_own = bool(own)
        self._has_locale = any(type(one) is Supplied and one.restore for one in functions)
        self._fixed_end = b""  # the end of all keys while there is neither a locale nor a tenant
        self._may_read_thread = not all(map(is_thread_free, own))
        self._source: RequestThread | None = None

    def end(self) -> bytes:
        """Return the key suffix from the current values of `vary`, and record this `vary` as an input of the run."""
        if (run := collecting.get()) is not None:
            run.note_input(self)
        found = tuple([read() for read in self._reads])
        try:
            return VARIED + text(found)
        except TypeError:
            if any(rows.current.is_row(type(frameworks.current.behind(value, evaluates=False))) for value in found):
                raise TypeError("vary returns a database row, which has no key there. Return its primary key") from None
            raise

    def end_if_any(self) -> bytes:
        """Return the key suffix, or b"" if a function raises, as it may where there is no tenant."""
        try:
            return self.end()
        except expected(Exception):
            return b""

    def has_tenant(self) -> bool:
        return self.has_own or self.supplies_tenant()

    def lacking_in(self, other: Variation | None) -> list[Callable[[], Any]]:
        """Return the functions that may tell callers apart here, and that another cache's `vary` does not have."""
        theirs = other.functions if other else ()
        return [
            one
            for one in self.functions
            if not (type(one) is Supplied and one.is_tenant and not one.is_tenant())
            and not any(_are_equivalent(one, their) for their in theirs)
        ]

    def source(self) -> RequestThread | None:
        """Return the request's thread, or None if that thread can't have a tenant here.

        This also makes the task's own values visible. So async code calls it before the functions of `vary`, which
        then see a tenant that the task has inherited.
        """
        if not (self._may_read_thread or self._scope_needs_thread()):
            return None
        source = frameworks.current.request_thread(self._source)
        self._source = source or self._source
        return source

    def end_if_fixed(self) -> bytes:
        """Return the key suffix if it is the same for all callers, or else VARIED."""
        if self._has_locale or self.has_tenant():
            return VARIED
        self._fixed_end = self._fixed_end or self.end()
        return self._fixed_end

    def end_when_called(self) -> bytes | None:
        """Return what `end_of_run` needs to know of the place where an async function is called.

        An ignored argument may belong to the tenant of that place. A locale counts only where the call is awaited, so
        without a tenant the result is None.
        """
        if self.has_tenant():
            return self.end_if_any()
        return None

    async def end_of_run(self, when_called: bytes | None, at_owner: bool = False) -> bytes:
        """Return the key suffix for an async run, from `vary` where it was called, is awaited and runs its queries.

        If those places agree, the suffix is that of a sync call. Otherwise it lists them in that order.
        """
        if when_called is None:
            return self.end()
        source = self.source()
        if at_owner:  # such a run has one tenant, since `around` can set only one
            if source is None:
                return self.end()
            return await source.make_unless_busy(self.end) or _unknown_end()
        ends = [when_called, self.end_if_any()]
        if source is not None:
            if (on_thread := await source.ask(self.end)) is None:
                return _unknown_end()
            ends.append(on_thread)
        known = set(ends) - {b""}
        if len(known) > 1:
            return VARIED + b"+".join(end.removeprefix(VARIED) for end in ends)
        return known.pop() if known else self.end()  # if no end is known, this call raises


def _are_equivalent(one: object, other: object) -> bool:
    """Return True only if the two functions give the same answer to every caller.

    Two caches may each have their own `lambda: tenant.get()`. Equal values would prove nothing: a tenant and a user may
    both be None in one call, and differ in the next.
    """
    if type(one) is not FunctionType or type(other) is not FunctionType:
        return bool(one == other)
    try:
        return one is other or _parts_of(one) == _parts_of(other)
    except ValueError:  # a variable has no value yet
        return False


def _parts_of(function: FunctionType) -> object:
    """Return a function's code, and the identities of all objects that the code can name."""
    code = function.__code__
    named = [function.__globals__.get(name) for name in code.co_names]
    named += [cell.cell_contents for cell in function.__closure__ or ()]
    named += [*(function.__defaults__ or ()), function.__kwdefaults__]
    if any(type(constant) is type(code) for constant in code.co_consts):  # inner code may name any global
        named.append(function.__globals__)
    return code.co_code, code.co_consts, code.co_names, list(map(id, named))


def _unknown_end() -> bytes:
    """Return a key suffix that makes the call run uncached, because the request's thread has not answered."""
    return VARIED + NO_KEY + VARIANT + variants.unknown(THREAD_WAS_BUSY)
