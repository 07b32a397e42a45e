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
import traceback
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from . import checks, errors, greenlets
from ._changes import Place
from ._native import MISS, PASS_TYPE, WHOLE_BYTES_MAX, Error, Hit, Load, Node, chain
from ._provisional import Draft, held_value
from .greenlets import run_to_end
from .keys import without_versions
from .processes._connections import async_job_connections, job_connections
from .terms import Item, Loaded, Terms
from .tracing import trace_here, within_trace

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


class Work:
    """One call of a function, and the terms of its result. `loader` is the name by which the owner
    finds the function, if it runs there. `around` makes a context manager for each such run."""

    __slots__ = ("terms", "function", "args", "kwargs", "loader", "at_owner", "around", "tags", "place")

    def __init__(
        self, terms: Terms, function: Callable[..., Any], args: tuple[Any, ...] = (),
        kwargs: Mapping[str, Any] | None = None, loader: bytes = b"", at_owner: bool = False,
        around: Callable[[], Any] | None = None, tags: Sequence[str] = (), place: Place = (b"", b""),
    ) -> None:  # fmt: skip
        self.terms, self.function, self.args, self.kwargs = terms, function, args, kwargs or {}
        self.tags, self.place = tags, place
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
    """A load while its function runs: reports what comes of it."""

    def __init__(self, node: Node, work: Work, load: Load, *, is_async: bool = False) -> None:
        self._node, self._terms, self._load, self._is_async = node, work.terms, load, is_async
        self.work, self._begun, self._told = work, False, False
        self.draft = Draft(node, work.terms, [load.load_id], finish)

    async def run(self) -> Hit:
        """Its own caller gets the very object that the function returned."""
        work, links = self.work, list(self._load.chain)
        self._begun = True
        if not self._is_async and (held := held_value(self._node, work.terms, self._load.load_id, work.place[0])) is not MISS:
            return Hit((held, "local", 0, False))
        token = chain.set(links)
        try:
            with self.draft:
                try:
                    if self._is_async or work.around is not None:
                        result = await work.acall(self) if self._is_async else work.call()
                    else:       # each frame less lets a recursive function go deeper
                        with work.terms.usage.run(work.terms.expected):
                            result = work.function(*work.args, **work.kwargs)
                except BaseException as error:
                    if not (self._told or ends_caller(error) or self.draft.uncommitted):
                        await self._fail(error)
                    raise
                if not self._told:
                    await self._finish(result)
            return loaded(result)
        finally:
            self.give_up()
            links.clear()       # a task that the function began, and that goes on, has a copy of the context
            with contextlib.suppress(ValueError):       # a dropped coroutine is closed in any context
                chain.reset(token)

    def tell(self, result: Any) -> None:
        """Give the result to those who wait, while the function goes on. It then returns for its own caller alone."""
        self._share(self._terms.items(self._node, result, self.work.tags))

    def give_up(self) -> None:
        """The function has no result. Unless one was told, the next caller who waits runs it."""
        if not self._told:
            self._told = True
            self._node.lose(self._load.load_id)

    async def _run_blocking(self, function: Callable[..., T], *arguments: Any) -> T:
        if self._is_async:
            return await asyncio.to_thread(function, *arguments)
        return greenlets.run_blocking(function, *arguments)

    async def _fail(self, error: BaseException) -> None:
        """An expected exception is an answer, for which an older result must make way."""
        if isinstance(error, self._terms.expected) and self._node.has_older(self._load.load_id):
            await self._run_blocking(withdraw, self._node, [self.work.place])
        self._told = True
        fail(self._node, self._terms, {self._load.load_id: self.work.tags}, error)

    async def _finish(self, result: Any) -> None:
        items = self._terms.items(self._node, result, self.work.tags)
        if needs_pieces(self._node, items) and not self.draft.uncommitted:
            items = await self._run_blocking(write_pieces, self._node, self._terms, items)
        self._share(items)

    def _share(self, items: list[Item]) -> None:
        self._told = True
        if self.draft.uncommitted:
            self.draft.hold(self._load.load_id, self.work.place, items)
        else:
            finish(self._node, self._terms, self._load.load_id, items)

    def lose_unless_begun(self, _: object) -> None:
        """A task that is cancelled before its first step never enters its function."""
        if not self._begun:
            self._node.lose(self._load.load_id)

    @contextlib.contextmanager
    def preparing(self) -> Iterator[None]:
        """An error before the function fails the load, or its callers would wait in vain."""
        try:
            yield
        except Exception as error:
            self._begun = True
            fail(self._node, self._terms, {self._load.load_id: self.work.tags}, error)
            raise


def finish(node: Node, terms: Terms, load_id: int, items: list[Item]) -> None:
    try:
        if needs_pieces(node, items):
            items = greenlets.run_blocking(write_pieces, node, terms, items)
        node.finish(load_id, items)
    except BaseException:
        node.lose(load_id)
        raise


def write_pieces(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    from ._pieces import write_results

    return write_results(node, terms, items)


def fail(node: Node, terms: Terms, tags_by_load: Mapping[int, Sequence[str]], error: BaseException) -> None:
    """An exception refers to its function's variables, such as a request. One that is kept must not
    keep them, so it is made again for each caller if that can be done."""
    encoded, kept_ms = errors.encode(error), terms.negative_ms
    itself = None if kept_ms and errors.rebuild(encoded) is not None else error
    for load_id, tags in tags_by_load.items():
        if isinstance(error, terms.expected):
            node.expect_error(load_id)
        tagged = b""
        with contextlib.suppress(TypeError, ValueError):        # a result with such tags is reported
            tagged = terms.names.tags(tags if kept_ms else ())
        node.fail(load_id, encoded, itself, kept_ms, tagged)


def withdraw(node: Node, places: list[tuple[bytes, bytes]]) -> None:
    """Delete the results that an expected exception has outdated. Blocks. Its caller gets that exception in any case."""
    with contextlib.suppress(Error):
        node.change_many(places, [], True)


def needs_pieces(node: Node, items: list[Item]) -> bool:
    """A result that no other process can get stays whole."""
    for item in items:
        if len(item.content) > WHOLE_BYTES_MAX and item.value_type != PASS_TYPE:
            return bool(node.members() or node.stats()["redis_state"])
    return False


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
        with Running(node, work, load).preparing():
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
