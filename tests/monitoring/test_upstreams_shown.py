"""Each named upstream has one row, with its hit rate, its open requests, its pause and its quota."""

import asyncio
import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import DEADLINE_S, auntil, run_python, until
from rig.dashboards import dashboard_of
from rig.shielded import FRESH, Upstream

import peerage
import peerage.http
from peerage._monitoring import throttle_rows, throttle_text, upstream_rows
from peerage._monitoring.diagnosis import kinds
from peerage._monitoring.fleet import Fleet
from peerage._throttles._reports import SHIELDED

httpx = pytest.importorskip("httpx")

MISSPELT = "https://api.exmaple.com"


@pytest.mark.quick
def test_a_wildcard_adds_up_the_subdomains_that_have_no_name_of_their_own():
    origins = "https://*.example.com", "https://api.example.com"
    named = [{"origin": origin, "cache": "c", "is_called": called} for origin in origins for called in (False, True)]
    hosts = "a.example.com", "x.b.example.com", "api.example.com", "example.com", "a.example.com:8443"
    calls = {("c", f"https://{host}"): (10, 5) for host in hosts}
    reports = [
        throttle_rows.idle_report(f"https://{host}") | {"running": 1, "limits": {"concurrency": 2}} for host in hosts
    ]
    rows = upstream_rows.merge(named, calls, throttle_rows.merge(reports))
    assert [(row["requests"], row["open"], row["says"]) for row in rows] == [(20, 2, "active"), (10, 1, "active")]


@pytest.mark.quick
def test_an_upstream_whose_requests_hang_in_all_slots_is_not_active():
    origin = "https://api.example.com"
    hanging = {"refusal": "concurrency", "refusal_ago_seconds": 1, "oldest_place": SHIELDED, "oldest_seconds": 27}
    throttles = throttle_rows.merge([throttle_rows.idle_report(origin) | hanging])
    (row,) = upstream_rows.merge([{"origin": origin, "cache": "c", "is_called": True}], {}, throttles)
    assert row["says"] == "no free slot"
    assert throttle_text.trouble(throttles[0]).fix.startswith("Check whether the upstream answers")


def test_a_stream_counts_as_open_until_its_reader_closes_it(peers, stack):
    done = threading.Event()

    def stream(visit):
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\ndata: 1\n\n")
        done.wait(DEADLINE_S)

    server = stack.enter_context(Upstream(stream))
    stack.callback(server.shutdown)
    stack.callback(done.set)
    stack.enter_context(peerage.http.upstream(server.url, peers.cache("feeds"), throttle={"concurrency": 4}))
    client = stack.enter_context(httpx.Client(trust_env=False, timeout=DEADLINE_S))

    def column():
        return [upstream_rows.COLUMNS["Open"](row) for row in Fleet(peers._node).snapshot()["upstreams"]]

    with client.stream("GET", server.url) as response:
        lines = response.iter_lines()
        assert next(lines) == "data: 1"
        assert column() == ["1"]
    until(lambda: column() == ["0"])


@pytest.fixture(params=["limits", "a throttle"])
def site(request, peer_env, stack, monkeypatch):
    """Return a worker and its upstream's origin. The upstream has had three hits, has a request open, and is paused."""
    monkeypatch.setattr(kinds, "HANG_S", 3600)
    done = threading.Event()
    server = stack.enter_context(Upstream(lambda visit: ("slow" not in visit.path or done.wait()) and (200, FRESH, "")))
    stack.callback(server.shutdown)
    peers = stack.enter_context(peerage.Peers.from_env(peer_env(PEER_ROLE="worker"))).start()
    limits = {"quota": "100/300d"}
    throttle = peers.throttle(server.url if request.param == "limits" else "api", **limits)
    cache = peers.cache("feeds")
    stack.enter_context(
        peerage.http.upstream(server.url, cache, throttle=limits if request.param == "limits" else throttle)
    )
    stack.enter_context(peerage.http.upstream(MISSPELT, cache))
    client = stack.enter_context(httpx.Client(trust_env=False, timeout=DEADLINE_S))
    for _ in range(4):
        client.get(f"{server.url}/hidden?key=hidden")
    stack.enter_context(ThreadPoolExecutor()).submit(client.get, f"{server.url}/slow")
    stack.callback(done.set)
    until(lambda: server.count() == 2)
    throttle.pause("1d")
    until(lambda: [row["requests"] for row in Fleet(peers._node).snapshot()["upstreams"]] == [4, 0])
    until(lambda: Fleet(peers._node).snapshot()["upstreams"][0]["paused_seconds"])
    return peers, server.url


def test_all_monitors_show_each_named_upstream(site, open_page, ports, peer_env, tmp_path):
    peers, origin = site
    cells = [origin, "paused for 1 day", "75.0 %", "1", "98 of 100"]
    with dashboard_of(peers, ports.base + ports.count - 1) as url, open_page() as page:
        page.goto(url)
        rows = page.locator("#upstreams tr.row")
        rows.last.wait_for()
        for width, shown in (1280, 5), (360, 4):
            page.set_viewport_size({"width": width, "height": 900})
            assert rows.first.locator("td:visible").all_inner_texts() == cells[:shown]
            assert rows.last.locator("td").all_inner_texts()[:2] == [MISSPELT, "never called"]
            page.screenshot(path=tmp_path / f"upstreams-{width}.png", full_page=True)
        assert "hidden" not in page.locator("main").text_content()
        assert page.errors == []

    findings = json.loads(run_python("-m", "peerage", "doctor", "--json", env=peer_env()).stdout)["findings"]
    assert [MISSPELT in found["said"] for found in findings if found["kind"] == "never-called"] == [True]

    top = pytest.importorskip("peerage._cli.top").Top(Fleet(peers._node))

    async def main():
        async with top.run_test(size=(120, 40)):
            table = top.query_one("#upstreams")
            await auntil(lambda: table.row_count == 2 and len(table.columns) == 5)
            assert [cell.plain for cell in table.get_row(origin)] == cells

    asyncio.run(main())


TORNADO = f"""
import sys, peerage.http
peerage.http.upstream("{MISSPELT}")
import tornado.ioloop, tornado.web
tornado.web.Application().listen(int(sys.argv[1]), "127.0.0.1")
tornado.ioloop.IOLoop.current().start()
"""


def test_a_declared_worker_whose_client_is_not_covered_shows_its_uncalled_upstream(spawn, peer_env, ports):
    pytest.importorskip("tornado")
    spawn([sys.executable, "-c", TORNADO, str(ports.base + ports.count - 1)], env=peer_env(PEER_ROLE="worker"))
    until(lambda: f"not called the upstream {MISSPELT}" in run_python("-m", "peerage", "doctor", env=peer_env()).stdout)
