"""The memory of `peerage hold`."""

from __future__ import annotations

import asyncio
import resource
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import peerage

from .measure import Row, Size

ALLOWED_MB = 100.0


def _resident_mb(pid: int) -> float:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize() / 1e6


async def _measure(path: str, pid: int, count: int) -> float:
    accepted: list[asyncio.StreamWriter] = []
    opened: asyncio.Queue[bool] = asyncio.Queue()
    server = await asyncio.start_server(lambda _, writer: accepted.append(writer), "127.0.0.1", backlog=count)
    port = server.sockets[0].getsockname()[1]
    peers = peerage.Peers(holder=path)
    users = peers.owned("users", [f"user{number}" for number in range(count)], best_effort=True)

    @users.run
    async def idle(name: str, _epoch: int) -> None:
        async with users.upstream(name, "127.0.0.1", port, pace=lambda: asyncio.sleep(0)) as upstream:
            upstream.save({"nick": name})
            opened.put_nowait(upstream.held)
            await upstream.reader.read()

    try:
        async with peers:
            if not all([await asyncio.wait_for(opened.get(), 60) for _ in range(count)]):
                raise RuntimeError("some connections are not held")
            return _resident_mb(pid)
    finally:
        server.close()
        for writer in accepted:
            writer.close()


async def _with_holder(path: str, count: int) -> tuple[float, float]:
    holder = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "peerage", "hold", "--socket", path, stderr=asyncio.subprocess.PIPE
    )
    try:
        assert holder.stderr
        await holder.stderr.readline()  # it listens
        return _resident_mb(holder.pid), await _measure(path, holder.pid, count)
    finally:
        holder.kill()
        await holder.communicate()


def holder_memory(size: Size) -> Iterator[Row]:
    count = size.calls(2000, 20)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as folder:
        empty, full = asyncio.run(_with_holder(f"{folder}/socket", count))
    yield Row(
        "holder_memory",
        "MB",
        full,
        {"allowed": ALLOWED_MB, "empty": empty},
        "allowed",
        1.0,
        note=f"resident memory with {count:,} idle plain connections, each with a worker attached",
    )
