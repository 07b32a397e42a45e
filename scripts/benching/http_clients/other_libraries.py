"""Wraps urllib3 and aiohttp, which `peerage.http.upstream` covers, in the `request` method of the other clients."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable
from typing import Any

import peerage.http
from peerage._adapters.http.urls import target_of

Send = Callable[[str, str], int]  # takes a method and a URL, and returns the status


class Client:
    def __init__(self, send: Send) -> None:
        self._send = send
        self._status = 0

    def request(self, method: str, url: str, **_: object) -> Client:
        self._status = self._send(method, url)
        return self

    def raise_for_status(self) -> None:
        if self._status >= 400:
            raise RuntimeError(f"the upstream has answered {self._status}")


def other_clients(peers: peerage.Peers, options: dict[str, Any]) -> dict[str, Client]:
    import aiohttp
    import aiohttp_client_cache
    import urllib3

    loop = asyncio.new_event_loop()

    @functools.cache
    def name(origin: str) -> None:
        peerage.http.upstream(origin, peers.cache("named"), **options)

    def covered(send: Send) -> Client:
        """Call the upstream by another name of its host, so that `upstream` covers no other contender."""

        def send_covered(method: str, url: str) -> int:
            url = url.replace("127.0.0.1", "localhost", 1)
            name(target_of(url[: url.index("/", len("http://"))]).origin)
            return send(method, url)

        return Client(send_covered)

    def with_urllib3() -> Send:
        pools = urllib3.PoolManager(timeout=60)
        return lambda method, url: pools.request(method, url).status

    def with_aiohttp(make_session: Callable[[], Any]) -> Send:
        session = functools.cache(make_session)

        async def send(method: str, url: str) -> int:
            async with session().request(method, url) as response:
                await response.read()
                return int(response.status)

        return lambda method, url: loop.run_until_complete(send(method, url))

    def cached_session() -> Any:
        return aiohttp_client_cache.CachedSession(cache=aiohttp_client_cache.CacheBackend(cache_control=True))

    return {
        "ours urllib3": covered(with_urllib3()),
        "urllib3": Client(with_urllib3()),
        "ours aiohttp": covered(with_aiohttp(aiohttp.ClientSession)),
        "aiohttp-client-cache memory": Client(with_aiohttp(cached_session)),
        "aiohttp": Client(with_aiohttp(aiohttp.ClientSession)),
    }
