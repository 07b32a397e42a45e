"""The metrics, the dashboard and `peerage top` show each throttle of all workers, with its name as text."""

import asyncio
import contextlib
import re
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError
from urllib.parse import urlsplit

import pytest
from rig import PATIENT_S, auntil, until

import peerage
from peerage import metrics, testing
from peerage._base.log_lines import printable
from peerage._monitoring.diagnosis import inquiry
from peerage._monitoring.fleet import Fleet
from peerage.dashboard.answers import Answers

NAME = '<b>"[red]bank'
TURNED = "<img src=x>\u202eknab"  # U+202E would show the rest of a line from right to left


@pytest.fixture(scope="module")
def viewer():
    """Yield one of two nodes.

    Together they have two callers inside a throttle, a waiter, a refusal, a pause and an open circuit breaker.
    """
    with testing.fleet(2, timeout=PATIENT_S) as (first, second), ThreadPoolExecutor() as threads:
        second.throttle("paused").pause("1h")
        with contextlib.suppress(KeyError), second.throttle("broken", failures=1):
            raise KeyError
        with first.throttle(NAME), second.throttle(NAME):
            with pytest.raises(peerage.ThrottledError):
                second.throttle(NAME, concurrency=2, wait=0).__enter__()
            threads.submit(second.throttle(NAME, concurrency=2, wait=None).__enter__)
            until(lambda: second.stats()["throttles_waiting"] and first.stats()["throttles_breakers_open"])
            yield first


def test_the_metrics_have_each_throttle(viewer):
    families = {family.metric: family.samples for family in metrics.families(viewer)}

    def values(metric, name):
        return sorted(value for labels, value in families[f"peerage_throttle_{metric}"] if labels["throttle"] == name)

    assert values("running", NAME) == values("breaker_open", "broken") == [1, 1]
    assert values("waiting", NAME) == values("refused", NAME) == [0, 1]
    assert min(values("paused_seconds", "paused")) > 3000
    assert r'throttle="<b>\"[red]bank"' in metrics.text(viewer)


def test_the_saved_pauses_have_no_row(viewer):
    until(lambda: inquiry.ask_fleet(viewer._node))
    assert Fleet(viewer._node).snapshot()["usage"] == []


def visit(page, peers):
    """Open the dashboard of these peers, and wait for its throttles."""
    answers = Answers(peers)

    def answer(route):
        url = urlsplit(route.request.url)
        status, headers, body = answers.respond("GET", url.path, url.query)
        route.fulfill(status=status, headers=dict(headers), body=body)

    page.route("**/*", answer)
    page.goto("http://127.0.0.1:7000/")
    page.locator("#throttles tr.row").first.wait_for()


@contextlib.contextmanager
def outage(name):
    """Yield a node that sees many idle throttles, and another node's function behind an open breaker."""
    with testing.fleet(2, timeout=PATIENT_S) as (first, second):
        for number in range(15):
            with second.throttle(f"crawl:host-{number}"):
                pass

        @second.cache(ttl="1m", stale="1h").cached(name="shop.feed")
        def feed(number):
            with second.throttle(name, failures=10, rest="1h"):
                raise HTTPError("http://upstream.example/?token=secret", 500, "", None, None)

        for number in range(60):
            with contextlib.suppress(HTTPError, peerage.ThrottledError):
                feed(number)
        fleet = Fleet(first._node)
        until(lambda: any(row["failed"] == 60 for row in fleet.snapshot()["functions"]))
        yield first


@pytest.mark.parametrize("name", ["origin", TURNED, "long" * 63], ids=["plain", "markup", "long"])
def test_an_outage_is_visible_without_scrolling(open_page, tmp_path, name):
    with outage(name) as peers:
        for device, (width, height) in {"desktop": (1280, 720), "phone": (360, 640)}.items():
            with open_page(viewport={"width": width, "height": height}) as page:
                visit(page, peers)
                page.screenshot(path=tmp_path / f"{device}.png", full_page=True)
                line = page.locator("#state")
                box = line.bounding_box()
                assert box["y"] + box["height"] <= height
                assert page.evaluate("document.documentElement.scrollWidth") <= width
                assert line.inner_text().startswith(f'The circuit breaker of the throttle "{printable(name)[:40]}')
                assert '" is open, after failures with urllib.error.HTTPError' in line.inner_text()
                assert page.locator("#throttles tr.row bdi").first.inner_text() == printable(name)
                assert page.locator("#throttles tr.note").inner_text().strip() == "Cause: urllib.error.HTTPError"
                page.locator("#throttles tr.row").first.click()
                assert "failures=10" in page.locator("#throttles .facts").inner_text()
                assert not re.search("\u202e|token=secret", page.content())
                assert page.locator("main img").count() == 0
                assert page.errors == []


def test_top_puts_a_throttle_first_once_it_is_blocked(peers):
    top = pytest.importorskip("peerage._cli.top").Top(Fleet(peers.start()._node))
    for name in ("a", "b", TURNED):
        with peers.throttle(name):
            pass

    async def main():
        async with top.run_test(size=(140, 40)):
            table = top.query_one("#throttles")
            await auntil(lambda: table.row_count == 3)
            with contextlib.suppress(KeyError), peers.throttle("b", failures=1):
                raise KeyError
            await auntil(lambda: table.get_row_at(0)[0].plain == "b")
            assert [cell.plain for cell in table.get_row_at(0)] == ["b", "breaker open", "0", "0", "2", "0", "KeyError"]
            assert '"b" is open, after failures with KeyError' in str(top.query_one("#state").render())
            assert "\u202e" not in table.get_row(TURNED)[0].plain

    asyncio.run(main())


def test_the_monitors_show_what_is_left_of_a_quota(open_page):
    with testing.fleet(2, timeout=PATIENT_S) as nodes:
        for node, cost in zip(nodes, (10_000, 30_000), strict=True):
            with node.throttle("model", quota="90000/300d").turn(cost=cost), node.throttle("plain"):
                pass
        for node in nodes:
            until(lambda: [row["quota_left"] for row in Fleet(node._node).snapshot()["throttles"]] == [50_000, None])
        families = {family.metric: family.samples for family in metrics.families(nodes[0])}
        assert {(labels["throttle"], value) for labels, value in families["peerage_throttle_quota"]} == {
            ("model", 90_000)
        }
        assert min(value for _, value in families["peerage_throttle_quota_left"]) == 50_000
        with open_page() as page:
            visit(page, nodes[0])
            assert page.locator("#throttles tr.note").inner_text().strip() == "Quota left: 50,000 of 90,000"
        top = pytest.importorskip("peerage._cli.top").Top(Fleet(nodes[0]._node))

        async def main():
            async with top.run_test(size=(80, 24)):
                table = top.query_one("#throttles")
                await auntil(lambda: table.row_count == 2)
                assert table.get_cell("model", "Quota left").plain == "50,000 of 90,000"

        asyncio.run(main())


def test_the_dashboard_has_each_throttle(viewer, open_page):
    with open_page() as page:
        visit(page, viewer)
        shown = " ".join(page.locator("body").inner_text().split())
        assert f"{NAME} active 2 1 2 1" in shown
        assert "broken breaker open" in shown
        assert re.search(r"paused paused for \d\d min", shown)
        assert 'The circuit breaker of the throttle "broken" is open' in shown
        assert page.errors == []


def test_top_has_each_throttle(viewer):
    top = pytest.importorskip("peerage._cli.top").Top(Fleet(viewer._node))

    async def main():
        async with top.run_test(size=(80, 24)) as pilot:
            table = top.query_one("#throttles")
            await auntil(lambda: table.row_count == 3 and len(table.columns) == 6)
            await pilot.pause()
            top.action_hold()
            advice = top.query_one("#selected")
            advice.update("a long line about a failure\n" * 9)
            await pilot.pause()
            assert top.query_one("#functions").region.y + 6 <= advice.region.y
            assert [cell.plain for cell in table.get_row(NAME)] == [NAME, "active", "2", "1", "2", "1"]

    asyncio.run(main())
