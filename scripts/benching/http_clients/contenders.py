"""Builds the clients that are compared. Each cache obeys the upstream's headers, and otherwise uses its defaults."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any

import peerage.http

from .other_libraries import other_clients
from .upstream import BODY, HEADERS

CACHES = (
    "ours",
    "ours requests",
    "hishel Redis",
    "hishel SQLite",
    "requests-cache Redis",
    "requests-cache SQLite",
    "requests-cache memory",
    "CacheControl memory",
)
UNCACHED = "httpx", "requests"
OTHER_LIBRARIES = "ours urllib3", "urllib3", "ours aiohttp", "aiohttp-client-cache memory", "aiohttp"
CANNED = "canned httpx", "canned requests"  # their transports answer at once, without a socket

OPTIONS: dict[str, dict[str, Any]] = {
    "readme": {"ttl": {"POST /v1/embeddings": "1d"}, "stale": "1h", "throttle": {"failures": 10}},
    "limited": {"background": True, "throttle": {"concurrency": 8, "failures": 10}},
}


def make_clients(peers: peerage.Peers, options: dict[str, Any], redis_port: int, folder: Path) -> dict[str, Any]:
    import cachecontrol
    import hishel
    import hishel.httpx
    import httpx
    import redis
    import requests
    import requests_cache

    def shielded(client: Any, name: str) -> Any:
        given: dict[str, Any] = {**options, "throttle": peers.throttle(name, **options["throttle"])}
        return peerage.http.shield(client, peers.cache(name), **given)

    def with_hishel(storage: Any) -> Any:
        return hishel.httpx.CacheClient(storage=storage, rfc=True)

    def with_requests_cache(backend: Any) -> Any:
        return requests_cache.CachedSession(backend=backend, cache_control=True, stale_if_error=True)

    connection = redis.Redis("127.0.0.1", redis_port)
    return {
        "ours": shielded(httpx.Client(), "httpx"),
        "ours requests": shielded(requests.Session(), "requests"),
        "hishel Redis": with_hishel(hishel.RedisStorage(connection)),
        "hishel SQLite": with_hishel(hishel.SqliteStorage(database_path=folder / "hishel.db")),
        "requests-cache Redis": with_requests_cache(requests_cache.RedisCache(connection=connection)),
        "requests-cache SQLite": with_requests_cache(requests_cache.SQLiteCache(folder / "requests.db", wal=True)),
        "requests-cache memory": with_requests_cache("memory"),
        "CacheControl memory": cachecontrol.CacheControl(requests.Session()),
        **other_clients(peers, options),
        "httpx": httpx.Client(),
        "requests": requests.Session(),
        "canned httpx": _canned_httpx(),
        "canned requests": _canned_requests(),
    }


def _canned_httpx() -> Any:
    import httpx

    def answer(_request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, headers=HEADERS, stream=httpx.ByteStream(BODY))

    return httpx.Client(transport=httpx.MockTransport(answer))


def _canned_requests() -> Any:
    import requests
    import urllib3

    class Canned(requests.adapters.HTTPAdapter):
        def send(self, request: Any, *_args: Any, **_options: Any) -> requests.Response:
            raw = urllib3.HTTPResponse(io.BytesIO(BODY), HEADERS, 200, preload_content=False)
            return self.build_response(request, raw)

    session = requests.Session()
    session.mount("http://", Canned())
    return session
