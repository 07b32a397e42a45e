"""Adds requests that never end to the application `restarting.site`.

/stream waits for the file `go`, uses the cache, and writes its findings to `found`. /query blocks in C."""

import asyncio
import os
import time
from pathlib import Path

from restarting import site

import peerage

KEYS = 200


def owners():
    peers = peerage.get_peers()
    site.role()
    return 0 if peers.stats()["rebalancing"] else sum(member.owns for member in peers.members())


site.ACTIONS["owners"] = owners


def next_event():
    if Path("go").exists() and not Path("found").exists():
        found = site.check(0, KEYS)
        site.fill(KEYS, 2 * KEYS)
        Path("found").write_text(f"{found} {site.CACHES[0].get_or_load('late', lambda: 'loaded')}")
    time.sleep(0.1)
    return b"data: tick\n\n"


def endless_query():
    yield b"begun"
    os.system("touch waiting; exec sleep 600")


def wsgi(environ, start_response):
    if environ["PATH_INFO"] == "/stream":
        start_response("200 OK", [])
        return iter(next_event, None)
    if environ["PATH_INFO"] == "/query":
        start_response("200 OK", [])
        return endless_query()
    return site.wsgi(environ, start_response)


async def asgi(scope, receive, send):
    if scope.get("path") != "/stream":
        await site.asgi(scope, receive, send)
        return
    await send({"type": "http.response.start", "status": 200, "headers": []})
    while True:
        await send({"type": "http.response.body", "body": await asyncio.to_thread(next_event), "more_body": True})
