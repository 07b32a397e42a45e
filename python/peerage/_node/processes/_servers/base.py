"""The interface of a server's adapter, and the parts that several adapters share."""

from __future__ import annotations

import contextlib
import functools
import os
import pkgutil
import signal
import sys
from collections.abc import Awaitable, Callable, Collection, Hashable, Mapping
from pathlib import Path
from types import FrameType
from typing import Any, Literal, NamedTuple, Protocol

from ...._base.patches import failures, install
from .names import functions_of, local

SHORT_S = 5.0  # how long a worker waits for scheduled runs in development, and at a forced stop
UNSTATED_S = 30.0  # how long a worker waits if the server has no graceful timeout
ASSUMED_TIMEOUT_S = 8.0  # the assumed graceful timeout if no server states one. Docker kills after 10 s
RESERVE_S = 2.0  # the time that a worker reserves for the handoff, before its server kills it


class ServerProcess(NamedTuple):
    """Describes the role of a process in its server.

    A "master" forks workers, and a "reloader" restarts a development server. `master_pid` names the process that
    outlives a reload, or is 0."""

    kind: Literal["worker", "master", "reloader", "other"]
    master_pid: int = 0
    in_development: bool = False


class Grace(NamedTuple):
    """Says how long a worker that shuts down may wait for its scheduled runs."""

    seconds: float
    advice: str = ""  # a warning to log when the worker has to wait for a run
    ends_reload: bool = False  # the server kills the worker soon afterwards, also at a reload
    timeout: float = ASSUMED_TIMEOUT_S  # the time after which a stopping worker must expect to be killed


Location = tuple[str, str]  # the module and the function of a frame
Frames = Mapping[Location, FrameType]  # the frames of servers that run in this process
Marker = Callable[[FrameType], ServerProcess]  # derives this process's role from a frame of its server
StopCheck = Callable[[], bool]  # returns whether a server has begun to stop. Any thread may call it

# A server awaits these before it ends the application's lifespan, whose connections a scheduled run still needs.
before_lifespan_ends: list[Callable[[], Awaitable[None]]] = []


class ShutdownListener(Hashable, Protocol):
    """Receives an adapter's notifications about a shutdown. `_shutdown.Shutdown` implements it."""

    is_forced: Callable[[], bool]
    close: Callable[[], None]  # closes the nodes of this process
    aclose: Callable[[], Awaitable[None]]

    def ending(self) -> contextlib.AbstractContextManager[None]: ...


class Heartbeat(Protocol):
    """Detects that the server is about to time this worker out, and can prevent that. Poll it every `poll_s`."""

    poll_s: float

    def is_overdue(self) -> bool: ...

    def stand_in(self, is_needed: bool) -> None:
        """If `is_needed`, restart the server's timeout for this worker. Any thread may call it."""


class ServerAdapter:
    """Holds all that peerage knows of one server. An adapter overrides only what its server has.

    Every adapter is asked in every process, so its methods do nothing unless its server is in use."""

    markers: Mapping[Location, Marker] = {}  # functions whose frames show a process's role; the innermost wins
    awaited: Mapping[Location, Marker] = {}  # the same for coroutines that a program awaits on its own event loop
    accepting: Collection[Location] = ()  # where a worker without an event loop waits for requests
    loading: Collection[Location] = ()  # the functions that load the application
    lifespan: Collection[Location] = ()  # the coroutines that load the application or await its lifespan
    other_functions: Collection[Location] = ()  # any other functions that the adapter looks for
    optional: Collection[Location] = ()  # the functions above that only some supported versions have
    stop_names: Mapping[Location, Collection[str]] = {}  # per frame, the paths read only at a stop, as "self.alive"
    stop_checks: Mapping[Location, Callable[[FrameType], bool]] = {}  # per frame, whether its server is stopping
    script_module = ""  # a script that has imported this module may start the server later
    framework_module = ""  # the same for a framework that has no server of its own
    command_module = ""  # this module runs the framework's commands, of which one starts the server
    test_module = ""  # this module runs the framework's tests
    development_module = ""  # this module runs only in a development server
    reloader_variable = ""  # the reloader sets this environment variable to "true" for its child

    @property
    def package(self) -> str:
        """The server's top-level package, with which the names of its patches begin."""
        return self.script_module.partition(".")[0] or type(self).__name__.lower()

    def missing_function(self) -> str | None:
        """Return a sentence naming a function that the adapter needs and the installed server lacks, or None."""
        named = *self.markers, *self.awaited, *self.accepting, *self.loading, *self.lifespan, *self.other_functions
        with contextlib.suppress(OSError, ImportError, AttributeError, ValueError):  # its code can't be read
            for module, function in named:
                if (module, function) not in self.optional and function not in functions_of(module):
                    return f"{module} has no function {function}"
        return None

    def read_names(self, frames: Frames) -> None:
        """Read the names that a shutdown will need, so that a missing one is noticed while peerage can still refuse."""
        for location in frames.keys() & self.stop_names:
            for path in self.stop_names[location]:
                local(frames[location], *path.split("."))
        self.grace(frames)
        if is_stopping := self.stop_check(frames):
            is_stopping()

    def grace(self, frames: Frames) -> Grace | None:
        """Return how long this worker may wait at its shutdown, or None if this server does not say."""
        return None

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        """In a worker, make the server close the nodes if it would end the process without `atexit`."""

    def patch_guest_exit(self, close: Callable[[], None]) -> None:
        """In a guest that has a master, make the server close the nodes before it ends the process."""

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        """In a worker with schedules or owned names, make the server's shutdown leave them time to end."""

    def before_loop_stops(self, end: Callable[[], Any]) -> None:
        """Call a blocking function in a thread before the running event loop stops, if the server has no lifespan."""

    def why_loop_stops_abruptly(self, frames: Frames) -> str | None:
        """Return why this running server may stop its event loop without warning, with the fix, or else None."""
        failure = failures.get(f"{self.package}.names") or failures.get(f"{self.package}.shutdown")
        if not failure or self.development_module:  # the package of such a server also runs under other servers
            return None
        return (
            f"peerage can't detect a shutdown ({failure}). Upgrade peerage, or use an earlier version of {self.package}"
        )

    def is_stop_unannounced(self) -> bool:
        """Return whether this worker must stop, under a server that calls no hook until its last request has ended."""
        return False

    def is_stopping(self) -> bool:
        """Return whether this worker's process ends after its last requests. Any thread may call it."""
        return False

    def stop_check(self, frames: Frames) -> StopCheck | None:
        """Return a check for whether the server of these frames is stopping, if the program may outlive that server."""
        for location, is_stopping in self.stop_checks.items():
            if location in frames:
                return functools.partial(is_stopping, frames[location])
        return None

    def is_pool_stopping(self) -> bool:
        """Return whether this process runs tasks, and exits after the current ones. Any thread may call it."""
        return False

    def heartbeat(self) -> Heartbeat | None:
        """Return this worker's heartbeat, if the server kills a worker that misses it."""
        return None

    def send_heartbeat(self) -> None:
        """Tell the master that this worker is alive, while it waits at its shutdown."""

    def count_workers(self, frames: Frames) -> int:
        """Return in how many processes the server runs the application, or 0 if it does not say."""
        return 0

    def inherited_modules(self, frames: Frames) -> Collection[str] | None:
        """Return the master's modules if this worker loads the application itself, or None if it may inherit any."""
        return None

    def before_serving(self, check: Callable[[], None]) -> None:
        """Call `check` once the application has loaded, if the server's processes start no node by themselves."""

    def halt(self, frames: Frames, error: Exception) -> None:
        """Make the whole server exit with an error, if it would otherwise just replace a failed worker.

        This method may exit the process, or raise `error` if the process must continue."""

    def master_stops(self) -> bool:
        """Return whether it is certain that the master ends with its workers, and has no successor."""
        return False

    def master_stays(self) -> bool:
        """Return whether it is certain that the master keeps running after this worker has exited."""
        return False

    def next_master(self, master_pid: int) -> int:
        """Return the pid of the master that is about to replace the given one, or 0."""
        return 0

    def is_worker(self, pid: int) -> bool:
        """Return whether the server itself shows that this other child of the master is a worker."""
        return False


class EmbeddingAdapter(ServerAdapter):
    """Describes a server that is written in C. It has no frames, and offers the application a module instead."""

    owns_signals = False  # its handlers of stop signals are in C, so Python must leave them alone

    def is_running(self) -> bool:
        """Return whether this server embeds the interpreter."""
        raise NotImplementedError

    def process(self) -> ServerProcess:
        """Return the role of this process in the server."""
        raise NotImplementedError

    def has_loaded(self) -> bool | None:
        """Return whether this worker has loaded the application, or None if the server does not say."""
        return None

    def interpreter_start(self) -> float | None:
        """Return the Unix time at which the master has started Python, or None if each worker starts it."""
        return None

    def why_threads_stall(self) -> str | None:
        """Return why Python's threads don't run between requests, with the fix, or None if they do."""
        return None

    def allows_autostart(self, process: ServerProcess) -> bool:
        """Return whether a thread may wait in this process to start the nodes."""
        return True

    def patch_fork(self, leave: Callable[[], None], start: Callable[[], None]) -> None:
        """In the master, call `leave` before each fork, and `start` in each new worker."""


# -- markers ---------------------------------------------------------------------------------------------


def only_worker(frame: FrameType) -> ServerProcess:
    """Return the role of the only process of a server that has no master."""
    return ServerProcess("worker")


def master(frame: FrameType) -> ServerProcess:
    return ServerProcess("master", os.getpid())


def reloader(frame: FrameType) -> ServerProcess:
    return ServerProcess("reloader", in_development=True)


def multiprocessing_worker(*, in_development: bool) -> ServerProcess:
    """Return the role of a worker that its master, if there is one, has started with `multiprocessing`."""
    multiprocessing = sys.modules.get("multiprocessing")
    parent = multiprocessing.parent_process() if multiprocessing else None
    return ServerProcess("worker", parent.pid if parent else 0, in_development)


# -- shutdown --------------------------------------------------------------------------------------------


def grace_before_kill(timeout: object) -> Grace:
    """Return the grace period under a server that kills its worker after `timeout` seconds, if that is a number."""
    if not isinstance(timeout, int | float):
        return Grace(UNSTATED_S)
    return Grace(timeout - min(RESERVE_S, timeout / 4), ends_reload=True, timeout=timeout)


def grace_for_requests(timeout: object) -> Grace | None:
    """Return the grace period under a server that waits `timeout` seconds for requests, and kills no worker."""
    if not isinstance(timeout, int | float):
        return None
    return Grace(max(timeout, SHORT_S), timeout=max(timeout, ASSUMED_TIMEOUT_S))


def kill_master(master_pid: int) -> None:
    """Kill a master that would exit with status 0 at any stop signal, and tell its other children to stop."""
    children = []
    with contextlib.suppress(OSError):
        children = Path(f"/proc/{master_pid}/task/{master_pid}/children").read_text().split()
    for pid in master_pid, *map(int, children):
        if pid != os.getpid():
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL if pid == master_pid else signal.SIGTERM)


def modules_until(last: str) -> set[str]:
    """Return the names of `last` and all modules imported before it, or an empty set if `last` is not imported."""
    names = list(sys.modules)
    return set(names[: names.index(last) + 1]) if last in names else set()


def as_count(value: object) -> int:
    return value if isinstance(value, int) else 0


def after_scheduled_runs(end_lifespan: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    """Return a wrapper that waits for scheduled runs before it ends the application's lifespan."""

    @functools.wraps(end_lifespan)
    async def end(*args: Any, **kwargs: Any) -> Any:
        for finish in before_lifespan_ends:
            await finish()
        return await end_lifespan(*args, **kwargs)

    return end


@functools.cache
def patch_lifespan(name: str, class_path: str, method: str) -> None:
    """Install the named patch, which makes a method that ends the lifespan wait for scheduled runs."""
    with install(name) as patch:
        patch.wrap(pkgutil.resolve_name(class_path), method, after_scheduled_runs)
