"""Measures what PEER_UPSTREAMS costs: at Python's start, and for each observed request. Run it with .venv's Python.

    scripts/observing_cost.py [LIBRARY...]

Two processes take turns to send the same requests over loopback, and only one of them is observed. The ratio is that
of their CPU times, with all threads. Half of the requests have a new URL, and the others repeat one.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import resource
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from rig import Ports, clean_environment, new_fleet

LIBRARIES = "httpx", "requests", "urllib3", "urllib", "aiohttp"
TURNS = 120
REQUESTS = 100  # in one turn
STARTS = 100
BODY = b"x" * 2000
RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nServer: mock\r\nContent-Length: 2000\r\n\r\n" + BODY
# Otherwise glibc maps asyncio's read buffer anew for each request, but only until a process has freed a large block.
MALLOC = {"MALLOC_MMAP_THRESHOLD_": "4000000", "MALLOC_TRIM_THRESHOLD_": "8000000"}
HEADERS = {"Authorization": "Bearer 0123456789abcdef"}


def sender_of(library: str) -> Callable[[list[str]], object]:
    """Return a function that gets URLs with one client of the library."""
    module = __import__("urllib.request" if library == "urllib" else library)
    if library == "urllib":
        request = module.request
        return lambda urls: [request.urlopen(request.Request(url, headers=HEADERS)).read() for url in urls]
    if library != "aiohttp":
        client = getattr(module, {"httpx": "Client", "requests": "Session", "urllib3": "PoolManager"}[library])()
        return lambda urls: [client.request("GET", url, headers=HEADERS).headers for url in urls]

    async def get_all(urls: list[str]) -> None:
        async with module.ClientSession() as session:
            for url in urls:
                async with session.get(url, headers=HEADERS) as response:
                    await response.read()

    return lambda urls: asyncio.run(get_all(urls))


def send_in_turns(library: str, origin: str) -> None:
    """For each line of the input, send one turn's requests, and print the process's CPU time."""
    send = sender_of(library)
    numbers = itertools.count()
    for _ in sys.stdin:
        send([f"{origin}/v1/items/{next(numbers) * (at % 2)}?page=1" for at in range(REQUESTS)])
        print(time.process_time(), flush=True)


def serve() -> str:
    class Answering(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            self.write = transport.write  # type: ignore[attr-defined]

        def data_received(self, _request: bytes) -> None:
            self.write(RESPONSE)

    loop = asyncio.new_event_loop()
    server = loop.run_until_complete(loop.create_server(Answering, "127.0.0.1", 0))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


def measure_requests(library: str, origin: str) -> None:
    def take_turn(process: subprocess.Popen[str]) -> float:
        assert process.stdout
        print(file=process.stdin, flush=True)
        return float(process.stdout.readline())

    with contextlib.ExitStack() as stack:
        ports = stack.enter_context(contextlib.closing(Ports()))
        command = [sys.executable, __file__, "--send", library, origin]
        pair = [
            stack.enter_context(
                subprocess.Popen(command, env=env | MALLOC, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            )
            for env in (clean_environment(), new_fleet(ports.base, PEER_UPSTREAMS="observe", PEER_ROLE="worker"))
        ]
        times = [list(map(take_turn, pair)) for _ in range(TURNS + 3)][2:]
    plain, observed = (1e6 * (last - first) / TURNS / REQUESTS for first, last in zip(times[0], times[-1], strict=True))
    print(f"{library}: {plain:.0f} us a request, and {observed:.0f} us observed; ratio {observed / plain:.3f}")


def measure_starts() -> None:
    def cpu_ms_of(program: str, env: dict[str, str]) -> float:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run([sys.executable, "-c", program], env=env, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return 1000 * (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)

    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        print('["https://api.example.com"]\nttl = "1m"', file=file, flush=True)
        plain = clean_environment()
        first = plain | {"PEER_UPSTREAMS": file.name}
        told = subprocess.check_output([sys.executable, "-c", "import os; os.execlp('env', 'env', '-0')"], env=first)
        inherited = dict(line.split("=", 1) for line in told.decode().split("\0") if line)
        more = statistics.median(cpu_ms_of("", inherited) - cpu_ms_of("", plain) for _ in range(STARTS))
        print(f"the start of a child process takes {more:.2f} ms more")
        print(f"the first process takes {cpu_ms_of('', first) - cpu_ms_of('', plain):.0f} ms more, to check the file")

    line = (Path(__file__).parents[1] / "python/peerage.pth").read_text()
    began = time.process_time()
    for _ in range(STARTS):
        exec(line, {})
    print(f"without the variable, the line of peerage.pth takes {1000 * (time.process_time() - began) / STARTS:.3f} ms")


def main() -> None:
    if sys.argv[1:2] == ["--send"]:
        send_in_turns(*sys.argv[2:])
        return
    measure_starts()
    origin = serve()
    for library in sys.argv[1:] or LIBRARIES:
        measure_requests(library, origin)


if __name__ == "__main__":
    main()
