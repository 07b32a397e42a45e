"""Adds requests that never end to the application `restarting.site`.

/stream waits for the file `go`, uses the cache, and writes its findings to `found`. It ends at the file `end`.
The file `watch` makes it use the cache while it waits. /query blocks in C."""

import asyncio
import os
import time
from pathlib import Path

from restarting import site

import peerage

KEYS = 200
SESSIONS = site.CACHES[1]


def owners():
    peers = peerage.get_peers()
    site.role()
    return 0 if peers.stats()["rebalancing"] else sum(member.owns for member in peers.members())


site.ACTIONS["owners"] = owners
site.ACTIONS["draining"] = lambda: sum(member.draining for member in peerage.get_peers().members())
site.ACTIONS["login"] = lambda: bool(SESSIONS.set("user", 1))
site.ACTIONS["user"] = lambda: SESSIONS.get("user")


def watch():
    """Read and count until the file `go` exists. Write the number of wrong answers to `wrong`."""
    wrong = 0
    count = 0
    SESSIONS.set("count", count)
    Path("watch").unlink()
    while not Path("go").exists():
        count += 1
        wrong += sum(site.check(0, 10))
        wrong += SESSIONS.incr("count") != count
        time.sleep(0.002)
    Path("wrong").write_text(str(wrong))


def next_event():
    if Path("end").exists():
        return None
    if Path("watch").exists():
        watch()
    if Path("go").exists() and not Path("found").exists():
        found = site.check(0, KEYS)
        site.fill(KEYS, 2 * KEYS)
        SESSIONS.delete("user")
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
