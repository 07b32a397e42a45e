"""The rows about warm restarts: what a reload and a stop cost, and how fast snapshots are written and read."""

from __future__ import annotations

import contextlib
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator

from restarting.web_servers import KINDS, serving
from rig import Ports, new_fleet

import peerage

from .measure import Row, Size

SERVERS = "gunicorn", "uWSGI", "hypercorn"
VALUE_BYTES = 4096
SETTLE_S = 2.0


def _seconds(function: Callable[[], object]) -> float:
    began = time.perf_counter()
    function()
    return time.perf_counter() - began


def _medians(runs: list[tuple[float, float]]) -> list[float]:
    return [statistics.median(column) for column in zip(*runs, strict=True)]


def _reload_and_stop(name: str, enabled: str, keys: int) -> tuple[float, float]:
    with serving(KINDS[name].command, ENABLE_PEERS=enabled, PEER_STATE_DIR="state") as server:
        server.fill(keys)
        time.sleep(SETTLE_S)
        reload_s = _seconds(server.reload)
        server.check(keys)
        time.sleep(SETTLE_S)
        return reload_s, _seconds(server.stop)


def restart(size: Size) -> Iterator[Row]:
    """The ratio is to the time with the layer off, plus the second that is allowed."""
    for name in SERVERS[: size.calls(len(SERVERS), 1)]:
        on, off = (
            _medians([_reload_and_stop(name, enabled, size.calls(22_224, 100)) for _ in range(size.calls(3, 1))])
            for enabled in ("true", "false")
        )
        for what, ours, plain in zip(("reload", "stop"), on, off, strict=True):
            others = {"layer off": plain, "layer off + 1 s": plain + 1}
            yield Row(f"restart_{what}_{name.lower()}", "s", ours, others, "layer off + 1 s", 1.0)


def _save_and_restore(mebibytes: int) -> tuple[float, float]:
    """All of `close` and of `start`, with fsync and the search for peers."""
    entries = (mebibytes << 20) // VALUE_BYTES
    with contextlib.closing(Ports()) as ports, tempfile.TemporaryDirectory() as folder:
        env = new_fleet(ports.base) | {
            "PEER_STATE_DIR": folder,
            "PEER_JOURNAL": "false",
            "PEER_CACHE_BYTES": f"{2 * mebibytes}MiB",
        }
        old, new = peerage.Peers.from_env(env).start(), peerage.Peers.from_env(env)
        cache, value = old.cache(ttl="1h"), os.urandom(VALUE_BYTES)
        for number in range(entries):
            cache.set(str(number), value)
        took = _seconds(old.close), _seconds(new.start)
        restored = new.stats()["entries"]
        new.close(0)
    if restored != entries:
        raise RuntimeError(f"{restored} of {entries} entries were restored")
    return took


def snapshot(size: Size) -> Iterator[Row]:
    mebibytes = size.calls(64, 1)
    small, large = (
        _medians([_save_and_restore(times * mebibytes) for _ in range(size.calls(3, 1))]) for times in (1, 10)
    )
    for what, once, tenfold in zip(("save", "restore"), small, large, strict=True):
        yield Row(f"snapshot_{what}", "s", once, {"1 s": 1.0}, "1 s", 1.0, note=f"{mebibytes} MiB")
        yield Row(f"snapshot_{what}_tenfold", "s", tenfold, {"ten small ones": 10 * once}, "ten small ones", 1.2)
