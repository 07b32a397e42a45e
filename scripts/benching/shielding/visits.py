"""Plays a scenario. All contenders run at once, each with its own upstream, and get the same visits."""

from __future__ import annotations

import asyncio
import contextlib
import random
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import aiohttp
from rig import Ports

from .fronts import FRONTS, Front
from .scenarios import RELOAD_S, VISITS_PER_S, Scenario
from .upstream import Upstream, content_of

PATIENCE_S = 15
STAGGER_S = 0.3  # between the contenders, so that none always waits for another's turn at the CPU


class Visit(NamedTuple):
    at_s: float
    took_s: float
    was_cached: bool  # an earlier visitor has got this page
    has_failed: bool


class Outcome(NamedTuple):
    upstream: Upstream
    visits: list[Visit]
    memory_bytes: int  # before the measured visits


def _schedule(scenario: Scenario) -> list[tuple[float, int]]:
    """Return the time and page of each visit: random arrivals, and pages by Zipf's law."""
    chance = random.Random(1)
    weights = [1 / rank for rank in range(1, scenario.pages + 1)]
    pages = chance.choices(range(scenario.pages), weights, k=round(scenario.seconds * VISITS_PER_S))
    return sorted((chance.uniform(0, scenario.seconds), page) for page in pages)


class _Visitors:
    """Visits one contender, with a new connection each time, and without waiting for earlier answers."""

    def __init__(self, front: Front, upstream: Upstream, client: aiohttp.ClientSession) -> None:
        self._front = front
        self._upstream = upstream
        self._client = client
        self._cached: set[int] = set()

    async def warm_up(self) -> None:
        await asyncio.to_thread(self._front.await_start)
        scenario = self._front.scenario
        for page in scenario.pages, *range(scenario.cached_pages):  # no visit asks for the first of these
            if not await self._get(page):
                raise RuntimeError(f"page {page} has failed:\n{self._front.process.log.read_text()[-2000:]}")

    async def measure(self, delay_s: float) -> Outcome:
        memory_bytes = self._front.memory_bytes()
        await asyncio.sleep(delay_s)
        self._upstream.begin(time.monotonic())
        visits = asyncio.gather(*(self._visit(at_s, page) for at_s, page in _schedule(self._front.scenario)))
        if self._front.scenario.reloads:
            await asyncio.sleep(RELOAD_S)
            await asyncio.to_thread(self._front.reload)
        return Outcome(self._upstream, await visits, memory_bytes)

    async def _visit(self, at_s: float, page: int) -> Visit:
        await asyncio.sleep(at_s)
        was_cached = page in self._cached
        began = time.monotonic()
        has_failed = not await self._get(page)
        return Visit(at_s, time.monotonic() - began, was_cached, has_failed)

    async def _get(self, page: int) -> bool:
        try:
            async with self._client.get(f"http://127.0.0.1:{self._front.port}/{page}") as response:
                content = await response.read()
        except (aiohttp.ClientError, asyncio.TimeoutError):
            return False
        if response.status != 200:
            return False
        if content != content_of(page, self._front.scenario):
            raise RuntimeError(f"{type(self._front).__name__} has served a wrong page {page}")
        self._cached.add(page)
        return True


async def play(scenario: Scenario) -> dict[str, Outcome]:
    """Return the outcome of each contender."""
    async with contextlib.AsyncExitStack() as stack:
        connector = aiohttp.TCPConnector(limit=0, force_close=True)
        client = aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout(PATIENCE_S))
        await stack.enter_async_context(client)
        crowds = []
        for kind in FRONTS.values():
            ports = stack.enter_context(contextlib.closing(Ports()))
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-", ignore_cleanup_errors=True))
            front = stack.enter_context(contextlib.closing(kind(scenario, ports.base, Path(folder))))
            upstream = Upstream(scenario)
            await stack.enter_async_context(upstream.serving(front.upstream_port))
            crowds.append(_Visitors(front, upstream, client))
        for crowd in crowds:
            await crowd.warm_up()
        outcomes = await asyncio.gather(*(crowd.measure(STAGGER_S * turn) for turn, crowd in enumerate(crowds, 1)))
    return dict(zip(FRONTS, outcomes, strict=True))
