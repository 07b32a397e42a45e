"""Asks all workers for their figures (_monitoring/figures.py), for the dashboard, `peerage top` and the doctor. snapshot.py
adds them up."""

from __future__ import annotations

import json
import os
import threading
import time
from typing import TYPE_CHECKING, Any

from .._base import greenlets
from . import saved_reports, snapshot, throttle_rows
from .diagnosis import inquiry
from .figures import STEP_S, STEPS, figures_of

if TYPE_CHECKING:
    from .._node.node import Node
    from .snapshot import Survey

NEW = 0             # the state of a node that has not started
RELOAD_S = 10       # so long after the members have changed, what the old ones have saved may still arrive


class Fleet:
    """Asks the workers for their figures, once in each step, and puts them together. What this worker notices by itself,
    such as a member that dies, is there at once. It starts the node if need be.

    Any thread may use it, and all viewers share it. A call may block for a few times `PEER_TIMEOUT`, if a worker does not
    answer."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self._lock = threading.Lock()
        self._said: dict[str, Any] = {}         # each worker's figures, by its address; None: it did not answer
        self._silent: set[str] = set()          # of these, those that stand still
        self._throttles: list[throttle_rows.Report] = []
        self._node_ids: set[int] = set()        # of the members, when they were last asked
        self._ask_at = 0.0
        self._restores_until = 0.0
        self._noticed: Any = None
        self._seen: dict[str, Any] = {}

    def snapshot(self) -> dict[str, Any]:
        """The members, caches, functions and events of this moment. `version` changes if anything else does."""
        node = self.node
        with self._lock:
            # A new worker may have the address of an old one, whose figures must not pass for its own.
            is_due = time.monotonic() >= self._ask_at or not self._list_node_ids() <= self._node_ids
            if is_due:
                self._ask_for_figures()
            noticed = node.native.members(), figures_of(node).events()
            if is_due or noticed != self._noticed:
                self._noticed = noticed
                self._seen = {"version": f"{os.getpid()}-{time.monotonic_ns()}", **snapshot.take(self._survey())}
            return self._seen

    def survey(self) -> Survey:
        """Ask the workers now, and return their answers without adding them up."""
        with self._lock:
            self._ask_for_figures()
            return self._survey()

    def _survey(self) -> Survey:
        node = self.node
        return snapshot.Survey(time.time(), node.native.members() if node.enabled else None, self._said, self._silent,
                               {node.native.address(): figures_of(node).events()}, self._throttles)

    def _list_node_ids(self) -> set[int]:
        return {member.node_id for member in self.node.native.members() if not member.observer}

    def _ask_for_figures(self) -> None:
        node = self.node
        self._start()
        if (node_ids := self._list_node_ids()) != self._node_ids:
            self._node_ids = node_ids
            self._restores_until = time.monotonic() + RELOAD_S
        if node.enabled and time.monotonic() < self._restores_until:
            saved_reports.restore(node)
        self._said = self._ask("figures" if self._said else "figures fresh")      # a command looks only once
        self._silent = self._find_silent()
        observers = {member.address for member in node.native.members() if member.observer}
        self._throttles = [report for address, one in self._said.items() if one and address not in observers
                           for report in one["throttles"]]
        if node.enabled:
            self._throttles = saved_reports.complete(node, self._throttles)
        self._ask_at = time.monotonic() + STEP_S

    def _start(self) -> None:
        if self.node.enabled and self.node.native.state() == NEW:
            self.node.ready()

    def _ask(self, what: str) -> dict[str, Any]:
        self._start()
        return inquiry.ask(self.node, what)

    def _find_silent(self) -> set[str]:
        """Where Python does not answer: does the whole process stand still?"""
        silent = {address for address, one in self._said.items() if one is None}
        if silent:
            counters = greenlets.run_blocking(self.node.native.inquire, "counters", b"", True)
            silent -= {address for address, answer in counters if answer is not None}
        return silent

    def history(
        self, since: int = 0, member: str | None = None, cache: str = "", function: str = ""
    ) -> dict[str, Any]:
        """The steps later than `since`, of all workers together or of one member, for everything or for one cache or
        function. Without a cache, a step is None if there are no figures: the worker was not there, or stood still."""
        since = max(since, snapshot.last_step(time.time()) - STEPS)
        said = self._ask("history " + json.dumps([cache, function, since], ensure_ascii=False))
        if member is not None:
            said = {member: said.get(member)}
        return snapshot.merge_steps(said, since, time.time(), missing_is_idle=bool(cache))
