"""Each wait that peerage adds counts against the caller's timeout.

What a request waits for here lasts until its test ends, so a request that returns has given up by itself."""

import asyncio
import threading
import time

import pytest
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, output_of, until
from rig.shielded import FRESH, Site, begin, outcome
from scripted_upstream import CHUNKED, Scripted, chunk

import peerage.testing
from peerage._adapters.http.urls import target_of
from peerage._base.greenlets import run_to_end
from peerage._native import LOADS
from peerage.http import upstream
from peerage.http._caching import invalidation, store
from peerage.http._paths import generations
from peerage.http._sending import waits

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


@pytest.mark.parametrize("library", ["httpx", "httpx-async"])
def test_no_request_outwaits_its_timeout_for_the_start_of_the_node(library, monkeypatch):
    with peerage.testing.fleet(1) as nodes, Process(library, nodes) as process:
        node = nodes[0]._node
        node.suspend(0)
        release = threading.Event()
        process.callback(release.set)
        start = node._restart.start
        monkeypatch.setattr(node._restart, "start", lambda demanded: (release.wait(DEADLINE_S), start(demanded)))
        free, limited = process.named(fresh), process.named(fresh, throttle={"concurrency": 1})
        caller = process.caller()
        assert caller.get(free.url, timeout=TIMEOUT_S).cache_status == "fwd=bypass; detail=unavailable"
        assert caller.request("PUT", free.url, timeout=TIMEOUT_S).status == 200
        assert caller.get(limited.url, timeout=TIMEOUT_S).status == 503
        assert not node.is_running
        release.set()
        until(lambda: caller.get(free.url).cache_status.startswith("hit"))


def test_a_read_passes_the_cache_by_while_another_worker_fails_to_make_its_generation(process, nodes):
    server = process.named(fresh)
    blocked = store.Store(nodes[1].cache(process.name), is_async=False)
    has_begun = threading.Event()

    def hang():
        with blocked.loading(*blocked.generations_of(target_of(server.url + "/")).keys) as loading:
            run_to_end(loading.ask(LOADS, None, 600))
            has_begun.set()
            process.release.wait()

    begin(hang)
    has_begun.wait()
    caller = process.caller()
    assert caller.get(server.url, timeout=TIMEOUT_S * 2) == (200, "fwd=bypass; detail=unavailable", "1")


def stall_deletes(process, monkeypatch):
    """Let each invalidation use up its timeout, and without one, last until the test releases it."""
    delete = generations.delete

    async def delete_late(caller, *arguments):
        timeout_s = caller._left_ms() / 1000 or None
        if not (
            await asyncio.to_thread(process.release.wait, timeout_s)
            if process.is_async
            else process.release.wait(timeout_s)
        ):
            raise peerage.LoadTimeout
        await delete(caller, *arguments)

    monkeypatch.setattr(generations, "delete", delete_late)


@pytest.mark.parametrize("process", ["requests"], indirect=True)
def test_a_write_with_a_short_timeout_outwaits_a_stalled_owner(process, monkeypatch):
    server = process.named(fresh)
    caller = process.caller()
    assert [caller.get(server.url).text for _ in range(2)] == ["1", "1"]
    stall_deletes(process, monkeypatch)
    monkeypatch.setattr(waits, "healthy_s", lambda _node: 0.6)
    threading.Timer(0.8, process.release.set).start()  # the backup then stands in
    assert caller.request("PUT", server.url, timeout=TIMEOUT_S).status == 200
    assert process.release.is_set()


@pytest.mark.parametrize("process", ["httpx"], indirect=True)
def test_a_caller_that_has_lost_its_time_before_any_fetch_still_sends_its_request(process, monkeypatch):
    server = process.named(fresh)
    load_generation = store.Store._load_generation

    async def load_after_a_jump_of_the_clock(self, key, target, call):
        value = await load_generation(self, key, target, call)
        call.count_wait(time.monotonic() - 3600)
        return value

    monkeypatch.setattr(store.Store, "_load_generation", load_after_a_jump_of_the_clock)
    assert process.caller().get(server.url, timeout=60) == (200, "fwd=uri-miss; stored", "1")


def test_a_write_that_leaves_its_invalidation_behind_is_not_followed_by_an_outdated_read(process, monkeypatch):
    server = process.named(fresh)
    caller = process.caller()
    stall_deletes(process, monkeypatch)
    monkeypatch.setattr(waits, "NEWS_ROUNDS", 0.01)
    assert [caller.get(server.url).text for _ in range(2)] == ["1", "1"]
    assert caller.request("PUT", server.url, timeout=TIMEOUT_S * 2).status == 200
    assert caller.get(server.url) == (200, "fwd=bypass; detail=unavailable", "3")
    process.release.set()
    until(lambda: not invalidation.overdue)
    assert [caller.get(server.url).text for _ in range(2)] == ["4", "4"]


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
    """Make a call that waits so long in the queue, and return its result or its exception."""
    with throttle:
        future = begin(outcome, lambda: function(*arguments, **options))
        until(lambda: throttle.stats()["waiting"])
        time.sleep(seconds)
    return future.result()


def test_only_a_whole_timeout_opens_the_breaker_of_an_upstream_that_answers_others(process):
    def answer(visit):
        if visit.number > 1:
            process.release.wait()
        return 200, {}, "done"

    throttle = process.throttle(concurrency=1, failures=1, wait=None)
    server = process.named(answer, throttle=throttle)
    caller = process.caller()
    assert caller.request("POST", server.url).status == 200
    assert isinstance(queued(throttle, 0.1, caller.request, "POST", server.url, timeout=3), Exception)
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
    stall_deletes(process, monkeypatch)
    monkeypatch.setattr(waits, "NEWS_ROUNDS", 100)
    assert process.caller().request("PUT", server.url, timeout=3).status == 200
    process.release.set()
    until(lambda: not invalidation.overdue)


@pytest.mark.parametrize("process", ["httpx", "requests"], indirect=True)
def test_a_pause_that_ends_within_the_timeout_is_waited_out(process):
    server = process.named(
        lambda visit: (429 if visit.number == 1 else 200, {"Retry-After": "4"}, ""), throttle={"wait": 60}
    )
    caller = process.caller()
    assert caller.get(server.url).status == 429
    assert caller.get(server.url, timeout=1).cache_status == "detail=paused"
    assert caller.get(server.url, timeout=5).status == 200


PATCHED_LATE = """
import peerage.http, types
from peerage.http._sending import waits
from gevent import monkey
monkey.patch_all()

async def job():
    import time
    time.sleep(0.01)

node = types.SimpleNamespace(enabled=True)
print(waits.greenlets.run_to_end(waits.ends_within(3600, job, node, is_async=False)))
"""


def test_a_wait_ends_with_its_job_if_gevent_patches_after_the_import():
    assert output_of("-c", PATCHED_LATE).strip() == "True"
