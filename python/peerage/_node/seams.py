"""Declares a node's seams (extension points, see `_base/seam.py`). The body of each method is its default.

`Node` reads all three seams when it is made, so a miss imports nothing for them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any, Protocol

from .._base.seam import Seam

if TYPE_CHECKING:
    from .. import _native
    from .._keys.call_keys import Call
    from .node import Node
    from .timings import Timings
    from .usage import Uncached, Usage


class Jobs(Protocol):
    """Gives background jobs what a framework gives each request, such as working database connections."""

    def may_have_connections(self) -> bool:
        """Return whether a job may need `connections` or `async_connections`. If not, it can skip them."""
        return False

    def connections(self, keeps: bool) -> contextlib.AbstractContextManager[None]:
        """Wrap a job on one of peerage's threads. With `keeps`, a working connection may stay open for the next job."""
        return contextlib.nullcontext()

    def async_connections(self, sets_tenant: bool = False) -> contextlib.AbstractAsyncContextManager[None]:
        """Wrap a job that is an asyncio task. With `sets_tenant`, it shares no connection with a request."""
        return contextlib.nullcontext()

    def check_connections(self) -> None:
        """Close this thread's broken connections before a callback."""
        return

    def is_in_test_case(self) -> bool:
        """Return whether this thread is inside a test's transaction, whose rows no other thread sees."""
        return False

    def sparing_test_case(self) -> contextlib.AbstractContextManager[None]:
        """Keep a job that runs inside a test's transaction from closing the test's connections."""
        return contextlib.nullcontext()


class Frameworks(Protocol):
    """Knows where web frameworks keep an application's parts."""

    template_suffixes: tuple[str, ...] = ()  # files with these further suffixes count in the digest of the sources
    template_folders: tuple[str, ...] = ()  # every file in these folders counts in that digest

    def project_modules(self) -> Iterable[str]:
        """Return the names of modules that show where the framework's project is, the best first."""
        return ()

    def endpoint_modules(self, app: object) -> Iterable[ModuleType]:
        """Return the modules of an ASGI application's endpoints, or its own module if it has no routes."""
        return ()

    def is_bridge_loop(self, loop: object) -> bool:
        """Return whether this event loop was made so that synchronous code can await one call."""
        return False


class Recorder(Protocol):
    """Records the statistics of one node."""

    uncached: Uncached

    def watch(self, usage: Usage, is_brief: bool = False) -> None:
        """Record a cache or function. One that `is_brief` may be gone before the next tick."""
        usage.uncached = self.uncached

    def reset(self) -> None:
        """Forget everything, after a fork and when the node is opened again."""
        self.uncached.reset()

    def begin(self, node: Node) -> None:
        """Handle the start of the node."""
        return

    def tick(self) -> None:
        """Take a sample. The callback thread calls this once a second."""
        return

    def hear(self, level: int, line: str) -> None:
        """Record a line of the engine's log."""
        return

    def throttles(self) -> list[dict[str, Any]]:
        """Return the report on each throttle that this worker has used lately."""
        return []

    def polls(self) -> list[Any]:
        """Return the report on each database that is polled for external writes."""
        return []


class Observer(Protocol):
    """Samples the runs of one function."""

    def note_miss(self, call: Call) -> None:
        """Note a call whose function has run because no result was cached."""
        return

    def count_run(self) -> bool:
        """Count a run, and return whether it should be sampled."""
        return False

    def sample(self, key_text: bytes) -> None:
        """Remember the arguments and callers of the latest run."""
        return


class Monitor(Protocol):
    """Records what a node does, and answers other workers' requests for that."""

    def recorder(self, native: _native.Node) -> Recorder:
        """Return the recorder for a new node."""
        return _LogOnly(native)

    def observer(self, node: Node, usage: Usage, timings: Timings, parameters: Sequence[str]) -> Observer:
        """Return the observer for a new function. `parameters` names the parameters in its keys, in key order."""
        return _NoObserver()

    def note_copy(self, node: Node, usage: Usage) -> None:
        """Note a newly decorated function that has keys of its own. Each request may be creating such a copy."""
        return

    def note_if_stale(self, native: _native.Node, usage: Usage, key: bytes, negative_ms: int) -> None:
        """Note the age of the key's result after a failed run at its owner, if that result is stale."""
        return

    def answer(self, node: Node, question: str) -> bytes | None:
        """Answer another worker (STATS in docs/dev/PROTOCOL.md), or return None if the request is unknown."""
        return None


class _NoJobs(Jobs): ...


class _NoFrameworks(Frameworks): ...


class _NoObserver(Observer): ...


class _NoMonitor(Monitor): ...


class _LogOnly(Recorder):
    def __init__(self, native: _native.Node) -> None:
        from .usage import Uncached

        self.uncached = Uncached(native)


jobs: Seam[Jobs] = Seam(_NoJobs())
frameworks: Seam[Frameworks] = Seam(_NoFrameworks())
monitor: Seam[Monitor] = Seam(_NoMonitor())
