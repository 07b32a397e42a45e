"""The metrics, the dashboard and `peerage top` show each throttle of all workers, with its name as text."""

import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest
from rig import PATIENT_S, auntil, until

import peerage
from peerage import metrics, testing
from peerage.dashboard.answers import Answers
from peerage.fleet import Fleet

NAME = '<b>"[red]bank'


@pytest.fixture(scope="module")
def viewer():
    """Return one of two nodes. Together they have two blocks, a waiter, a refusal, a pause and an open breaker."""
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


def test_the_dashboard_has_each_throttle(viewer, open_page):
    answers = Answers(viewer)

    def answer(route):
        url = urlsplit(route.request.url)
        status, headers, body = answers.respond("GET", url.path, url.query)
        route.fulfill(status=status, headers=dict(headers), body=body)

    with open_page() as page:
        page.route("**/*", answer)
        page.goto("http://127.0.0.1:7000/")
        page.locator("#throttles tr.row").first.wait_for()
        shown = " ".join(page.locator("body").inner_text().split())
        assert f"{NAME} active 2 1 2 1" in shown
        assert "broken breaker open" in shown
        assert "paused paused for 3," in shown
        assert 'The circuit breaker of the throttle "broken" is open' in shown
        assert page.errors == []


def test_top_has_each_throttle(viewer):
    top = pytest.importorskip("peerage.top").Top(Fleet(viewer))

    async def main():
        async with top.run_test(size=(80, 24)) as pilot:
            table = top.query_one("#throttles")
            await auntil(lambda: table.row_count == 3 and len(table.columns) >= 6)
            await pilot.pause()
            top.action_hold()
            advice = top.query_one("#selected")
            advice.update("a long line about a failure\n" * 9)
            await pilot.pause()
            assert top.query_one("#functions").region.y + 6 <= advice.region.y
            assert [cell.plain for cell in table.get_row(NAME)][:6] == [NAME, "active", "2", "1", "2", "1"]

    asyncio.run(main())
