"""Each request to a named origin is counted once, with its outcome and the reason why it was no hit."""

import asyncio
import contextlib
import json
import re
import subprocess
import threading

import pytest
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, releases, run_python, until
from rig.shielded import FRESH, MAIN_LIBRARIES, begin, outcome

import peerage
import peerage.http
from peerage import metrics
from peerage._monitoring import usage_text
from peerage._monitoring.diagnosis import inquiry, kinds, origins
from peerage._native import HTTP_DETAILS
from peerage._node import tracing
from peerage.http._caching import origin_counts
from peerage.http._caching.miss_hints import PASSED_MIN

httpx = pytest.importorskip("httpx")

ANSWERS = {
    "fresh": (200, FRESH, "hidden"),
    "search": (200, {}, "hidden"),
    "chat": (200, {}, "hidden"),
    "down": (500, {}, "hidden"),
    "limited": (429, {"Retry-After": "3600"}, "hidden"),
    "cut": None,
}


def by_path(visit):
    return ANSWERS[visit.path.split("/")[1]]


@pytest.fixture
def process(request, peers):
    with Process(getattr(request, "param", "httpx"), [peers]) as made:
        yield made


def row_of(peers, origin):
    (row,) = inquiry.ask_fleet(peers._node, origin)
    assert row["requests"] == row["hits"] + sum(row["outcomes"].values())
    assert sum(row["outcomes"].values()) == sum(row["reasons"].values())
    return row


@pytest.mark.parametrize("process", LIBRARIES, indirect=True)
def test_each_kind_of_request_is_counted_once(process, peers):
    server = process.named(by_path, ttl={"POST /search/*": "1h"})
    caller = process.caller()
    for _ in range(3):
        caller.get(f"{server.url}/fresh/hidden?key=hidden")
        caller.post(f"{server.url}/search/hidden", b"hidden")
    caller.get(f"{server.url}/fresh/hidden", headers={"Range": "bytes=0-1"})
    caller.get(f"{server.url}/fresh/hidden", headers={"Cache-Control": "no-cache"})
    caller.get(f"{server.url}/fresh/hidden", headers={"Cache-Control": "no-store"})
    caller.get(f"{server.url}/fresh/other", headers={"Cache-Control": "only-if-cached"})
    caller.get(f"{server.url}/chat/hidden")
    caller.request("OPTIONS", f"{server.url}/chat/hidden")
    caller.post(f"{server.url}/chat/hidden", b"hidden")
    assert isinstance(outcome(caller.post, f"{server.url}/cut/hidden", b"hidden"), Exception)
    caller.get(f"{server.url}/down/hidden")
    caller.post(f"{server.url}/down/hidden", b"hidden")
    assert row_of(peers, server.url)["failure"]["exception"] == "HTTP 500"
    for _ in range(2):
        assert caller.post(f"{server.url}/limited/hidden", b"hidden").status == 429

    row = row_of(peers, server.url)
    assert (row["requests"], row["hits"], row["runs"]) == (18, 4, len(server.visits))
    assert row["outcomes"] == {"answered": 8, "failed": 4, "refused": 2}
    assert row["failed"] == row["outcomes"]["failed"]
    assert row["unstored"] == {"failure": 1, "no-lifetime": 1}
    assert row["uncached"] == {"method": 5, "cache-control": 2, "range": 1}
    assert row["reasons"] == row["uncached"] | {"miss": 2} | dict.fromkeys(
        ["failure", "no-lifetime", "only-if-cached", "paused"], 1
    )
    text = metrics.text(peers)
    shown = re.findall(r'^peerage_function_requests_total.*outcome="(\w+)"} ([1-9]\d*)$', text, re.MULTILINE)
    assert {name: int(count) for name, count in shown} == row["outcomes"] | {"hit": 4}
    assert "hidden" not in text + json.dumps(row)


@pytest.mark.parametrize("process", MAIN_LIBRARIES, indirect=True)
@pytest.mark.parametrize(("status", "outcomes"), [(200, {"answered": 1}), (500, {"failed": 4})])
def test_callers_who_wait_for_one_fetch_are_counted_and_its_request_is_sent_once(process, peers, status, outcomes):
    released = threading.Event()
    server = process.named(lambda _: released.wait(DEADLINE_S) and (status, FRESH, ""))
    with process.awaiting(3):
        calls = [begin(process.caller().get, server.url) for _ in range(4)]
    released.set()
    assert {call.result(DEADLINE_S).status for call in calls} == {status}
    row = row_of(peers, server.url)
    assert (row["requests"], row["outcomes"], row["runs"]) == (4, outcomes, server.count())


def test_a_failure_that_a_stale_response_hides_is_no_hit(process, peers):
    server = process.named(lambda visit: (200 if visit.number == 1 else 503, {}, ""), ttl=0.001, stale="1h")
    caller = process.caller()
    until(lambda: "stale-if-error" in caller.get(server.url).cache_status)
    assert row_of(peers, server.url)["outcomes"] == {"answered": 1, "stale": 1}


@pytest.mark.parametrize("process", LIBRARIES, indirect=True)
def test_a_stream_that_breaks_is_a_failure_of_its_origin(process, peers):
    begun = threading.Event()

    def breaking(visit):
        head = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"
        visit.wfile.write(head + b"9\r\ndata: 1\n\n\r\n")
        begun.wait(DEADLINE_S)

    server = process.named(breaking, throttle={"concurrency": 2})
    read, close = process.caller().stream("POST", server.url)
    assert read()
    assert row_of(peers, server.url)["failure"] is None
    begun.set()
    outcome(read)
    close()
    until(lambda: row_of(peers, server.url)["failure"])
    assert (row_of(peers, server.url)["requests"], row_of(peers, server.url)["failed"]) == (1, 1)
    assert re.search(r"^peerage_function_broken_streams_total.* 1$", metrics.text(peers), re.MULTILINE)


@pytest.mark.parametrize("process", LIBRARIES, indirect=True)
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_request_hangs_until_its_response_begins(process, peers, monkeypatch, method):
    monkeypatch.setattr(kinds, "HANG_S", 0.05)
    released = threading.Event()
    server = process.named(lambda _: released.wait(DEADLINE_S) and (200, {}, ""), throttle={"concurrency": 1})
    calls = [begin(process.caller().request, method, f"{server.url}/{number}") for number in range(2)]
    until(lambda: server.count(method) and row_of(peers, server.url)["hang"])
    # The other call waits for our throttle, and not for the upstream.
    assert row_of(peers, server.url)["hang"]["waiting"] == 1
    released.set()
    assert {call.result(DEADLINE_S).status for call in calls} == {200}
    assert row_of(peers, server.url)["hang"] is None


def test_callers_who_leave_a_hanging_upstream_do_not_hide_it(process, peers, monkeypatch):
    monkeypatch.setattr(kinds, "HANG_S", 1e-9)
    released = threading.Event()
    server = process.named(lambda _: released.wait(DEADLINE_S) and None)
    process.callback(released.set)

    async def leave():
        async with httpx.AsyncClient(trust_env=False) as client:
            for number in range(3):
                task = asyncio.create_task(client.post(server.url))
                await asyncio.to_thread(until, lambda number=number: server.count("POST") > number)
                # A caller that cancels within half a second does not count as having waited in vain.
                await asyncio.sleep(0.6)
                task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await task

    asyncio.run(leave())
    row = row_of(peers, server.url)
    assert (row["outcomes"], row["failure"], row["hang"]["is_serious"]) == ({"cancelled": 3}, None, True)


def test_a_request_that_is_covered_above_its_transport_and_below_is_counted_once(process, peers):
    class Wrapper(httpx.BaseTransport):
        def handle_request(self, request):
            return inner.handle_request(request)

    server = process.named(by_path)
    inner = process.enter_context(httpx.HTTPTransport())
    client = peerage.http.shield(httpx.Client(transport=Wrapper()), peers.cache(process.name))
    for _ in range(2):
        client.post(f"{server.url}/chat")
    row = row_of(peers, server.url)
    assert (row["requests"], row["runs"]) == (2, 2)


def test_a_named_origin_keeps_its_counts_beside_any_number_of_others(process, peers, monkeypatch):
    monkeypatch.setattr(origin_counts, "ORIGINS_MAX", 0)
    server = process.named(by_path)
    process.caller().post(f"{server.url}/chat", b"")
    assert row_of(peers, server.url)["requests"] == 1


@pytest.mark.quick
def test_each_header_that_passes_the_cache_by_has_its_sentence():
    passing = HTTP_DETAILS[HTTP_DETAILS.index("if-match") : HTTP_DETAILS.index("login")]
    assert len(passing) == 5 and set(passing) <= origins.UNCACHED.keys()


def test_the_log_and_explain_name_a_callers_directive_and_the_advice_brings_hits(process, peers, caplog):
    def read(server):
        caller = process.caller()
        for _ in range(PASSED_MIN):
            caller.get(f"{server.url}/search", headers={"Cache-Control": "no-cache"})
        return row_of(peers, server.url)

    report = "\n".join(usage_text.report(read(process.named(by_path, ttl="1h"))))
    assert all("no-cache" in text and "ignore_headers=" in text for text in (report, caplog.text))
    row = read(process.named(by_path, ttl="1h", ignore_headers=["Cache-Control"]))
    assert (row["hits"], row["says"]) == (PASSED_MIN - 1, "")


@pytest.mark.parametrize(
    ("path", "body", "words"),
    [
        ("/other/hidden", {}, "has fitted none"),
        ("/search/hidden", {"query": "mutation { hidden }"}, "GraphQL mutation"),
        ("/search/hidden", {"operationName": "hidden"}, "persisted query"),
        ("/search/hidden", {"_method": "hidden"}, "_method"),
        ("/search/hidden?Action=hidden&Version=1", {}, "Action of AWS"),
    ],
)
def test_the_log_says_why_a_pattern_of_posts_yields_no_read(process, caplog, path, body, words):
    pattern = "POST /search/*" if "search" in path else "POST /hint"
    server = process.named(lambda _: (200, {}, ""), ttl={pattern: "1h"})
    caller = process.caller()
    for _ in range(2 * origins.DOUBTS_MIN):
        caller.post(server.url + path, body)
    (line,) = (record.getMessage() for record in caplog.records if record.name == "peerage")
    assert (pattern in line, words in line, "hidden" in line) == (True, True, False)


def test_writes_beside_a_pattern_that_yields_reads_get_no_line(process, caplog):
    server = process.named(by_path, ttl={"POST /search/api": "1h"})
    caller = process.caller()
    caller.post(f"{server.url}/search/api", {"query": "{ a }"})
    for _ in range(2 * origins.DOUBTS_MIN):
        caller.post(f"{server.url}/search/api", {"query": "mutation { a }"})
        caller.post(f"{server.url}/chat", {})
    assert not [record for record in caplog.records if record.name == "peerage"]


def test_counting_a_hit_sends_no_message(peer_env, stack):
    nodes = [stack.enter_context(peerage.Peers.from_env(peer_env(PEER_ROLE="worker"))).start() for _ in range(2)]
    until(lambda: all(len(node.members()) == 2 and not node.stats()["rebalancing"] for node in nodes))
    process = stack.enter_context(Process("httpx", nodes))
    server = process.named(by_path)
    caller = process.caller()

    def messages_of_hits():
        before = nodes[0].stats()["requests_sent"]
        for _ in range(20):
            caller.get(f"{server.url}/fresh")
        return nodes[0].stats()["requests_sent"] - before

    caller.get(f"{server.url}/fresh")  # this miss sends no message either, if the caller's node owns the key
    until(lambda: messages_of_hits() == 0)
    assert row_of(nodes[1], server.url)["hits"] >= 20


def test_the_monitors_of_the_last_release_see_an_outage_of_posts_too(peer_env, stack):
    top = [*releases.python(releases.LAST, "import runpy; runpy.run_module('peerage', run_name='__main__')"), "top"]
    node = stack.enter_context(peerage.Peers.from_env(peer_env(PEER_ROLE="worker"))).start()
    process = stack.enter_context(Process("httpx", [node]))
    server = process.named(by_path)
    caller = process.caller()

    def line():
        for _ in range(5):
            caller.post(f"{server.url}/down", b"")
        done = subprocess.run([*top, "--json"], env=peer_env(), stdout=subprocess.PIPE, check=True)
        return json.loads(done.stdout)["verdict"][1]

    until(lambda: f"{server.url} fails in 100 % of its runs, last with HTTP 500" in line())


def test_a_fetch_for_the_cache_has_a_span_and_any_other_request_has_none(process, monkeypatch):
    sdk = pytest.importorskip("opentelemetry.sdk.trace")
    ended = []
    provider = sdk.TracerProvider()
    provider.add_span_processor(type("Ends", (sdk.SpanProcessor,), {"on_end": staticmethod(ended.append)})())
    monkeypatch.setattr(tracing, "find_provider", lambda: None)
    monkeypatch.setattr(tracing, "tracer", provider.get_tracer("test"))
    server = process.named(by_path)
    for method in "GET", "GET", "PUT":
        process.caller().request(method, f"{server.url}/fresh")
    assert [span.name for span in ended if span.name.startswith("run ")] == [f"run {server.url}"]


def test_a_forked_child_has_neither_the_counts_nor_the_open_fetches_of_its_parent(peer_env):
    program = """
import os, peerage
from peerage.http._caching.origin_counts import Origin
peers = peerage.get_peers()
cache = peers.cache("c")
counts = Origin(peers._node.figures.names_of("c"), "https://a.example")
counts.request(1, "", "", False)
sending = counts.begin(b"GET", b"", 0, False)
sending.sent()
if os.fork():
    os.wait()
print(counts.usage.totals().hits, sum(row["waiting"] for row in counts.usage.describe()), flush=True)
"""
    assert run_python("-c", program, env=peer_env(ENABLE_PEERS="false")).stdout.split() == ["0", "0", "1", "1"]
