"""Loads: a function runs, and everybody who waits gets its result.

The node gives the load of a key to one caller. That caller runs its function in its own thread or
task, with its own context, request and transaction, and reports the result. If it fails, is
cancelled or dies, the next caller who waits runs the function.

A function with `at_owner=True` runs at the key's owner instead, like a background job: in an empty
context, on a thread or event loop that waits for such loads.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import signal
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

from . import checks, errors, greenlets
from ._changes import Place
from ._load_ends import fail, finish, needs_pieces, withdraw, write_pieces
from ._native import Hit, Load, Node, chain
from .greenlets import restore, run_to_end
from .keys import without_versions
from .terms import DATABASE_LIBRARIES, Item, Loaded, Terms
from .tracing import trace_here, within_trace

if TYPE_CHECKING:
    from ._transactions.drafts import Draft

T = TypeVar("T")
NOTHING = contextlib.nullcontext()


def ends_caller(error: BaseException) -> bool:
    """Did this exception stop the caller, rather than the function fail? Then the next caller who waits runs the
    function. `sys.exit()` in the function is a failure, or one bad key would end one process after the other. In a
    signal handler it stops the caller."""
    if isinstance(error, Exception):
        return False
    if not isinstance(error, SystemExit):
        return True
    handlers = [getattr(signal.getsignal(n), "__code__", None) for n in signal.valid_signals()]
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(error.__traceback__))


class _NoDraft(contextlib.nullcontext[None]):
    """Stands in for the Draft of a function that has nothing to do with transactions."""

    is_watching = is_in_transaction = is_involved = is_private = remembers = False

    def has_lost_write(self) -> bool:
        return False

    def may_fall_back(self, *_: object) -> bool:
        return True


NO_DRAFT = cast("Draft", _NoDraft())


def draft_for(node: Node, terms: Terms) -> Draft:
    if not (terms.transactions or (terms.stale_ms and not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES))):
        return NO_DRAFT
    from ._transactions.drafts import Draft

    return Draft(node, terms)


class Work:
    """One call of a function, and the terms of its result. `loader` is the name by which the owner
    finds the function, if it runs there. `around` makes a context manager for each such run."""

    __slots__ = ("terms", "function", "args", "kwargs", "loader", "at_owner", "around", "tags", "place", "draft")

    def __init__(
        self, terms: Terms, function: Callable[..., Any], args: tuple[Any, ...] = (),
        kwargs: Mapping[str, Any] | None = None, loader: bytes = b"", at_owner: bool = False,
        around: Callable[[], Any] | None = None, tags: Sequence[str] = (), place: Place = (b"", b""),
    ) -> None:  # fmt: skip
        self.terms, self.function, self.args, self.kwargs = terms, function, args, kwargs or {}
        self.tags, self.place = tags, place
        self.draft = NO_DRAFT       # of its run
        self.loader, self.at_owner, self.around = loader, at_owner, around

    def call(self) -> Any:
        with self.terms.usage.run(self.terms.expected), NOTHING if self.around is None else self.around():
            return self.function(*self.args, **self.kwargs)

    async def acall(self, running: Running | None = None) -> Any:
        """`running`: those who wait for this call. None: nobody does."""
        async with contextlib.AsyncExitStack() as stack:
            stack.enter_context(self.terms.usage.run(self.terms.expected))
            if self.around is not None:
                around = self.around()
                if hasattr(around, "__aenter__"):
                    await stack.enter_async_context(around)
                else:
                    stack.enter_context(around)
            result = self.function(*self.args, **self.kwargs)
            return await result if inspect.isawaitable(result) else result


class Running:
    """A load while its function runs: reports what comes of it. Without a load, the run is for its transactions alone."""

    def __init__(
        self, node: Node, work: Work, load: Load | None, draft: Draft | None = None, *, is_async: bool = False
    ) -> None:
        self._node, self._terms, self._load, self._is_async = node, work.terms, load, is_async
        self._load_id = load.load_id if load is not None else 0
        self.work, self._begun, self._told = work, False, False
        self._draft = work.draft = draft or draft_for(node, work.terms)

    async def run(self) -> Hit:
        """Its own caller gets the very object that the function returned."""
        work, draft, links = self.work, self._draft, list(chain.get() if self._load is None else self._load.chain)
        token = chain.set(links)
        try:
            self._begun = True
            if self._load_id and work.terms.transactions:
                draft.take(work.place[0], self._load_id)
            with draft:
                try:
                    if self._is_async or work.around is not None:
                        result = await work.acall(self) if self._is_async else work.call()
                    else:       # each frame less lets a recursive function go deeper
                        with work.terms.usage.run(work.terms.expected):
                            result = work.function(*work.args, **work.kwargs)
                except BaseException as error:
                    if not (self._told or ends_caller(error)):
                        await self._fail(error)
                    raise
                if items := self._pack(result):
                    if needs_pieces(self._node, items):
                        items = await self._run_blocking(write_pieces, self._node, self._terms, items)
                    self._finish(items)
            return loaded(result)
        finally:
            self.give_up()
            links.clear()       # a task that the function began, and that goes on, has a copy of the context
            restore(token)

    def tell(self, result: Any) -> None:
        """Give the result to those who wait, while the function goes on. It then returns for its own caller alone."""
        if items := self._pack(result):
            self._finish(items)

    def give_up(self) -> None:
        """The function has no result. Unless one was told, the next caller who waits runs it."""
        if not self._told:
            self._told = True
            if self._load_id:
                self._node.lose(self._load_id)

    async def _run_blocking(self, function: Callable[..., T], *arguments: Any) -> T:
        if self._is_async:
            return await asyncio.to_thread(function, *arguments)
        return greenlets.run_blocking(function, *arguments)

    async def _fail(self, error: BaseException) -> None:
        """An expected exception is an answer, for which an older result must make way."""
        place, tags = self.work.place, self.work.tags
        self._told = self._draft.is_involved and bool(self._draft.keep_error({place: tags}, error))
        if self._told or not self._load_id:
            return
        if isinstance(error, self._terms.expected) and self._node.has_older(self._load_id):
            await self._run_blocking(withdraw, self._node, [place])
        fail(self._node, self._terms, {self._load_id: tags}, error)
        self._told = True

    def _pack(self, result: Any) -> list[Item] | None:
        """The entries that finish the load. None: there is no load, or a transaction has kept them."""
        if self._told or not (self._load_id or self._draft.remembers):
            return None
        items = self._terms.items(self._node, result, self.work.tags)
        self._told = self._draft.is_involved and bool(self._draft.keep({self.work.place: items}))
        return None if self._told else items

    def _finish(self, items: list[Item]) -> None:
        finish(self._node, self._terms, self._load_id, items)
        self._told = True

    def lose_unless_begun(self, _: object = None) -> None:
        """A task that is cancelled before its first step never enters its function."""
        if not self._begun:
            self.give_up()

    @contextlib.contextmanager
    def preparing(self) -> Iterator[None]:
        """An error before the function fails the load, or its callers would wait in vain."""
        try:
            yield
        except Exception as error:
            self._begun = True
            fail(self._node, self._terms, {self._load_id: self.work.tags}, error)
            raise


def loaded(result: Any) -> Hit:
    return Hit((result.value if isinstance(result, Loaded) else result, "load", 0, False))


def as_it_failed(error: BaseException) -> BaseException:
    """An exception of another caller's load, without the frames of those who have raised it since."""
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_code is not Running.run.__code__:
        trace = trace.tb_next
    return error.with_traceback(trace)


def run_apart(node: Node, work: Work, load: Load) -> Hit:
    """Run a load in a context of its own, as a function that runs at the owner does."""
    return contextvars.Context().run(_run_at, _trace_of(load), node, work, load)


def run_for_others(node: Node, work: Work, load: Load) -> None:
    """`run_apart`, on a loader thread. What it raises has been told to those who wait."""
    with contextlib.suppress(BaseException), contextlib.ExitStack() as stack:
        with Running(node, work, load, NO_DRAFT).preparing():
            from .processes._connections import job_connections

            stack.enter_context(job_connections(keeps=True))
        run_apart(node, work, load)


def _run_at(trace: bytes, node: Node, work: Work, load: Load) -> Hit:
    with within_trace(trace):
        return run_to_end(Running(node, work, load).run())


def _trace_of(load: Load) -> bytes:
    """Another worker's caller has sent its place. One of this process is there now."""
    return load.trace if any(load.trace) else trace_here()


def task_apart(
    loop: Any, node: Node, work: Work, load: Load, for_others: bool = False
) -> asyncio.Task[Any]:
    """The same as a task."""
    running = Running(node, work, load, is_async=True)
    run_it = _arun_for_others if for_others else Running.run
    trace = load.trace if for_others else _trace_of(load)
    task: asyncio.Task[Any] = contextvars.Context().run(loop.create_task, _arun_at(trace, run_it, running))
    task.add_done_callback(running.lose_unless_begun)
    return task


async def _arun_at(trace: bytes, run_it: Callable[[Running], Awaitable[Any]], running: Running) -> Any:
    with within_trace(trace):
        async with contextlib.AsyncExitStack() as stack:
            with running.preparing():
                from .processes._connections import async_job_connections

                await stack.enter_async_context(async_job_connections())
            return await run_it(running)


async def _arun_for_others(running: Running) -> None:
    try:
        await running.run()
    except BaseException as error:
        if ends_caller(error):
            raise
        # else it has been told to those who wait


# -- functions that run at the owner ------------------------------------------------------------


class Registered(Protocol):
    """A decorated function, as the registry sees it."""

    function: Callable[..., Any]
    origin: tuple[str, str]     # its module and name
    name: str
    loader: bytes
    spelt_loader: bytes
    is_async: bool
    terms: Terms

    def work_of(self, key: bytes) -> Work: ...


class Registry:
    """The decorated functions of this process, by the names that stand in their keys."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._functions: dict[bytes, Registered] = {}
        self._versions: dict[bytes, set[bytes]] = {}

    def add(self, prefix: bytes, function: Registered) -> None:
        old = self._functions.get(prefix)
        if old is not None and old.origin != function.origin:
            raise ValueError(
                f"two functions named {checks.shown(function.name)} in one cache; use name=")
        self._functions[prefix] = function
        self._versions.setdefault(without_versions(prefix), set()).add(prefix)
        self._tell(function)

    def _tell(self, function: Registered) -> None:
        for loader in filter(None, (function.loader, function.spelt_loader)):
            # With gevent, the event loop gets all loads, and a thread none.
            self._node.register(loader, function.is_async or greenlets.are_used(), function.terms.early_ms)

    def tell_all(self) -> None:
        """The native node is a new one and knows none of them."""
        for function in self._functions.values():
            self._tell(function)

    def prefixes_like(self, prefix: bytes) -> list[bytes]:
        """Those of all versions of this function and its cache."""
        return sorted(self._versions.get(without_versions(prefix), ()))

    def by_prefix(self) -> dict[bytes, Registered]:
        return dict(self._functions)

    def names(self) -> list[str]:
        return [function.name for function in self._functions.values()]

    def named(self, name: str) -> Any:
        """The function with this `name=`, or of this module and name."""
        found = (f for f in list(self._functions.values()) if name in (f.name, ".".join(f.origin)))
        return next(found, None)

    def find(self, key: bytes) -> Registered | None:
        """The function that a key belongs to."""
        return self._functions.get(key.rpartition(b":")[0])

    def work_of(self, load: Load) -> Work | None:
        """The call that another node asks for. None: it can't be made, and the node knows."""
        try:
            work = self._functions[load.loader.removesuffix(b"=")].work_of(load.key)
            work.place = load.key, load.channel
            return work
        except Exception as error:
            self._node.fail(load.load_id, errors.encode(error), error, 0)
            return None
