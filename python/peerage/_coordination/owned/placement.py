"""This worker's share of a set of names: it asks for their leases, and starts and ends their work. shares.py decides which
names these are.

The worker also holds a lease of its own, under its address. Without it, the worker asks for no names, and others give up
none for it. So no name waits for a worker that can't reach the arbiter.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import math
import secrets
from collections.abc import Awaitable, Callable, Iterable, Mapping, Set
from typing import Any

from ... import _native
from ..._native import ClosedError
from ..bus import Subscription
from ..._base.checks import readable, shown
from ..leases.keeper import Claim, Keeper
from ..._node.loops import next_change
from ..._node.node import Node
from ..._adapters.django.connections import job_connections, start_check
from ._loop_watch import LoopWatch
from .board import Board
from .shares import TURN_S, Shares
from .work import Work, result_of

log = logging.getLogger("peerage")

TICK_S = 0.5            # also without a change
GATHER_S = 0.01         # changes come together
JOIN_S = 3.0            # for workers that start at the same time
ENTER_S = 0.5           # until all that start now know of each other
RETURN_S = 1.5          # the same for workers that have lost the arbiter, because they find it again at different times
AGAIN_S = {"lost": 0.0, "refused": 10.0}    # until it asks again for its own lease
NAME_BYTES_MAX = 255
NAMES_S = 5.0           # between two questions for the names
MOVE_S = 10.0           # for the requests of a name that moves

Names = Iterable[str] | Callable[[], Any]


class Placement:
    """On one event loop, from the start of the node to its end."""

    def __init__(
        self, node: Node, keeper: Keeper, title: str, place: bytes, names: Names, begin: Callable[[str, int], Work],
        answer_others: Callable[[], Awaitable[None]],
    ) -> None:  # fmt: skip
        self._node, self.keeper, self._title, self._source, self._begin = node, keeper, title, names, begin
        self._answer_others = answer_others
        self.loop = asyncio.get_running_loop()
        self._change = asyncio.Event()
        self._claims: dict[str, Claim] = {}         # "": this worker's own
        self._stops: dict[str, asyncio.Task[None]] = {}
        self._names: dict[str, None] = {}
        self._has_names = False
        self._names_change = asyncio.Event()
        self._asks_from = math.inf                  # for names. Not without a lease of its own
        self._enters_in = ENTER_S
        self._patience = 0.0                        # for requests, when this ends
        self.is_closing = False
        self._refreshes = Subscription(node, place, lambda _: self._names_change.set(), lambda _: None)
        self.board = Board(node, place, self._change.set)
        self._shares = Shares(node.native.ranks)
        self.works: dict[str, Work] = {}
        self.watch = LoopWatch(title, node.settings["lease_ttl"] + TICK_S)
        self.sees_others = asyncio.Event()          # and so who has which name
        self.task = self.loop.create_task(self._keep(), name=f"{title} (owned names)")

    async def _keep(self) -> None:
        asking = self.loop.create_task(self._ask_names())
        try:
            await self._answer_others()
            await self._join()
            await self._refreshes           # it has begun when there are links to all others, who have said what they have
            await self.board.begin()
            self._address = self._node.native.address()
            self._since_ms = _native.wall_ms()
            self.sees_others.set()
            self._claim("")
            while True:
                self.watch.note_turn()
                self._share()
                await next_change(self._change, TURN_S if self._shares.has_free() else TICK_S)
                await asyncio.sleep(GATHER_S)
        except (ClosedError, asyncio.CancelledError):
            pass
        except Exception:
            log.exception("%s: none of them runs here any more", self._title)
        # Not in a `finally`: that also runs when Python frees this task after its event loop was closed.
        self.sees_others.set()          # nobody should wait for it now
        asking.cancel()
        await self._end()

    async def _join(self) -> None:
        """Wait for all that start now. If the first of them took all names, most would move in the next second."""
        until = self.loop.time() + JOIN_S
        while any(member.joining for member in self._node.native.members()) and self.loop.time() < until:
            await asyncio.sleep(GATHER_S)

    # -- the names ------------------------------------------------------------------------------

    def is_removed(self, name: str) -> bool:
        return self._has_names and name not in self._names

    async def _ask_names(self) -> None:
        logged: Set[str] = set()
        while True:
            start_check()           # also for each `run` that goes on after a failed query
            try:
                self._names, complaints = _checked(await result_of(asyncio.create_task(_ask(self._source))))
                self._has_names = True
                self._change.set()
                for complaint in complaints - logged:
                    log.error("%s: left out: %s", self._title, complaint)
                logged = complaints
            except Exception:
                log.exception("%s: can't get the names. The last ones stay", self._title)
            await next_change(self._names_change, NAMES_S)

    # -- leases -------------------------------------------------------------------------------------

    def holds(self, name: str) -> bool:
        claim = self._claims.get(name)
        return claim is not None and self.keeper.holds(claim)

    def _enter(self) -> None:
        """Take part, now that the arbiter has granted this worker's own lease."""
        pause = self._enters_in if len(self._node.native.members()) > 1 else 0.0
        self._asks_from = self.loop.time() + pause
        self._shares = Shares(self._node.native.ranks)      # all turns begin now
        self.loop.call_later(pause, self._change.set)
        self.board.enter(self._address, self._since_ms)

    def _leave(self) -> None:
        self._asks_from, self._enters_in = math.inf, RETURN_S
        self._drop(*self._asked())
        self.board.leave()

    def _asked(self) -> list[str]:
        """Names that this worker wants and does not have."""
        return [name for name in self._claims if name and name not in self.works]

    def _claim(self, name: str) -> None:
        lease = f"{self._title}: {name}" if name else f"{self._title} at {self._address or secrets.token_hex(4)}"

        def tell() -> None:
            if claim.state != "waiting":
                with contextlib.suppress(RuntimeError):     # the loop is closed
                    self.loop.call_soon_threadsafe(self._follow, name, claim)

        claim = self._claims[name] = Claim(lease, lambda _: False, tell, False)
        self.keeper.want(claim)

    def _follow(self, name: str, claim: Claim) -> None:
        if self._claims.get(name) is not claim:
            return
        if claim.state != "held":
            self._lose(name, claim)
        elif not name:
            self._enter()
        elif name not in self.works:
            self.works[name] = self._begin(name, claim.epoch)
            self.board.take(name, claim.epoch, self._address)

    def _lose(self, name: str, claim: Claim) -> None:
        if name in self.works:
            self._stop(name, 0.0)
            return
        if not name:
            self._leave()
            if claim.state == "refused":
                log.error("%s: %s", self._title, claim.reason)
            if claim.state in AGAIN_S:
                self.loop.call_later(AGAIN_S[claim.state], self._claim, "")
        self._drop(name)

    def _drop(self, *names: str) -> None:
        """Stop asking for the leases of these names, or release them."""
        for name in names:
            if claim := self._claims.pop(name, None):
                self.keeper.end(claim)

    # -- sharing with the other workers ---------------------------------------------------------------

    def _share(self) -> None:
        others, taken = self.board.snapshot()
        workers = {self._address: self._since_ms} | others      # this one comes first
        guests = {member.address for member in self._node.native.members() if member.guest}
        workers = {address: since_ms for address, since_ms in workers.items() if address not in guests} or workers
        if self._address not in workers:        # a guest has names only while no worker can take them
            self._drop(*self._asked())
            for name in list(self.works):
                self._stop(name, MOVE_S)
            return
        if self.loop.time() >= self._asks_from:
            self._claim_free(list(workers), taken)
        self._give_up(workers)

    def _claim_free(self, workers: list[str], taken: Set[str]) -> None:
        """Ask for the leases of free names, and no longer for those that somebody has got."""
        for name in self._shares.wanted(self.loop.time(), self._names, taken, workers):
            if name not in self._claims:
                self._claim(name)
        self._drop(*[name for name in self._asked() if name in taken or name not in self._names])

    def _give_up(self, workers: Mapping[str, int]) -> None:
        """End the work of names that the application has dropped, and of those that another worker should have."""
        here = {name: work.since for name, work in self.works.items() if name not in self._stops}
        for name in [name for name in here if name not in self._names]:
            self._stop(name, MOVE_S)
        wall_ms = _native.wall_ms()
        # A time in the future is from before the clock was set back, so that worker is not young either.
        ages = {address: abs(wall_ms - since_ms) / 1000 for address, since_ms in workers.items()}
        for name in self._shares.surplus(self.loop.time(), here, ages):
            self._stop(name, MOVE_S)

    # -- ending ---------------------------------------------------------------------------------------

    def _stop(self, name: str, patience: float) -> asyncio.Task[None]:
        if patience == 0 or name not in self._stops:        # a lost lease can't wait for an end that has begun
            self._stops[name] = self.loop.create_task(self._end_work(name, patience))
        return self._stops[name]

    async def _end_work(self, name: str, patience: float) -> None:
        await self.works[name].end(patience)
        if self._stops.get(name) is asyncio.current_task():
            del self.works[name], self._stops[name]
            self._drop(name)
            self.board.free(name)

    async def _end(self) -> None:
        """Free each name as soon as its work has ended."""
        self.board.leave()
        self._drop(*self._asked(), "")
        stops = [self._stop(name, self._patience) for name in self.works]
        if stops:
            await asyncio.wait(stops)
        self._refreshes.close()
        self.board.end()

    def abandon(self) -> None:
        """The event loop was closed, perhaps before `_end`: free what this worker still has."""
        self._drop(*self._claims)
        self._refreshes.close()
        self.board.end()

    @property
    def unsaved(self) -> list[str]:
        """Any thread may ask."""
        return [name for name, work in self.works.copy().items() if work.is_unsaved]

    async def close(self, drain: float) -> None:
        if not self.is_closing:     # a second cancellation would not wait for the last saves
            self._patience, self.is_closing = drain, True
            self.task.cancel()
        await asyncio.wait((self.task,))


def _checked(names: Iterable[Any]) -> tuple[dict[str, None], Set[str]]:
    """The names that can be used, and complaints about the others. Names may come from users, so a wrong one must not
    stop the rest."""
    good: dict[str, None] = {}
    complaints = set()
    for name in names:
        try:
            if len(readable("an owned thing", name).encode()) > NAME_BYTES_MAX:
                raise ValueError(f"the name is too long; use one of at most {NAME_BYTES_MAX} bytes, not {shown(name)}")
            good[str(name)] = None
        except (TypeError, ValueError) as error:
            complaints.add(str(error))
    return good, complaints


async def _ask(names: Names) -> Iterable[str]:
    if not callable(names):
        return list(names)
    found = await (names() if inspect.iscoroutinefunction(names) else asyncio.to_thread(_ask_in_thread, names))
    return list(found)


def _ask_in_thread(names: Callable[[], Any]) -> list[str]:
    with job_connections(keeps=False):
        return list(names())        # a QuerySet asks only now
