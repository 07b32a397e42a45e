"""An HTTP server that behaves as a scenario says, and counts what it is asked."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import math
import time
from collections.abc import AsyncIterator

from aiohttp import web

from .scenarios import TROUBLE_BEGINS_S, TROUBLE_ENDS_S, Scenario

QUOTA_SLACK = 2  # requests that left on time may arrive closer together


def content_of(page: int, scenario: Scenario) -> bytes:
    """Return the body of a page, which never changes."""
    return f"page {page}".encode().ljust(scenario.page_bytes)


class Upstream:
    """Answers at once until `begin` is called. Health probes fail like pages, but count only as requests in trouble."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._began = math.inf
        self._open: list[asyncio.BaseTransport] = []
        self._admitted: collections.deque[float] = collections.deque()  # the times of the last second's requests
        self.most_at_once = 0
        self.requests_in_trouble = 0
        self.over_quota = 0
        self.sent_bytes = 0

    @contextlib.asynccontextmanager
    async def serving(self, port: int) -> AsyncIterator[None]:
        runner = web.ServerRunner(web.Server(self._answer, handler_cancellation=True), shutdown_timeout=0.1)
        await runner.setup()
        try:
            await web.TCPSite(runner, "127.0.0.1", port).start()
            yield
        finally:
            await runner.cleanup()

    def begin(self, now: float) -> None:
        self._began = now

    async def _answer(self, request: web.BaseRequest) -> web.Response:
        elapsed_s = time.monotonic() - self._began
        delay_s = self._scenario.latency_s
        if self._scenario.trouble and TROUBLE_BEGINS_S <= elapsed_s < TROUBLE_ENDS_S:
            self.requests_in_trouble += 1
            delay_s = TROUBLE_ENDS_S - elapsed_s
            if self._scenario.trouble == "error":
                return web.Response(status=500)
            if self._scenario.trouble == "ban":
                return web.Response(status=429, headers={"Retry-After": str(math.ceil(delay_s))})
        if request.path == "/health":
            await asyncio.sleep(delay_s)
            return web.Response()
        if elapsed_s < 0:
            return self._page(request)
        if not self._admit(elapsed_s):
            self.over_quota += 1
            return web.Response(status=429, headers={"Retry-After": "1"})
        await self._work(request, delay_s)
        response = self._page(request)
        self.sent_bytes += response.content_length or 0
        return response

    def _admit(self, now: float) -> bool:
        while self._admitted and self._admitted[0] <= now - 1:
            self._admitted.popleft()
        quota = self._scenario.quota_per_s
        if quota and len(self._admitted) >= quota + QUOTA_SLACK:
            return False
        self._admitted.append(now)
        return True

    async def _work(self, request: web.BaseRequest, seconds: float) -> None:
        """Hold a request. It counts as running until it is answered, or its client has hung up."""
        if (transport := request.transport) is None:
            return
        self._open.append(transport)
        self.most_at_once = max(self.most_at_once, sum(not each.is_closing() for each in self._open))
        try:
            await asyncio.sleep(seconds)
        finally:
            self._open.remove(transport)

    def _page(self, request: web.BaseRequest) -> web.Response:
        page = int(request.path[1:])
        headers = {"ETag": f'"{page}"'}
        if request.headers.get("If-None-Match") == headers["ETag"]:
            return web.Response(status=304, headers=headers)
        return web.Response(body=content_of(page, self._scenario), headers=headers)
