"""Input above a limit is refused before it has cost much memory or time."""

import subprocess
import sys

import pytest
from rig import clean_environment

import peerage

# The kernel ends the process above 512 MB, or if one call takes 5 s of CPU time, which a busy machine does not stretch.
CAPPED = """
import asyncio, collections, functools, resource, signal, sys, peerage
from peerage.integrations.channels import PeerageChannelLayer
from peerage.integrations.socketio import AsyncPeerageManager, PeerageManager
resource.setrlimit(resource.RLIMIT_DATA, (512_000_000, 512_000_000))

class Text(str): ...

def doubled(pair):
    return functools.reduce(lambda child, _: pair(child), range(40), None)

value, cache = eval(sys.argv[1]), peerage.cache()
calls = {
    "set": lambda: cache.set("k", value),
    "publish": lambda: peerage.bus("b").publish("t", value),
    "id": lambda: peerage.presence("p").here("k", value).__enter__(),
    "about": lambda: peerage.presence("p").here("k", 1, about=value).__enter__(),
    "code": lambda: peerage.once("o", ttl=60).put(value),
    "channels": lambda: asyncio.run(PeerageChannelLayer().group_send("g", {"value": value})),
    "emit": lambda: PeerageManager(write_only=True).emit("e", value),
    "async emit": lambda: asyncio.run(AsyncPeerageManager(write_only=True).emit("e", value)),
}
if isinstance(value, (str, bytes)):
    calls["key"] = lambda: cache.get(value)
if isinstance(value, bytes):
    calls["pickle"] = lambda: peerage.cache("p", pickle=True).set("k", [value])
cache.set("k", "kept")
for name, call in calls.items():
    signal.setitimer(signal.ITIMER_PROF, 5)
    try:
        call()
        sys.exit(f"{name} took it")
    except peerage.TooBigError:
        pass
signal.setitimer(signal.ITIMER_PROF, 5)
assert cache.cached(lambda argument: 1)(value) == 1
signal.setitimer(signal.ITIMER_PROF, 5)
assert cache.get_or_load("result", lambda: value) is value and cache.get("k") == "kept"
"""


@pytest.mark.parametrize(
    "value",
    [
        "[bytes(1 << 20)] * 5000",
        "doubled(lambda child: [child, child])",
        "[Text('a' * 40)] * 5_000_000",
        "doubled(lambda child: collections.OrderedDict(a=child, b=child))",
        "bytes(300_000_000)",
        "'é' * 200_000_000",
        "[[Text(number) for number in range(20_000)]] * 10_000",
    ],
)
def test_oversized_input_is_refused_early(value):
    ran = subprocess.run(
        [sys.executable, "-c", CAPPED, value], env=clean_environment(), capture_output=True, check=False
    )
    assert ran.returncode == 0, ran.stderr.decode()


IN_TEMPLATES = """
import functools, resource, signal, sys, peerage
resource.setrlimit(resource.RLIMIT_DATA, (512_000_000, 512_000_000))

def nested(wrap, depth):
    return functools.reduce(lambda child, _: wrap(child), range(depth), None)

function = peerage.cache().cached(tags=["t:{argument}"], channel="c:{argument}")(lambda argument: 1)
for value in map(eval, sys.argv[1:]):
    signal.setitimer(signal.ITIMER_PROF, 5)
    assert function(value) == 1
    signal.setitimer(signal.ITIMER_PROF, 5)
    function.invalidate(value)
"""


def test_an_oversized_argument_that_a_template_names_runs_uncached():
    values = [
        "['x' * 2**20] * 1000",
        "nested(lambda child: [child, child], 40)",
        "10**5000",
        "nested(lambda child: [child], 100_000)",
        "{'a' * 20_000_000}",
        "[{1: 2}] * 200_000",
        "1 << 1_500_000_000",
    ]
    ran = subprocess.run(
        [sys.executable, "-c", IN_TEMPLATES, *values], env=clean_environment(), capture_output=True, check=False
    )
    assert ran.returncode == 0, ran.stderr.decode()


def test_a_message_may_fill_its_limit(peers):
    peers.bus("b").publish("t", [bytes((1 << 20) - 8), 0])
    with pytest.raises(peerage.TooBigError, match="a message has at most 1 MiB"):
        peers.bus("b").publish("t", [bytes((1 << 20) - 7), 0])


def test_a_process_without_peers_keeps_a_result_that_fits_into_its_store(cache):
    cache.get_or_load("large", lambda: [bytes(9 << 20)])
    assert len(cache.get("large")[0]) == 9 << 20
