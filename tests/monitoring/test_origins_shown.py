"""The monitors show each origin of a shielded client like a function, and reveal no details of its requests."""

import asyncio
import json
import re
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest
from rig import DEADLINE_S, auntil, until

import peerage
import peerage.http
from peerage import metrics
from peerage._monitoring.diagnosis import failures, inquiry, origins
from peerage._monitoring.diagnosis.verdicts import MISSES_MIN, NEW_MISSES_MIN
from peerage._monitoring.fleet import Fleet
from peerage._native import HTTP_DETAILS
from peerage.dashboard.answers import Answers
from peerage.http._caching.origin_counts import ORIGINS_MAX

httpx = pytest.importorskip("httpx")

CALLS = 2 * MISSES_MIN
FRESH = {"Cache-Control": "max-age=3600"}
# The status and the headers of a response, by the first part of its path.
RESPONSES = {
    "fresh": (200, FRESH),
    "no-store": (200, {"Cache-Control": "no-store"}),
    "private": (200, {"Cache-Control": "private, max-age=3600"}),
    "set-cookie": (200, FRESH | {"Set-Cookie": "seen=hidden"}),
    "no-lifetime": (200, {}),
    "too-large": (200, FRESH),
    "down": (503, {}),
    "limited": (429, {"Retry-After": "3600"}),
}


class Upstream(BaseHTTPRequestHandler):
    def do_GET(self):
        status, headers = RESPONSES[self.path.split("/")[1]]
        self.send_response(status)
        for name, value in (headers | {"Content-Length": "5"}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"hello")

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def origin():
    with ThreadingHTTPServer(("127.0.0.1", 0), Upstream) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def read(peers, origin, kind, calls=CALLS, token="", cache="feeds", **options):
    """Read one URL of this kind through a shielded client, and return the statuses."""
    headers = {"X-Api-Key": token} if token else {}
    bare = httpx.Client(headers=headers, trust_env=False, verify=False)
    with peerage.http.shield(bare, peers.cache(cache), **options) as client:
        statuses = []
        for _ in range(calls):
            statuses.append(client.get(f"{origin}/{kind}/hidden?key=hidden").status_code)
            client.cookies.clear()
        return statuses


def row_of(peers, origin, cache="feeds"):
    return next(row for row in inquiry.ask_fleet(peers._node, origin) if row["cache"] == cache)


def snapshot_with(peers, runs):
    fleet = Fleet(peers._node)
    until(lambda: sum(row["runs"] for row in fleet.snapshot()["functions"]) == runs)
    return fleet.snapshot()


@pytest.fixture
def worker_here(peer_env):
    """Return a worker in this process, which commands can reach."""
    with peerage.Peers.from_env(peer_env(PEER_ROLE="worker")) as peers:
        yield peers.start()


@pytest.fixture
def command(peer_env):
    def run(*words, code=0):
        arguments = [sys.executable, "-m", "peerage", *words]
        done = subprocess.run(
            arguments, env=peer_env(), capture_output=True, text=True, timeout=DEADLINE_S, check=False
        )
        assert done.returncode == code, (done.stdout, done.stderr)
        return " ".join((done.stdout + done.stderr).split())

    return run


@pytest.mark.quick
def test_each_reason_has_its_advice():
    unstored = HTTP_DETAILS[1 : HTTP_DETAILS.index("uncached")]
    assert origins.UNSTORED.keys() == {*unstored, origins.FAILURE}


@pytest.mark.parametrize(
    ("reason", "before", "advised"),
    [
        ("no-store", {}, {"ttl": "1h", "force": True}),
        ("private", {}, {"ttl": {"/private/*": "1h"}, "force": True}),
        ("set-cookie", {}, {"ignore_cookies": ["seen"]}),
        ("no-lifetime", {}, {"ttl": "1h"}),
        ("too-large", {"max_body": 2}, {"max_body": 100}),
    ],
)
def test_the_advice_on_the_commonest_reason_brings_hits(peers, origin, reason, before, advised):
    read(peers, origin, "down", calls=2)
    read(peers, origin, reason, **before)
    row = row_of(peers, origin)
    assert (row["kind"], row["why"], row["hits"]) == ("origin", "not_stored", 0)
    assert list(row["unstored"].items()) == [(reason, CALLS), ("failure", 2)]
    assert all(f"`{option}" in row["says"] for option in advised)
    read(peers, origin, reason, cache="advised", **advised)
    row = row_of(peers, origin, "advised")
    assert (row["requests"], row["hits"], row["unstored"], row["says"]) == (CALLS, CALLS - 1, {}, "")


def test_an_origin_gets_no_advice_about_decorators_or_arguments(peers):
    transport = httpx.MockTransport(lambda _: httpx.Response(200, headers=FRESH))
    with peerage.http.shield(httpx.Client(transport=transport), peers.cache("feeds"), identity="mock") as client:
        for number in range(3 * NEW_MISSES_MIN):
            client.get(f"https://user:hidden@feeds.example/{number}")
    row = row_of(peers, "https://feeds.example")
    assert (row["why"], row["loss"]) == ("new", "")
    assert "`ignore_headers=`" in row["says"]
    assert not re.search("decorator|argument|caching it", row["says"])


def test_the_origins_and_their_series_are_bounded(peers):
    transport = httpx.MockTransport(lambda _: httpx.Response(200, headers={"Cache-Control": "no-store"}))
    series = []
    with peerage.http.shield(httpx.Client(transport=transport), peers.cache("feeds"), identity="mock") as client:
        for turn in range(2):
            for number in range(2 * ORIGINS_MAX):
                client.get(f"https://{turn}-{number}.example/")
            series.append({line.rpartition(" ")[0] for line in metrics.text(peers).splitlines()})
    assert series[0] == series[1]
    rows = [row for row in inquiry.ask_fleet(peers._node) if row["kind"] == "origin"]
    assert len(rows) == ORIGINS_MAX + 1
    assert row_of(peers, "(other origins)")["unstored"] == {"no-store": 3 * ORIGINS_MAX}


def test_all_monitors_show_the_hit_rate_and_the_reason(worker_here, origin, command, open_page, tmp_path):
    read(worker_here, origin, "fresh", calls=7, token="hidden")
    read(worker_here, origin, "no-store", calls=3)
    found = snapshot_with(worker_here, runs=4)
    assert [(row["name"], row["requests"], row["hits"]) for row in found["functions"]] == [(origin, 10, 6)]
    assert {row["name"] for row in found["usage"]} == {origin, ""}

    report = command("explain", f"{origin.upper()}/hidden")
    assert report.startswith(f"{origin}, an origin in the cache feeds requests 10 hits 6 (60.0 %)")
    assert "not stored no-store (3)" in report
    assert "not stored no-store (3)" in command("explain", "feeds")
    assert f"among the origins there is {origin}" in command("explain", "http://127.0.0.1", code=2)

    text = metrics.text(worker_here)
    assert re.search(rf'^peerage_function_hits_total.*function="{origin}"}} 6$', text, re.MULTILINE)
    assert re.search(
        rf'^peerage_function_unstored_total.*function="{origin}",cause="no-store"}} 3$', text, re.MULTILINE
    )
    assert not re.search("hidden|peerage\\.http", text + json.dumps(found) + report)

    answers = Answers(worker_here)

    def answer(route):
        url = urlsplit(route.request.url)
        status, headers, body = answers.respond("GET", url.path, url.query)
        route.fulfill(status=status, headers=dict(headers), body=body)

    with open_page() as page:
        page.route("**/*", answer)
        page.goto("http://127.0.0.1:7000/")
        assert page.locator("#usage tr.note").inner_text().strip() == "Not stored: no-store (3)."
        assert "60.0 %" in page.locator("#usage tr.row", has_text=origin).inner_text()
        page.screenshot(path=tmp_path / "origins.png", full_page=True)
        assert page.errors == []

    top = pytest.importorskip("peerage._cli.top").Top(Fleet(worker_here._node))

    async def main():
        async with top.run_test(size=(120, 40)):
            table = top.query_one("#usage")
            await auntil(lambda: table.row_count == 2 and len(table.columns) == 7)
            cells = {cell.plain for cell in table.get_row(f"feeds\0{origin}\0origin")}
            assert {origin, "60.0 %", "3 not stored: no-store"} <= cells

    asyncio.run(main())


@pytest.mark.parametrize(
    ("kind", "failure", "advice"), [("down", "HTTP 503", "Check that upstream"), ("limited", "HTTP 429", "a throttle")]
)
def test_the_top_line_names_an_origin_that_fails(peers, origin, kind, failure, advice):
    read(peers, origin, kind)
    level, line = snapshot_with(peers, runs=CALLS)["verdict"]
    assert level == "bad"
    assert line.startswith(f"{origin} fails in 100 % of its runs, last with {failure}")
    assert advice in line
    assert "expected" not in line + row_of(peers, origin)["says"]


def test_an_open_breaker_names_the_status_and_the_origin(peers, origin):
    read(peers, origin, "down", throttle=peers.throttle("api", failures=3, rest="1h"))
    line = snapshot_with(peers, runs=3)["verdict"][1]
    assert line.startswith(
        f'The circuit breaker of the throttle "api" is open, after failures with HTTP 503. {origin} '
    )


@pytest.mark.parametrize(
    ("kind", "token", "failure"), [("down", "", "HTTP 503"), ("limited", "", "HTTP 429"), ("limited", "a", "HTTP 429")]
)
def test_a_refused_origin_is_named_once_and_its_failure_keeps_its_time(peers, origin, kind, token, failure):
    throttle = peers.throttle(origin, failures=1, rest="1h")
    read(peers, origin, kind, calls=1, token=token, throttle=throttle)
    time.sleep(0.5)
    read(peers, origin, kind, token=token, throttle=throttle)
    last = row_of(peers, origin)["failure"]
    assert (last["exception"], last["ago_seconds"] >= 0.5) == (failure, True)
    # The statistics are updated at intervals, so the refusals may show later than the run.
    until(lambda: snapshot_with(peers, runs=1)["verdict"][0] == "bad")
    assert snapshot_with(peers, runs=1)["verdict"][1].count(origin) == 1


@pytest.mark.parametrize("stale", [0, "1h"])
def test_the_advice_on_an_origins_outage_ends_with_it(peers, monkeypatch, stale):
    monkeypatch.setattr(failures, "MOMENT_S", -1)
    statuses = [200, *[503] * CALLS, 200]
    answers = iter(statuses)
    bare = httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(next(answers))))
    origin = "https://feeds.example"
    verdicts = []
    with peerage.http.shield(bare, peers.cache("feeds"), identity="mock", ttl={"/*": 0.001}, stale=stale) as client:
        for _ in statuses:
            time.sleep(0.01)
            client.get(origin)
            verdicts.append(row_of(peers, origin)["says"])
    assert "are failures" in verdicts[-2]
    assert verdicts[-1] == ""


def test_an_operator_sees_and_ends_the_pause_of_one_set_of_credentials(worker_here, origin, command):
    api = worker_here.throttle("api", concurrency=4)

    def status(kind, token):
        return read(worker_here, origin, kind, calls=1, token=token, throttle=api)[0]

    def labels():
        return set(re.findall(r'throttle="(.*?)"', metrics.text(worker_here)))

    assert [status("no-store", f"user-{number}") for number in range(5)] == [200] * 5
    assert labels() == {"api"}
    assert [status("limited", "hidden") for _ in range(2)] == [429, 429]
    paused, parent = json.loads(command("throttle", "--json"))["throttles"]
    assert (paused["parent"], paused["paused_by"], parent["name"]) == ("api", "Retry-After", "api")
    assert labels() == {"api", "api#*"}
    line = Fleet(worker_here._node).snapshot()["verdict"][1]
    assert ("one set of credentials" in line, line.count('"api')) == (True, 1)
    report = command("throttle", "api")
    assert f"{paused['name']} paused for" in report
    assert "hidden" not in report
    assert command("throttle", paused["name"], "resume") == f"{paused['name']}: resumed"
    assert status("no-store", "hidden") == 200
