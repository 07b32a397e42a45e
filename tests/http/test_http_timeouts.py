"""A caller's timeout cuts lookups and queueing short, but never the start of its worker or an invalidation.

Each wait that a request may give up lasts until the test ends. So a request that returns has given up by itself.
"""

import asyncio
import threading
import time
from types import SimpleNamespace

import pytest
from every_client import LIBRARIES, Process
from rig import until
from rig.shielded import FRESH, Site, begin, outcome
from scripted_upstream import CHUNKED, Scripted, chunk

import peerage.testing
from peerage._adapters.http.urls import target_of
from peerage._base.greenlets import run_to_end
from peerage._native import LOADS
from peerage.http import upstream
from peerage.http._caching import invalidation, store
from peerage.http._hooks import httpx_pools
from peerage.http._paths import generations

TIMEOUT_S = 0.4


@pytest.fixture(params=LIBRARIES)
def process(request, nodes):
    with Process(request.param, nodes) as made:
        made.release = threading.Event()
        yield made
        made.release.set()


def fresh(visit):
    return 200, FRESH, visit.number


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_request_leaves_the_queue_with_a_refusal_before_its_timeout(process, method):
    throttle = process.throttle(concurrency=1, wait=None)
    server = process.named(fresh, throttle=throttle)
    with throttle:
        answer = process.caller().request(method, server.url, timeout=TIMEOUT_S * 2)
    assert (answer.status, answer.cache_status, server.visits) == (503, "detail=concurrency", [])


def test_a_patient_waiter_does_not_share_the_refusal_of_hasty_callers(site):
    upstream = site.upstream(fresh)
    clients = site.clients(3, limits={"concurrency": 1, "wait": None})
    with site.throttle(concurrency=1):
        hasty = [begin(client.get, upstream.url, timeout=TIMEOUT_S) for client in clients[:2]]
        until(lambda: any(site.throttle(worker).stats()["waiting"] for worker in (0, 1)))
        patient = begin(clients[2].get, upstream.url)
        # One of them may time out instead, while it waits for the patient caller's fetch.
        assert 503 in [getattr(future.result(), "status_code", None) for future in hasty]
    assert patient.result().status_code == 200


@pytest.mark.parametrize("library", ["httpx", "httpx-async", "aiohttp"])
@pytest.mark.parametrize(("method", "status"), [("GET", "fwd=uri-miss; stored"), ("PUT", "fwd=method; detail=method")])
def test_a_timeout_does_not_cut_the_start_of_the_node(library, method, status, monkeypatch):
    with peerage.testing.fleet(1) as nodes, Process(library, nodes) as process:
        node = nodes[0]._node
        node.suspend(0)
        start = node._restart.start
        monkeypatch.setattr(node._restart, "start", lambda demanded: (time.sleep(1), start(demanded)))
        server = process.named(fresh, throttle={"concurrency": 1})
        assert process.caller().request(method, server.url, timeout=1) == (200, status, "1")


def test_a_read_passes_the_cache_by_while_another_worker_fails_to_make_its_generation(process, nodes):
    server = process.named(fresh)
    blocked = store.Store(nodes[1].cache(process.name), is_async=False)
    has_begun = threading.Event()

    def hang():
        key, *_ = blocked.generation_keys(SimpleNamespace(targets=[target_of(server.url + "/")]))
        load = run_to_end(blocked.load(blocked._question(key, LOADS, None)))
        has_begun.set()
        process.release.wait()
        blocked.node.native.lose(load.load_id)

    begin(hang)
    has_begun.wait()
    caller = process.caller()
    assert caller.get(server.url, timeout=TIMEOUT_S * 2) == (200, "fwd=bypass; detail=unavailable", "1")


def stall_deletes(process, monkeypatch):
    """Let each invalidation last until the test releases it."""
    delete = generations.delete

    async def delete_late(*arguments):
        if process.is_async:
            await asyncio.to_thread(process.release.wait)
        else:
            process.release.wait()
        await delete(*arguments)

    monkeypatch.setattr(generations, "delete", delete_late)
    # The driver then leaves the invalidation to `generations.delete`.
    monkeypatch.setattr(invalidation, "is_ready", lambda _node: False)


@pytest.mark.parametrize("process", ["httpx", "httpx-async", "requests", "urllib"], indirect=True)
def test_a_timeout_does_not_cut_an_invalidation(process, monkeypatch):
    server = process.named(fresh)
    caller = process.caller()
    assert [caller.get(server.url).text for _ in range(2)] == ["1", "1"]
    stall_deletes(process, monkeypatch)
    threading.Timer(3 * TIMEOUT_S, process.release.set).start()
    assert caller.request("PUT", server.url, timeout=TIMEOUT_S * 2).status == 200
    assert caller.get(server.url) == (200, "fwd=uri-miss; stored", "3")


@pytest.mark.parametrize("process", ["httpx"], indirect=True)
def test_a_caller_that_has_lost_its_time_before_any_fetch_still_sends_its_request(process, monkeypatch):
    server = process.named(fresh)
    read_route = httpx_pools._Call.read_route

    def read_after_a_jump_of_the_clock(call, **options):
        call.count_wait(time.monotonic() - 3600)
        return read_route(call, **options)

    monkeypatch.setattr(httpx_pools._Call, "read_route", read_after_a_jump_of_the_clock)
    assert process.caller().get(server.url, timeout=60) == (200, "fwd=uri-miss; stored", "1")


@pytest.mark.parametrize("library", ["httpx", "httpx-async"])
def test_the_queue_shortens_each_timeout_that_could_outlast_the_read_timeout(library, nodes):
    with Site(library, nodes) as site:
        seen = {}
        transport = site.module.MockTransport(
            lambda request: seen.update(request.extensions["timeout"]) or site.module.Response(200)
        )
        client = site.client(bare=site.bare(transport=transport), limits={"concurrency": 1})
        with site.throttle(concurrency=1):
            future = begin(client.get, "http://mocked", timeout=site.module.Timeout(60, write=5, pool=None))
            until(lambda: site.throttle().stats()["waiting"])
            time.sleep(0.05)
        assert future.result().status_code == 200
        assert (seen["read"] == seen["connect"] < 59.96, seen["write"], seen["pool"]) == (True, 5, None)


def queued(throttle, seconds, function, *arguments, **options):
    """Make a call that waits in the throttle's queue for `seconds`, and return its result or its exception."""
    with throttle:
        future = begin(outcome, lambda: function(*arguments, **options))
        until(lambda: throttle.stats()["waiting"])
        time.sleep(seconds)
    return future.result()


@pytest.mark.parametrize("process", [each for each in LIBRARIES if each != "aiohttp"], indirect=True)
def test_a_write_that_was_queued_keeps_its_whole_timeout(process):
    throttle = process.throttle(concurrency=1, wait=None)
    server = process.named(lambda _visit: time.sleep(1.2) or (200, {}, "done"), throttle=throttle)
    assert queued(throttle, 0.9, process.caller().request, "POST", server.url, timeout=2).status == 200


def test_only_a_whole_timeout_opens_the_breaker_of_an_upstream_that_answers_others(process):
    def answer(visit):
        if visit.number > 1:
            process.release.wait()
        return 200, {}, "done"

    throttle = process.throttle(concurrency=1, failures=1, wait=None)
    server = process.named(answer, throttle=throttle)
    caller = process.caller()
    assert caller.request("POST", server.url).status == 200
    assert isinstance(queued(throttle, 0.1, caller.get, server.url, timeout=3), Exception)
    assert not throttle.stats()["breaker_open"]
    assert isinstance(outcome(lambda: caller.request("POST", server.url, timeout=TIMEOUT_S)), Exception)
    until(lambda: throttle.stats()["breaker_open"])


@pytest.mark.parametrize("process", [each for each in LIBRARIES if each != "aiohttp"], indirect=True)
def test_the_queue_does_not_shorten_the_gaps_that_a_body_may_have(process):
    throttle = process.throttle(concurrency=1, wait=None)
    server = process.enter_context(Scripted({"/": [CHUNKED + chunk(b"a"), 2.5, chunk(b"b") + chunk(b"")]}))
    process.enter_context(upstream(server.url, throttle=throttle))
    assert queued(throttle, 1.6, process.caller().get, server.url + "/", timeout=4).text == "ab"


@pytest.mark.parametrize("process", ["aiohttp"], indirect=True)
def test_a_stalled_fleet_does_not_let_a_total_timeout_fail_an_answered_write(process, monkeypatch):
    server = process.named(fresh)
    caller = process.caller()
    assert caller.get(server.url).text == "1"
    stall_deletes(process, monkeypatch)
    assert caller.request("PUT", server.url, timeout=3).status == 200
    process.release.set()
    until(lambda: caller.get(server.url).text == "3")


@pytest.mark.parametrize("process", ["httpx", "requests"], indirect=True)
def test_a_pause_that_ends_within_the_timeout_is_waited_out(process):
    server = process.named(
        lambda visit: (429 if visit.number == 1 else 200, {"Retry-After": "4"}, ""), throttle={"wait": 60}
    )
    caller = process.caller()
    assert caller.get(server.url).status == 429
    assert caller.get(server.url, timeout=1).cache_status == "detail=paused"
    assert caller.get(server.url, timeout=5).status == 200


def test_an_unconfirmed_invalidation_does_not_let_a_total_timeout_fail_its_write(monkeypatch, caplog):
    with peerage.testing.fleet(1) as nodes, Process("aiohttp", nodes) as process:
        server = process.named(fresh)
        caller = process.caller()
        assert [caller.request(method, server.url).text for method in ("PUT", "GET")] == ["1", "2"]
        monkeypatch.setattr(invalidation._Confirmation, "set_result", lambda *_: None)
        assert caller.request("PUT", server.url, timeout=3).status == 200
        assert "returned before all workers had its invalidation" in caplog.text
        assert caller.get(server.url).text == "4"
