"""In a rolling upgrade, each release's writes and drops invalidate the other release's responses, in each cache."""

import json
import subprocess

import pytest
from rig import until
from rig.releases import LAST, PRESENT, python
from rig.shielded import FRESH, Upstream

pytestmark = [pytest.mark.timeout(600), pytest.mark.same_python]

PROGRAM = """
import json, sys
import httpx, peerage, peerage.http, requests
from peerage._cache import asking
from peerage._node.writes import Change, Verb

url = sys.argv[1]
peerage.http.upstream(url, ttl="1h")
clients = requests, peerage.http.shield(httpx.Client(), peerage.cache("pages"), ttl="1h")
peers = peerage.get_peers()

def read(*paths):
    return sorted({client.get(url + path).text for client in clients for path in paths})

def owners():
    return not peers.stats()["rebalancing"] and sum(member.owns for member in peers.members())

def lose_lists():
    asking.change(peers._node, Change(Verb.DELETE, [(b"peerage.paths=1.%d" % each, b"") for each in range(64)]))

with peers:
    for line in sys.stdin:
        print(json.dumps(eval(line), default=repr), flush=True)
"""
CHANGES = [
    "clients[0].put(url + '/a/b/c')",
    "clients[1].put(url + '/a/b/c')",
    "peerage.http.drop(url + '/a/b')",
    "peerage.http.drop(url)",
]
FOLDER_DROP = "peerage.http.drop(url + '/a/*')"


@pytest.fixture
def upstream():
    with Upstream(lambda _: (200, FRESH, made.version)) as made:
        made.version = 0
        yield made
        made.shutdown()


@pytest.fixture
def start(upstream, spawn, peer_env):
    """start(release) -> a function that evaluates an expression in a new worker. Its `process` is that worker."""
    env = peer_env(PEER_ROLE="worker", NO_PROXY="*", no_proxy="*")

    def start_worker(release):
        command = [*python(release, PROGRAM), upstream.url]
        process = spawn(command, env=env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

        def ask(expression):
            print(expression, file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        ask.process = process
        return ask

    return start_worker


def upgrade(start, upstream):
    """Return a worker of the last release that has stored /a/b and /kept, and a current worker that has joined it."""
    old = start(LAST)
    old("read('/a/b', '/kept')")
    new = start(PRESENT)
    until(lambda: old("owners()") == new("owners()") == 2)
    assert (new("read('/a/b', '/kept')"), upstream.count()) == (["0"], 4)
    return old, new


def test_each_release_reaches_the_responses_that_either_has_stored(start, upstream):
    old, new = upgrade(start, upstream)
    for writer, changes in (old, CHANGES), (new, [*CHANGES, FOLDER_DROP]):
        for change in changes:
            for readers in (old, new), (new, old):  # the first reader creates the generations
                upstream.version += 1
                writer(change)
                assert [each("read('/a/b')") for each in readers] == [[str(upstream.version)]] * 2, change
            upstream.version += 1
            writer(change)
            assert [each("read('/a/b')") for each in (old, new)] == [[str(upstream.version)]] * 2, change


@pytest.mark.parametrize("change", [CHANGES[0], f"lose_lists(), {CHANGES[0]}", FOLDER_DROP])
def test_after_the_upgrade_a_change_reaches_the_old_responses_without_a_list(start, upstream, change):
    old, new = upgrade(start, upstream)
    old.process.stdin.close()
    until(lambda: new("len(peers.members())") == 1)
    assert (new("read('/a/b')"), upstream.count()) == (["0"], 4)
    upstream.version = 1
    writer = start(PRESENT)
    until(lambda: writer("owners()") == new("owners()") == 2)
    writer(change)
    assert new("read('/a/b')") == ["1"]
