"""The Python threads of a started node. One writes the log lines, calls the callbacks and frees what
has expired. The others run plain functions that other nodes asked for; there are as many of them as
loads need, up to a limit (native/core/cache/loaders.c). Native threads never call Python."""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from .._base import greenlets
from .._native import ClosedError, Load, Node

if TYPE_CHECKING:
    from .._native import Asker

log = logging.getLogger("peerage")

IDLE_MS = 60_000        # a loader thread that had nothing to do for so long ends
FREE_MS = 1000          # no later are objects freed that the native part needs no more
JOIN_S = 5.0
THROTTLED_JOIN_S = 0.5  # a block that has outlasted the drain keeps its slot for only 2 s, so its process must end


class Threads:
    """They refer only to the native node, so they keep nothing else alive. They end when the node closes."""

    def __init__(
        self, node: Node, loaders_max: int, tick: Callable[[], None],
        notice: Callable[[int, int, str, Asker], None], run_load: Callable[[Load], None],
    ) -> None:  # fmt: skip
        self._node, self._loaders_max = node, loaders_max
        self._tick, self._notice, self._run_load = tick, notice, run_load
        self._lock = threading.Lock()
        self._started: list[threading.Thread | greenlets.RealThread] = []

    def start(self) -> None:
        with self._lock:
            self._add("callbacks", self._run_callbacks)

    def add_loader(self) -> None:
        """Start another loader thread, unless there are enough. Called when loads wait for one."""
        with self._lock:
            self._started[:] = [t for t in self._started if t.is_alive()]
            loaders = sum(t.name == "peerage-loader" for t in self._started)
            if self._started and loaders < self._node.size_pool(self._loaders_max):
                self._add("loader", self._load)

    def _tend_pieces(self) -> None:
        """Delete the pieces of large values that have gone, and read those whose joined copies were hit. That waits for
        other nodes, so it gets a thread."""
        dropped, due = self._node.take_manifests(), self._node.take_due_copies()
        if dropped or due:
            from .processes._fork_delay import delaying_forks

            with delaying_forks():
                from .pieces import free_dropped, read_again

            with self._lock:
                self._started[:] = [t for t in self._started if t.is_alive()]
                if self._started and dropped:
                    self._add("pieces", free_dropped, self._node, dropped)
                if self._started and due:
                    self._add("pieces", read_again, self._node, due)

    def _add(self, name: str, target: Callable[..., None], *arguments: object) -> None:
        try:
            self._started.append(greenlets.start_thread(name, target, *arguments))
        except RuntimeError as error:   # too many threads, or the interpreter ends
            log.warning("can't start the thread peerage-%s: %s", name, error)

    def join(self) -> None:
        """Wait until all threads have ended. Close the node first."""
        with self._lock:
            ending, self._started = self._started, []
        holds_slots = ending and self._node.address() and self._node.stats()["throttles_running"]
        until = time.monotonic() + (THROTTLED_JOIN_S if holds_slots else JOIN_S)
        for thread in ending:
            if thread is not threading.current_thread():
                thread.join(max(0.0, until - time.monotonic()))

    def _run_callbacks(self) -> None:
        while True:
            try:
                said = self._node.next_notice(FREE_MS)
                if said is not None:
                    self._notice(*said)
                self._tick()
                self._tend_pieces()
            except ClosedError:
                return
            except BaseException:       # without this thread, there would be no more log lines and callbacks
                log.exception("an error on the callback thread")

    def _load(self) -> None:
        with contextlib.suppress(ClosedError):
            while (load := self._node.take(IDLE_MS)) is not None:
                try:
                    self._run_load(load)
                except ClosedError:         # its owner is gone
                    self._node.lose(load.load_id)
                    raise
