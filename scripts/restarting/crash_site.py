"""The application of scripts/crashes.py. A request's body is a list of calls, and the answer has the result of each.
As a command, it reads the calls from its input. With `--crash` it then ends without any cleanup."""

from __future__ import annotations

import asyncio
import fcntl
import itertools
import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

import peerage

from .ledger import UNCONFIRMED, ClientCall

CACHES = {"copies": peerage.cache("copies", ttl="1d"), "sessions": peerage.cache("sessions", ttl="1d", copies=False)}
CODES = peerage.once("codes", ttl="1d")
BALLAST = "x" * 4000
CHURN = bytes(100_000)  # written often, so that the journal is compacted now and then


def boot_slowly() -> None:
    """Delay this worker's start by BOOT_GAP_S under a lock, so that the workers start one after the other."""
    with open("booting", "w") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        time.sleep(float(os.environ["BOOT_GAP_S"]))


def describe() -> dict[str, int]:
    peers = peerage.get_peers()
    CACHES["sessions"].get("starts the node")
    return {
        "owners": sum(member.owns for member in peers.members()),
        **{name: peers.stats()[name] for name in ("rebalancing", "journal_state")},
    }


def refill(ballast_bytes: int) -> int:
    """Fill the cache with idle sessions of this total size, and return how many of them were missing."""
    keys = {f"idle-{n}" for n in range(ballast_bytes // len(BALLAST))}
    missing = keys - CACHES["sessions"].get_many(keys).keys()
    CACHES["sessions"].set_many(dict.fromkeys(missing, BALLAST))
    return len(missing)


def padded(number: int) -> str:
    """Return the text that is stored for a number: up to 1.6 KB, and 20 KB for every hundredth."""
    return f"{number:015} " * (number % 100 or 1250)


def unpadded(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    number = int(value[:15])
    return number if value == padded(number) else "a damaged value"


def verdict(report: peerage.Report) -> str | None:
    """Return UNCONFIRMED if a write has reached nobody, or else None.

    Any other write counts as confirmed, because most callers ignore the report.
    """
    return UNCONFIRMED if report.unreached and not report.acknowledged else None


def run(call: ClientCall) -> Any:
    if call.place == "site":
        return describe() if call.verb == "describe" else refill(call.number)
    if call.verb == "put":
        CODES.put(call.number, code=call.key)
        return None
    if call.verb == "take":
        return CODES.take(call.key)
    cache = CACHES[call.place]
    if call.verb == "set":
        return verdict(cache.set(call.key, padded(call.number)))
    if call.verb == "add":
        return cache.add(call.key, padded(call.number))
    if call.verb == "delete":
        return verdict(cache.delete(call.key))
    if call.verb == "incr":
        return cache.incr(call.key, call.number, initial=0)
    return unpadded(cache.get(call.key))


def attempt(call: ClientCall) -> Any:
    try:
        return run(call)
    except peerage.UnreachableError:
        return UNCONFIRMED


def respond(body: bytes) -> bytes:
    """Run a request's calls, and return their results as JSON. Adjacent sets in one cache become a `set_many`."""
    results = []
    received = itertools.starmap(ClientCall, json.loads(body))
    for (verb, place), group in itertools.groupby(received, lambda call: call[:2]):
        calls = list(group)
        if verb == "set" and len(calls) > 1:
            report = CACHES[place].set_many({call.key: padded(call.number) for call in calls})
            results += [verdict(report)] * len(calls)
            CACHES["sessions"].set("churn", CHURN)
        else:
            results += map(attempt, calls)
    return json.dumps(results).encode()


def wsgi(environ: dict[str, Any], start_response: Callable[..., Any]) -> list[bytes]:
    body = respond(environ["wsgi.input"].read())
    start_response("200 OK", [("Content-Length", str(len(body)))])
    return [body]


async def asgi(scope: dict[str, Any], receive: Callable[..., Any], send: Callable[..., Any]) -> None:
    if scope["type"] != "http":
        raise NotImplementedError(scope["type"])
    parts = [await receive()]
    while parts[-1].get("more_body"):
        parts.append(await receive())
    body = await asyncio.to_thread(respond, b"".join(part["body"] for part in parts))
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"%d" % len(body))]})
    await send({"type": "http.response.body", "body": body})


if __name__ == "__main__":
    print(respond(sys.stdin.buffer.read()).decode(), flush=True)
    if "--crash" in sys.argv:
        os._exit(0)
elif "--preload" in sys.argv:
    os.register_at_fork(after_in_child=boot_slowly)
else:
    boot_slowly()
