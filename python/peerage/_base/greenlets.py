"""For gevent. Its greenlets share one thread: when one of them waits, another one runs. But if peerage waited in native
code, the whole thread would stop, even the greenlet that could end the wait.

So a greenlet asks as an event loop does: gevent's hub watches a descriptor, and wakes the greenlet when the answer is
here. A function that another node asks for runs in a greenlet too, because it may share locks and connections with
others. Calls that block run in real threads.

gunicorn patches a worker after the fork, and perhaps after the import of the application. So nothing is decided before
the node starts.

eventlet and trio can't be used yet, and say so instead of hanging.
"""

from __future__ import annotations

import contextlib
import contextvars
import sys
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from types import FrameType
from typing import Any, TypeVar, cast

from .interruptions import ignoring
from .._native import Hit, Load, LoopClient, Node, UnsupportedError

PATCHED = ("thread", "threading", "select", "socket", "os")
READ = 1        # an event of gevent's loops
T = TypeVar("T")

_main_hub: Any = None
# `holding_hub` and `releasing_hub` set this. If it is None, the caller's locks decide.
_is_hub_held: contextvars.ContextVar[bool | None] = contextvars.ContextVar("peerage.is_hub_held", default=None)
lock_finders: list[Callable[[], list[Callable[[], bool]]]] = []     # see `blocking_locks`


def refuse() -> None:
    """UnsupportedError if eventlet has patched this process, or if trio runs this thread."""
    # Another thread may be in the middle of importing either module.
    is_patched = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    if is_patched is not None and any(map(is_patched, PATCHED)):
        raise UnsupportedError(
            "peerage does not work with eventlet, and eventlet has patched this process: use gevent, threads or "
            "asyncio (gunicorn -k gevent, -k gthread, -k uvicorn_worker.UvicornWorker)")
    trio_token = getattr(sys.modules.get("trio.lowlevel"), "current_trio_token", None)
    with ignoring(RuntimeError):     # no token: trio does not run here
        if trio_token is not None and trio_token():
            raise UnsupportedError(
                "peerage does not work with trio: use asyncio, or call plain functions in a thread "
                "(trio.to_thread.run_sync)")


def are_used() -> bool:
    """Has gevent patched this process?"""
    is_patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)      # another thread may import it
    return is_patched is not None and any(map(is_patched, PATCHED))


def _hub() -> Any:
    """That of this thread."""
    global _main_hub
    import gevent  # type: ignore[import-untyped]

    hub = gevent.get_hub()
    if hub.main_hub:
        _main_hub = hub
    return hub


def in_main_hub() -> bool:
    return bool(_hub().main_hub)


def call_in_main(function: Callable[..., Any], *arguments: Any) -> None:
    """Now, or soon if gevent's main hub is in another thread: a greenlet runs only while the thread that made it waits
    in its own hub."""
    if not are_used() or in_main_hub() or _main_hub is None:
        function(*arguments)
    else:
        _main_hub.loop.run_callback_threadsafe(sys.modules["gevent"].spawn, function, *arguments)


def renew_hub() -> None:
    """After a fork that gevent has not seen. Else parent and child share the hub's descriptors."""
    if _main_hub is not None:
        sys.modules["gevent"].reinit(_main_hub)


def main_frame() -> FrameType | None:
    """Where the main thread's first greenlet waits, or else this thread's, if another one runs."""
    if _main_hub is not None and _main_hub.parent is not None:
        return _main_hub.parent.gr_frame  # type: ignore[no-any-return]
    greenlet = sys.modules.get("greenlet")
    first = greenlet.getcurrent() if greenlet else None
    while first is not None and first.parent is not None:
        first = first.parent
    return None if first is None else first.gr_frame


def blocking_locks() -> list[Callable[[], bool]]:
    """Return a function for each of the caller's locks that could block the thread. It tests whether the lock is held."""
    return [lock for find in lock_finders for lock in find()]


def is_hub_held() -> bool:
    """Return whether the caller's waits for the node let no other greenlet run. It must then wait for nobody's run."""
    if not (lock_finders and are_used()):
        return False
    if (is_held := _is_hub_held.get()) is not None:
        return is_held
    return bool(blocking_locks()) and in_main_hub()


def run_blocking(function: Callable[..., T], *arguments: Any) -> T:
    """Call a function that blocks its thread. With gevent, other greenlets run meanwhile, unless the hub is held."""
    return function(*arguments) if is_hub_held() else run_yielding(function, *arguments)


def run_yielding(function: Callable[..., T], *arguments: Any) -> T:
    """Call a function that blocks its thread, and may wait for other greenlets. So they always run meanwhile."""
    if not are_used():
        return function(*arguments)
    result: T = _hub().threadpool.apply(function, arguments)
    return result


def holding_hub(holds: bool) -> contextlib.AbstractContextManager[None]:
    """Return a context manager. If it `holds`, a wait for the node in its block lets no other greenlet run."""
    return setting(_is_hub_held, True) if holds else contextlib.nullcontext()


def releasing_hub() -> contextlib.AbstractContextManager[None]:
    """Return a context manager in whose block a wait for the node lets other greenlets run, even under a lock."""
    return setting(_is_hub_held, False)


def run_in_greenlet(function: Callable[[], T]) -> T:
    """Call a function in a new greenlet with an empty context. The hub runs only if the function itself waits."""
    child = sys.modules["greenlet"].greenlet(function)
    try:
        return cast(T, child.switch())
    finally:
        if not child.dead:
            child.throw()


def run_to_end(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that blocks its thread or greenlet where a task would suspend."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    except RuntimeError as error:
        stop = error.__cause__      # Python wraps a StopIteration that leaves one of our coroutines
        if not (isinstance(stop, StopIteration) and stop.__traceback__ and (
                stop.__traceback__.tb_frame.f_globals.get("__name__", "").startswith("peerage."))):
            raise
    raise cast(StopIteration, stop)


def restore(token: contextvars.Token[Any]) -> None:
    """Reset a context variable. A dropped coroutine is closed in any context, and then there is nothing to do."""
    try:
        token.var.reset(token)
    except ValueError:
        return


@contextlib.contextmanager
def setting(variable: contextvars.ContextVar[T], value: T) -> Iterator[None]:
    """Give a context variable a value for the block."""
    token = variable.set(value)
    try:
        yield
    finally:
        restore(token)


def real_lock() -> Any:
    """A lock that threads may share with greenlets. Hold it for a moment only: the hub stands still meanwhile."""
    if not are_used():
        return threading.Lock()
    from gevent import monkey

    return monkey.get_original("_thread", "allocate_lock")()


def locked(lock: Any) -> contextlib.AbstractContextManager[object]:
    """Return a context manager that holds a lock of `threading`, for which greenlets and real threads may wait."""
    return _poll_for(lock) if are_used() else lock


@contextlib.contextmanager
def _poll_for(lock: Any) -> Iterator[None]:
    """Hold a lock that gevent has patched. Such a lock may fail to wake a waiter in another thread."""
    while not lock.acquire(blocking=False):
        sys.modules["gevent"].sleep(Wakeup.POLL_S)
    try:
        yield
    finally:
        lock.release()


class Wakeup:
    """A thread or greenlet waits until any thread sets it."""

    POLL_S = 0.02       # of a greenlet, which can't be woken by a thread

    def __init__(self) -> None:
        self._lock = real_lock()
        self._lock.acquire()

    def set(self) -> None:
        with ignoring(RuntimeError):     # it is set already
            self._lock.release()

    def wait(self, timeout: float) -> bool:
        """Was it set in this time? Then it is no longer."""
        timeout = min(max(timeout, 0.0), threading.TIMEOUT_MAX)
        if not are_used() or not in_main_hub():
            return bool(self._lock.acquire(timeout=timeout))
        import gevent

        until = time.monotonic() + timeout
        while not self._lock.acquire(False):
            if time.monotonic() >= until:
                return False
            gevent.sleep(self.POLL_S)
        return True


class RealThread:
    """For `start_thread`. gevent turns a `threading.Thread` into a greenlet."""

    def __init__(self, target: Callable[..., None], args: tuple[Any, ...], name: str, daemon: bool) -> None:
        from gevent import monkey

        # The thread may need a hub too. If two threads load what a hub needs, they can wait for each other for ever.
        _hub()
        self.name, self._target, self._args = name, target, args
        self._start_new = monkey.get_original("_thread", "start_new_thread")
        self._running = monkey.get_original("_thread", "allocate_lock")()

    def start(self) -> None:
        self._running.acquire()
        self._start_new(self._run, ())

    def _run(self) -> None:
        try:
            self._target(*self._args)
        finally:
            self._running.release()

    def is_alive(self) -> bool:
        return bool(self._running.locked())

    def join(self, timeout: float) -> None:
        if self._running.acquire(timeout=timeout):
            self._running.release()


def start_thread(name: str, target: Callable[..., None], *args: Any) -> threading.Thread | RealThread:
    """Start a daemon thread, a real one also with gevent."""
    make = RealThread if are_used() else threading.Thread
    thread = make(target=target, args=args, name=f"peerage-{name}", daemon=True)
    start_apart(thread)
    return thread


def start_apart(thread: threading.Thread | RealThread) -> None:
    """Without the GIL, a thread inherits the context of its starter, such as a `bypass` or a transaction. Ours must not."""
    contextvars.Context().run(thread.start)


class HubNode:
    """A native node for the greenlets of one hub. Its methods are those of `_native.Node`, but a greenlet that waits
    lets the others run."""

    def __init__(self, node: Node, run_load: Callable[[Load], None]) -> None:
        import gevent
        from gevent.event import AsyncResult  # type: ignore[import-untyped]
        from gevent.pool import Group  # type: ignore[import-untyped]

        hub = gevent.get_hub()
        self._node, self._new_result, self._waiting = node, AsyncResult, 0
        self._background = background = Group()
        self.client = LoopClient(node, hub, lambda load: background.spawn(run_load, load))
        self._watcher = hub.loop.io(self.client.fileno(), READ)
        self._watcher.ref = False       # or gevent.wait() would wait for it
        self._watcher.start(self.client.run)
        node.set_load_client(self.client)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node, name)

    def disown(self) -> None:
        """In a forked child, which has closed the descriptor. libev would abort."""
        self._watcher.stop()

    def kill_background(self) -> None:
        """End the greenlets that run loads at the owner, such as early refreshes, at the hub's next turn."""
        self._background.kill(block=False)

    def end(self) -> None:
        """After close: tell those who wait, then leave the hub alone."""
        self.client.run()
        self._watcher.close()
        self.client.gone()

    def ask(self, *question: Any) -> Any:
        return self._get(*self._begin(self.client.ask, question))

    def change(self, *change: Any) -> Any:
        return self._get(*self._begin(self.client.change, change))

    def change_many(self, *changes: Any) -> Any:
        return self._get(*self._begin(self.client.change_many, changes))

    def counter_take(self, *amount: Any) -> Any:
        return self._get(*self._begin(self.client.counter_take, amount))

    def throttle_wait(self, *wait: Any) -> None:
        self._get(*self._begin(self.client.throttle_wait, wait))

    def ask_many(self, keys: list[Any], places: list[tuple[bytes, bytes]], common: Any) -> dict[Any, Any]:
        """Ask each owner once. Then ask one by one for the keys that it is not sure of."""
        found: dict[Any, Any]
        found, unsure = self._get(*self._begin(self.client.ask_many, (keys, places, common)))
        missing = [(keys[i], self._begin(self.client.ask, common.at(*places[i]))) for i in unsure]
        answers = [(key, self._get(*begun)) for key, begun in missing]
        return {**found, **{key: hit.value for key, hit in answers if type(hit) is Hit}}

    def _begin(self, ask: Callable[..., Any], arguments: tuple[Any, ...]) -> tuple[Any, Any]:
        result = self._new_result()
        return result, ask(arguments, result)

    def _get(self, result: Any, answer: Any) -> Any:
        """The answer. If it did not come at once, wait until the result has it."""
        if answer is not None:
            return answer
        try:
            return self.wait(result.get)
        except BaseException:           # it may have been killed, and have got a load meanwhile
            self.client.leave(result)
            if result.successful() and type(result.value) is Load:
                self._node.lose(result.value.load_id)
            raise

    def wait(self, blocks: Callable[..., T], *arguments: Any) -> T:
        """Call a function of gevent that waits for an answer of the client."""
        self._waiting += 1
        self._watcher.ref = True        # or gevent would say that this greenlet waits for ever
        try:
            return blocks(*arguments)
        finally:
            self._waiting -= 1
            self._watcher.ref = self._waiting > 0
