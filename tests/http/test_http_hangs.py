"""One waiter repeats a fetch that stalls, and the option `timeout` caps the cache's own fetches."""

import asyncio
import functools
import itertools
import threading
import time

import pytest
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Site, begin, outcome

import peerage.testing
from peerage.http import upstream
from peerage.http._caching import coalescing

LATE_S = 0.6
CAP_S = 0.5


@pytest.fixture(scope="module", params=[True, False], ids=["one-host", "several-hosts"])
def hasty_nodes(request):
    with peerage.testing.fleet(3, timeout=2, load_timeout=LATE_S, unix_sockets=request.param) as made:
        yield made


@pytest.fixture
def release():
    event = threading.Event()
    yield event
    event.set()


@pytest.fixture(autouse=True)
def forget_slow_origins():
    coalescing.slowest_s.clear()


@pytest.fixture(params=LIBRARIES)
def process(request, nodes):
    with Process(request.param, nodes) as made:
        yield made


def silent_at_first(release):
    def answer(visit):
        if visit.number == 1:
            release.wait(DEADLINE_S)
        return 200, FRESH, visit.number

    return answer


def trickle(visit, parts=20):
    """Send a body in parts, which takes several times LATE_S."""
    visit.wfile.write(b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nContent-Length: %d\r\n\r\n" % parts)
    for _ in range(parts):
        visit.wfile.write(b"x")
        time.sleep(LATE_S / 5)


@pytest.mark.parametrize("library", LIBRARIES)
def test_one_waiter_repeats_a_silent_fetch(library, hasty_nodes, release):
    with Process(library, hasty_nodes) as process:
        server = process.named(silent_at_first(release))
        first = begin(process.caller().get, server.url, timeout=None)
        until(server.count)
        later = [begin(process.caller().get, server.url, timeout=None) for _ in range(3)]
        assert [each.result(DEADLINE_S / 2).text for each in later] == ["2"] * 3
        release.set()
        assert (first.result().text, server.count()) == ("1", 2)


@pytest.mark.parametrize("library", ["requests", "httpx-async"])
def test_no_worker_repeats_a_fetch_while_bytes_arrive(library, hasty_nodes):
    with Site(library, hasty_nodes) as site:
        server = site.upstream(trickle)
        clients = site.clients(3)
        # Each node is the owner for some of these paths, and each fetches for two.
        urls = {f"{server.url}/{number}": clients[number % 3] for number in range(6)}
        calls = [begin(client.get, url, timeout=None) for url, client in urls.items()]
        until(lambda: server.count() == len(urls))
        calls += [begin(client.get, url, timeout=None) for url, client in itertools.product(urls, clients)]
        assert {each.result().text for each in calls} == {"x" * 20}
        assert server.count() == len(urls)


def test_a_fetch_is_repeated_once_its_bytes_stop(hasty_nodes, release):
    def answer(visit):
        if visit.number > 1:
            return 200, FRESH, "whole"
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nContent-Length: 99\r\n\r\n")
        for _ in range(8):
            visit.wfile.write(b"x")
            time.sleep(LATE_S / 5)
        release.wait(DEADLINE_S)
        return None

    with Site("requests", hasty_nodes) as site:
        server = site.upstream(answer)
        first, *others = site.clients(3)
        begin(outcome, lambda: first.get(server.url, timeout=None))
        until(server.count)
        later = [begin(client.get, server.url, timeout=None) for client in others]
        assert ([each.result(DEADLINE_S / 2).text for each in later], server.count()) == (["whole"] * 2, 2)
        release.set()


@pytest.mark.parametrize(
    ("options", "timeout_s", "is_known_as_slow"),
    [({"throttle": {"rate": "100/s", "burst": 9}}, None, False), ({}, 60, False), ({}, None, True)],
    ids=["scarce", "short-timeout", "slow-origin"],
)
def test_a_slow_fetch_is_not_repeated(hasty_nodes, options, timeout_s, is_known_as_slow):
    with Process("requests", hasty_nodes) as process:
        server = process.named(lambda _visit: time.sleep(2 * LATE_S) or (200, FRESH, "slow"), **options)
        if is_known_as_slow:
            process.caller().get(server.url + "/earlier")
        calls = [begin(process.caller().get, server.url, timeout=timeout_s) for _ in range(3)]
        assert ({each.result().text for each in calls}, server.count()) == ({"slow"}, 1 + is_known_as_slow)


def test_a_repeat_that_fails_gets_the_response_of_the_late_fetch(hasty_nodes, release):
    has_first_ended = threading.Event()

    def answer(visit):
        if visit.number == 1:
            release.wait(DEADLINE_S)
            return 200, FRESH, "late"
        release.set()
        has_first_ended.wait(DEADLINE_S)
        return 500, {}, ""

    with Process("requests", hasty_nodes) as process:
        server = process.named(answer)
        first = begin(process.caller().get, server.url, timeout=None)
        until(server.count)
        second = begin(process.caller().get, server.url, timeout=None)
        first.result()
        time.sleep(0.2)  # lets the result reach its owner
        has_first_ended.set()
        assert (second.result().text, server.count()) == ("late", 2)


@pytest.mark.parametrize("sent", [b"", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na"], ids=["head", "body"])
def test_the_option_timeout_ends_a_hang_of_a_client_without_timeouts(process, release, sent):
    def answer(visit):
        if visit.number == 1:
            return 200, {}, "stale"
        visit.wfile.write(sent)
        release.wait(DEADLINE_S)
        return None

    server = process.named(answer, ttl=0.05, stale="1h", timeout=CAP_S)
    process.caller().get(server.url + "/known")
    time.sleep(0.1)
    known, *new = (
        begin(outcome, functools.partial(process.caller().get, server.url + path, timeout=None))
        for path in ("/known", "/new", "/new", "/new")
    )
    assert known.result(DEADLINE_S / 2).text == "stale"
    for each in new:
        error = each.result(DEADLINE_S / 2)
        assert "Timeout" in repr(error)


def test_the_option_timeout_spares_writes_and_paths_without_a_lifetime(process):
    def answer(visit):
        time.sleep(0 if visit.number == 1 else 1.5 * CAP_S)
        return 200, {}, "done"

    server = process.named(answer, ttl={"/poll": 0, "/*": "1h"}, timeout=CAP_S)
    caller = process.caller()  # the cap has already applied to this caller's connection
    for method, path in ("GET", "/read"), ("PUT", "/read"), ("GET", "/poll"):
        assert caller.request(method, server.url + path, timeout=None).text == "done"


@pytest.mark.parametrize("process", ["aiohttp"], indirect=True)
def test_the_option_timeout_spares_the_queue_of_a_pool(process):
    server = process.named(lambda _visit: time.sleep(CAP_S / 4) or (200, FRESH, "done"), timeout=CAP_S)

    async def read_all():
        async with process.module.ClientSession(connector=process.module.TCPConnector(limit=1)) as session:

            async def read(number):
                return await (await session.get(f"{server.url}/{number}")).text()

            return await asyncio.gather(*map(read, range(8)))

    assert process.wait(read_all()) == ["done"] * 8


@pytest.mark.parametrize("process", ["requests"], indirect=True)
def test_the_option_timeout_changes_no_key(process):
    server = process.named(lambda visit: (200, FRESH, visit.number))
    assert process.caller().get(server.url).text == "1"
    server.handle.close()
    with upstream(server.url, process.nodes[0].cache(process.name), timeout="5s"):
        assert process.caller().get(server.url).text == "1"


@pytest.mark.parametrize("timeout", [0, -1, "soon", float("inf"), (1, 2)])
def test_a_wrong_timeout_is_refused(nodes, timeout):
    with pytest.raises((TypeError, ValueError), match=r"^timeout"):
        upstream("https://api.example.com", nodes[0].cache("upstreams"), timeout=timeout)
