"""Random requests give the same bytes, chunks, exceptions and connections with peerage as without it."""

import asyncio
import contextlib
import gzip
import itertools
import random
import re
import ssl
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from curl_callers import CURL_LIBRARIES, CurlProcess, seen_of
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, until
from rig.seeds import seeds
from scripted_upstream import HANG_UP, STALL, Scripted, chunk, head
from test_http_certificates import pems  # noqa: F401

import peerage
from peerage.http import shield, upstream
from peerage.http._sending import fetch

SEEDS = seeds(40)
READ_AHEAD_S = 0.02
SETTINGS = {"default": {}, "concurrency": {"limits": {"concurrency": 2}}, "ttl": {"ttl": 600}}
SETTINGS["used"] = {"limits": {"quota": "1000000/s"}, "used": lambda response: len(response.headers)}
WAYS = "whole", "chunks", "lines", "blocks", "impatient", "first", "unread"


class Plan(NamedTuple):
    method: str
    status: int
    framing: str
    is_packed: bool
    sizes: list  # the sizes of the parts that the upstream writes
    pause_s: float  # the upstream's pause before its last part
    fault: str
    way: str  # how the caller reads


def draw(rng, kind):
    framing = rng.choice(["length", "chunks", "chunks", "close"])
    sizes = [rng.choice([1, 20, 20, 700, 9000, 150_000]) for _ in range(rng.choice([1, 1, 3, 8]))]
    fault = rng.choice(["", "", "", "cut", "garbled", "stalled"])
    way = rng.choice(WAYS)
    if fault == "stalled":
        way = rng.choice(["first", "unread"])
    elif fault and kind == "aiohttp":  # even without peerage, when aiohttp raises depends on what has arrived
        fault = "cut"
        way = rng.choice(WAYS[:5])
    is_packed = fault != "stalled" and rng.random() < 0.3
    method = rng.choice(["GET", "GET", "GET", "POST", "PUT", "HEAD"])
    status = rng.choice([200, 200, 200, 200, 204, 404, 500])
    return Plan(method, status, framing, is_packed, sizes, rng.choice([0, 0, 0.002, 2 * READ_AHEAD_S]), fault, way)


def script_of(plan, rng):
    parts = [(rng.randbytes(30).hex().encode() + b"\n") * (size // 61) + b"x" * (size % 61) for size in plan.sizes]
    lines = []
    if plan.is_packed:
        packed = gzip.compress(b"".join(parts))
        step = len(packed) // len(parts) + 1
        parts = [packed[at : at + step] for at in range(0, len(packed), step)]
        lines.append("Content-Encoding: gzip")
    if plan.status == 204:
        return [head(status=204)]
    if plan.framing == "length":
        lines.append(f"Content-Length: {sum(map(len, parts)) + bool(plan.fault)}")
    elif plan.framing == "chunks":
        lines.append("Transfer-Encoding: chunked")
        parts = list(map(chunk, parts))
        ends = [b"0\r\n\r\n", b"0;last\r\nChecksum: 1\r\n\r\n"]
        parts.append({"": rng.choice(ends), "garbled": b"zz\r\n"}.get(plan.fault, b""))
    else:
        lines.append("Connection: close")
    if plan.method == "HEAD":
        return [head(*lines, status=plan.status)]
    steps = [head(*lines, status=plan.status), *parts[:-1], plan.pause_s, parts[-1]]
    if rng.random() < 0.3:
        steps = [b"".join(step for step in steps if isinstance(step, bytes))]
    if plan.fault or plan.framing == "close":
        steps.append(STALL if plan.fault == "stalled" else HANG_UP)
    return steps


def blocking_pieces(kind, response, way):
    """Return what a sync caller reads, in one of the ways that its library offers."""
    size = 1 if way == "first" else 5000
    if kind == "httpx":
        return {"chunks": response.iter_raw, "lines": response.iter_lines}.get(way, lambda: response.iter_bytes(size))()
    if kind == "requests":
        return response.iter_lines() if way == "lines" else response.iter_content(None if way == "chunks" else size)
    if way == "lines":
        return iter(response)
    if kind == "urllib3":
        return response.stream(None if way == "chunks" else size)
    return iter(lambda: response.read(None if way == "chunks" else size), b"")


async def pieces_of_aiohttp(reader, way):
    if way == "lines":
        async for line in reader:
            yield line
    elif way == "chunks":
        async for part, ends_chunk in reader.iter_chunks():
            if reader.at_eof() and not part and not reader.total_bytes:  # an empty reader yields for ever
                return
            yield part + b"|" * ends_chunk
    else:
        while not reader.at_eof():
            reading = asyncio.ensure_future(reader.read(1 if way == "first" else 5000))
            await asyncio.wait([reading], timeout=0.001 if way == "impatient" else None)
            if not reading.cancel():
                yield reading.result()
            await asyncio.wait([reading])


async def read_async(kind, response, way, seen):
    if kind == "aiohttp":
        pieces = pieces_of_aiohttp(response.content, way)
    else:
        ways = {"chunks": response.aiter_raw, "lines": response.aiter_lines}
        pieces = ways.get(way, lambda: response.aiter_bytes(1 if way == "first" else 5000))()
    try:
        if way != "unread":
            async for piece in pieces:
                seen.append(piece)
                if way == "first":  # the next read is cancelled if it has to wait
                    reading = asyncio.ensure_future(anext(pieces, None))
                    await asyncio.sleep(0)
                    reading.cancel()
                    await asyncio.gather(reading, return_exceptions=True)
                    break
    finally:
        await pieces.aclose()
        await (response.wait_for_close() if kind == "aiohttp" else response.aclose())


def observe(caller, url, plan):
    """Return all that a caller can see of one request, except what depends on the timing even without peerage."""
    kind = caller.kind
    seen = {"pieces": [], "error": None}
    try:
        response = caller.begin(plan.method, url, None, DEADLINE_S, streams=plan.way != "whole")
        headers = [(name, value) for name, value in response.headers.items() if name.lower() != "cache-status"]
        seen["head"] = type(response), getattr(response, "status_code", None) or response.status, headers
        if plan.way == "whole":
            seen["pieces"].append(caller.body_of(response))
        elif caller.process.is_async:
            caller.wait(read_async(kind, response, plan.way, seen["pieces"]))
        else:
            with contextlib.closing(response):
                count = {"first": 1, "unread": 0}.get(plan.way)
                seen["pieces"].extend(itertools.islice(blocking_pieces(kind, response, plan.way), count))
    except Exception as error:
        seen["error"] = type(error), None if kind == "aiohttp" else type(error.__cause__ or error.__context__)
    pieces = seen["pieces"]
    if kind == "aiohttp" and seen["error"]:
        pieces.clear()
    elif kind == "aiohttp" and plan.way != "lines":
        # Even without peerage, aiohttp may report the end of a chunk twice, depending on what has arrived.
        seen["pieces"] = re.sub(rb"\|+", b"" if plan.is_packed else b"|", b"".join(pieces))
    elif kind == "httpx" and plan.way == "chunks" and (plan.framing != "chunks" or sum(plan.sizes) > 9000):
        seen["pieces"] = b"".join(pieces)
    origin, _, path = url.rpartition("/")
    is_reused = caller.get(origin + "/previous").text == "/" + path
    # If a whole body has arrived, aiohttp and httpx keep the connection even if the caller closes the response unread.
    if kind not in ("aiohttp", "httpx") or plan.way not in ("first", "unread"):
        seen["is_reused"] = is_reused
    return seen


CASES = [(library, setting, "upstream") for library in LIBRARIES for setting in SETTINGS]
CASES += [(library, "concurrency", "shield") for library in ("httpx", "httpx-async", "requests")]
CASES += [(library, "concurrency", "uvloop") for library in ("httpx-async", "aiohttp")]
CASES += [(library, "concurrency", "tls") for library in ("httpx", "httpx-async", "urllib3")]


@pytest.mark.timeout(60 + 3 * len(SEEDS))
@pytest.mark.parametrize(("library", "setting", "variant"), CASES)
def test_a_response_that_peerage_does_not_answer_is_as_without_it(library, setting, variant, monkeypatch, request):
    monkeypatch.setattr(fetch, "READ_AHEAD_S", READ_AHEAD_S)
    monkeypatch.setattr(fetch, "GLANCE_S", READ_AHEAD_S / 2)
    if variant == "uvloop":
        monkeypatch.setattr(sys, "path", [*sys.path, str(Path(sys.prefix, "uvloop"))])  # uvloop is installed separately
        monkeypatch.setattr(asyncio, "new_event_loop", pytest.importorskip("uvloop").new_event_loop)
    tls = None
    if variant == "tls":
        certificate = request.getfixturevalue("pems")["server"]
        monkeypatch.setenv("SSL_CERT_FILE", certificate)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate)
    scripts = {}
    with peerage.Peers() as alone, Process(library, [alone]) as process:
        servers = [process.enter_context(Scripted(scripts, tls)) for _ in range(2)]
        callers = [process.caller() for _ in servers]
        options = dict(SETTINGS[setting])
        throttle = process.throttle(**options.pop("limits", {}))
        if variant == "shield":
            shield(callers[1].raw, alone.cache(process.name), throttle=throttle, **options)
        else:
            process.enter_context(upstream(servers[1].url, alone.cache(process.name), throttle=throttle, **options))
        for seed in SEEDS:
            rng = random.Random(f"{library} {setting} {variant} {seed}")
            plan = draw(rng, process.kind)
            scripts[f"/{seed}"] = script_of(plan, rng)
            bare, covered = (observe(callers[at], f"{servers[at].url}/{seed}", plan) for at in range(2))
            assert covered == bare, f"seed {seed}: {plan}"
            until(lambda: not throttle.stats()["running"])
        assert callers[1].get(servers[1].url + "/previous").cache_status


def observe_curl(caller, url, plan):
    try:
        seen = seen_of(caller.request(plan.method, url)), None
    except Exception as error:
        seen = seen_of(error.response), (type(error), error.code)
    origin, _, path = url.rpartition("/")
    is_reused = caller.get(origin + "/previous").text == "/" + path
    # Even without peerage, an older libcurl may close the connection of a refused write, depending on when the refusal
    # arrives.
    return seen, is_reused or (plan.method in ("POST", "PUT") and plan.status >= 400)


@pytest.mark.timeout(60 + 3 * len(SEEDS))
@pytest.mark.parametrize("setting", SETTINGS)
@pytest.mark.parametrize("library", CURL_LIBRARIES)
def test_a_response_of_curl_cffi_is_as_without_peerage(library, setting, monkeypatch):
    """A caller of curl_cffi always gets the whole body, or what has arrived before an error."""
    monkeypatch.setenv("no_proxy", "*")
    scripts = {}
    with peerage.Peers() as alone, CurlProcess(library, [alone]) as process:
        servers = [process.enter_context(Scripted(scripts)) for _ in range(2)]
        options = dict(SETTINGS[setting])
        throttle = process.throttle(**options.pop("limits", {}))
        process.enter_context(upstream(servers[1].url, alone.cache(process.name), throttle=throttle, **options))
        callers = [process.caller() for _ in servers]
        for seed in SEEDS:
            rng = random.Random(f"{library} {setting} {seed}")
            plan = draw(rng, process.kind)
            plan = plan._replace(fault=plan.fault.replace("stalled", "cut"))
            scripts[f"/{seed}"] = script_of(plan, rng)
            bare, covered = (observe_curl(callers[at], f"{servers[at].url}/{seed}", plan) for at in range(2))
            assert covered == bare, f"seed {seed}: {plan}"
            until(lambda: not throttle.stats()["running"])
        assert callers[1].get(servers[1].url + "/previous").headers["Cache-Status"]
