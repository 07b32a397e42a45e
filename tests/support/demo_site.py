"""Starts the demo application, and sends it requests."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

from rig import Ports, Server, new_fleet, until


@contextlib.contextmanager
def serving(module: str, port: int, path: str, *arguments: str, **env: str) -> Iterator[str]:
    """Run a process of the demo during the block. Yields its address when it answers."""
    own = {k: v for k, v in os.environ.items() if not k.startswith(("PEER_", "PEERS", "DEMO_"))}
    with Server(
        [module, "--port", port, "--with-parent", *arguments],
        port,
        own | {"ENABLE_PEERS": "false"} | env,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
    ) as server:
        server.await_page(path)
        yield server.url
        server.shut_down()


def get(url: str, timeout: float = 10, **headers: str) -> tuple[int, Any, bytes]:
    asked = urllib.request.Request(url, headers={k.replace("_", "-"): v for k, v in headers.items()})
    try:
        with urllib.request.urlopen(asked, timeout=timeout) as answer:
            return answer.status, answer.headers, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()


def log_of(base: str) -> list[dict[str, Any]]:
    return json.loads(get(f"{base}/_log")[2])


@contextlib.contextmanager
def fleet(count: int, upstream: str, **env: str) -> Iterator[list[str]]:
    """Workers that see each other."""
    with contextlib.closing(Ports()) as ports, contextlib.ExitStack() as stack:
        own = new_fleet(ports.base, PEER_TIMEOUT=2, DEMO_UPSTREAM=upstream, **env)
        bases = [
            stack.enter_context(
                serving("peerage_demo", ports.base + 20 + i, "/readyz", "--log-level", "warning", **own)
            )
            for i in range(count)
        ]
        until(lambda: all(ready(b)["settled"] and ready(b)["members"] == count for b in bases))
        yield bases


def ready(base: str) -> dict[str, Any]:
    return json.loads(get(f"{base}/readyz")[2])


def stats(base: str) -> dict[str, Any]:
    return json.loads(get(f"{base}/stats")[2])
