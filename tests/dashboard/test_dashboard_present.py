"""The dashboard never lets an old figure look current, and its texts are legible. The fleet is simulated."""

import logging
import random
import re
from urllib.parse import parse_qs, urlsplit

import pytest
from rig.dashboards import dashboard_of
from rig.simulated_fleet import FUNCTIONS, SimulatedFleet

from peerage._monitoring import upstream_rows
from peerage.dashboard.answers import Answers

FEED, PRICE = FUNCTIONS
(UPSTREAM,) = upstream_rows.merge([{"origin": "https://api.example.com", "is_called": True}], {}, [])
# Returns the texts of the visible cells and names that overflow their space.
CUT_OFF = """() => [...document.querySelectorAll("td, td button, th")].filter(
    (cell) => cell.offsetParent && cell.scrollWidth > cell.clientWidth + 1).map((cell) => cell.textContent)"""


class Board:
    """Answers the page's requests. `proxy(route)` answers in place of the application while it is set."""

    def __init__(self, page, peers, fleet):
        self.page = page
        self.fleet = fleet
        self.proxy = None
        self._files = Answers(peers)
        self._version = 0
        self._confirmed = None
        self._figures = fleet.snapshot()
        page.route("**/*", self._answer)
        page.goto("http://127.0.0.1:7000/")
        self.state = page.locator("#state")
        self.show()

    def _answer(self, route):
        url = urlsplit(route.request.url)
        if url.path == "/history":
            route.fulfill(json=self._figures["history"])
        elif url.path != "/figures":
            status, headers, body = self._files.respond("GET", url.path, url.query)
            route.fulfill(status=status, headers=dict(headers), body=body)
        elif self.proxy:
            self.proxy(route)
        elif (seen := parse_qs(url.query).get("seen")) == [str(self._version)]:
            self._confirmed = int(seen[0])
            route.fulfill(status=204)
        else:
            route.fulfill(json=self._figures | {"version": str(self._version)})

    def show(self, **changes):
        """Return once the page has drawn the fleet's current figures."""
        self._figures = self.fleet.snapshot() | changes
        self._version += 1
        while self._confirmed != self._version:
            assert self.page.errors == []
            self.page.wait_for_timeout(20)

    def is_greyed_out(self):
        return self.page.locator("main").get_attribute("aria-busy") == "true"

    def text(self, selector):
        return " ".join(" ".join(self.page.locator(selector).all_inner_texts()).split())


@pytest.fixture(params=[1280, 360], ids=["desktop", "phone"])
def board(request, open_page, peers, monkeypatch):
    fleet = SimulatedFleet(peers, monkeypatch, random.Random(0))
    with open_page(viewport={"width": request.param, "height": 900}) as page:
        yield Board(page, peers, fleet)
        assert page.evaluate("document.documentElement.scrollWidth") <= request.param


def test_an_outage_a_recovery_and_a_death_show_with_their_times(board):
    fleet = board.fleet
    fleet.failing = {FEED: 1}
    fleet.wait(20)
    board.show()
    assert board.state.get_attribute("data-level") == "bad"
    assert board.page.locator("#functions td.bad").count() == 1
    fleet.failing = {}
    fleet.wait(10)
    board.show()
    assert board.text("#state") == "All 4 workers are well"
    assert board.page.locator("#functions td.bad").count() == 0
    assert re.fullmatch(r"Last failed with ConnectionError, \d+ s ago.", board.text("#functions [data-calm] + .note"))
    for _ in range(2):
        fleet.kill(fleet.workers[-1])
        fleet.wait(12)
        board.show()
    assert re.search(r"died 1\d s ago", board.text("#workers tr.gone"))
    assert board.page.locator("#workers tr.row").count() == 5
    assert board.text("#events").count("is down") == 2
    assert board.page.evaluate(CUT_OFF) == []


def test_figures_are_greyed_out_while_no_answer_comes(board):
    held = []
    board.proxy = held.append
    board.state.get_by_text(re.compile(r"No answer since \d\d:\d\d:\d\d")).wait_for(timeout=10_000)
    assert board.is_greyed_out()
    board.proxy = None  # the first request still hangs, and the figures are the same as before
    board.state.get_by_text("All 4 workers are well").wait_for()
    assert not board.is_greyed_out()


def test_the_line_says_what_a_proxy_has_answered_and_what_to_do(board):
    for answer, words in [
        ({"status": 502, "body": "<h1>Bad Gateway</h1>"}, r"HTTP 502\). Check that the application runs"),
        ({"status": 302, "headers": {"Location": "/login"}}, "redirected, probably to a login. Reload"),
        ({"status": 200, "body": "<h1>Log in</h1>"}, "Another page came .* Reload"),
        ({"status": 401}, r"HTTP 401\). Reload"),
        ({"status": 200, "json": {"error": "log in"}}, "Another page came .* Reload"),
        ({"status": 500}, r"HTTP 500\). Read its log"),
    ]:
        board.proxy = lambda route, answer=answer: route.fulfill(**answer)
        board.state.get_by_text(re.compile(rf"{words}.* The figures below are from \d\d:")).wait_for()
        assert board.is_greyed_out()


def test_long_names_are_shown_whole(board):
    long = "tenant.with_a_long_path." * 4
    names = [f"{long}a", f"{long}b", f"a{long}", f"b{long}"]
    found = board.fleet.snapshot()
    board.fleet.throttles = {name: {"paused_seconds": 86_399, "breaker_open": True} for name in names}
    board.show(
        members=[row | {"host": name} for row, name in zip(found["members"], names, strict=True)],
        **{table: [found[table][0] | {"name": name} for name in names] for table in ("functions", "usage", "caches")},
    )
    for table in "#functions", "#usage", "#caches", "#throttles":
        assert set(board.page.locator(f"{table} tr.row button").all_inner_texts()) == set(names)
    assert board.page.evaluate(CUT_OFF) == []


def test_each_origin_has_its_hit_rate_without_a_tap(board):
    found = board.fleet.snapshot()
    origin = {"name": "https://api.example.com", "kind": "origin", "requests": 200, "hits": 150}
    board.show(functions=[found["functions"][0] | origin], usage=[found["usage"][0] | origin])
    for table in "#functions", "#usage":
        assert board.page.locator(f"{table} tr.row td", has_text="75.0 %").is_visible()
    assert board.page.evaluate(CUT_OFF) == []


def test_throttles_and_events_go_on_changing_under_the_pointer(board):
    def show(throttles):
        board.fleet.throttles = throttles
        board.page.locator("#throttles h2").hover(position={"x": len(throttles), "y": 5})
        board.show()
        return board.text("#throttles tbody")

    board.fleet.throttles = {"bank": {"refused": 11}}
    board.show()
    assert "22" in show({"bank": {"refused": 22}})
    board.fleet.log("Redis is away", logging.WARNING)
    board.fleet.wait(4)
    pause = {"paused_seconds": 30, "pause_place": "shop.py:7", "pause_left_seconds": 30}
    shown = show({"bank": pause, "mail": pause})
    assert shown.count("paused for 30 s") == shown.count("Cause: pause() at shop.py:7") == 2
    assert "Redis is away" in board.text("#events")
    assert "pause" not in show({"bank": {}})
    assert board.page.locator("#throttles tr.gone").is_visible()


def test_the_small_texts_read_well(board):
    fleet = board.fleet
    fleet.throttles = {"bank": {"paused_seconds": 86_399}, "model": {"quota": 1000, "quota_left": -50, "decides": True}}
    fleet.log("Throttle 'bank' is paused for 86400.0 s", logging.WARNING)
    fleet.log("Pass `ttl=` to <b>it</b>", logging.WARNING)
    fleet.wait(4)
    board.show(uncached=[{"name": "f", "why": "f() needs `pickle=True`"}])
    for table in "#functions", "#usage", "#caches", "#workers":
        board.page.locator(f"{table} tr.row").first.click()
    shown = board.text("main")
    assert "paused for 1 day" in board.text("#throttles")
    assert "paused for 1 day" in board.text("#events")
    assert "Quota left: 0 of 1,000, with a debt of 50" in shown
    assert not re.search(r"`|\b0 ms|\b0 s\b", shown)
    assert board.text("#uncached code, #events code") == "pickle=True ttl="
    assert "<b>it</b>" in shown


def test_a_table_keeps_the_order_that_its_heading_states(board):
    def show(*means):
        functions = board.fleet.snapshot()["functions"]
        board.show(functions=[functions[0] | {"name": f"f{at}", "mean": mean} for at, mean in enumerate(means)])
        return board.text("#functions tr.row button")

    assert show(1, 2) == "f1 f0"
    assert show(2.1, 2) == "f1 f0"  # otherwise rows of about the same speed would keep changing places
    assert show(9, 2, 5) == "f0 f2 f1"
    assert "slowest first" in board.text("#functions h2")
    board.page.locator("#functions th button").first.click()
    assert show(1, 9, 5) == "f0 f1 f2"
    assert "slowest first" not in board.text("#functions h2")


@pytest.mark.parametrize("hits", [483, 1000])
def test_a_hit_rate_is_whole_at_any_width(board, hits):
    found = board.fleet.snapshot()
    counts = {"requests": 1000, "hits": hits, "waited": 0, "bytes": 2**29}
    tables = {table: [found[table][0] | counts] for table in ("functions", "usage", "caches")}
    board.show(**tables, upstreams=[UPSTREAM | counts])
    size = board.page.viewport_size
    for width in 320, 360, 414, 660, 920:
        board.page.set_viewport_size(size | {"width": width})
        assert [text for text in board.page.evaluate(CUT_OFF) if "%" in text] == [], width
    board.page.set_viewport_size(size)


def test_one_of_anything_is_singular(board):
    found = board.fleet.snapshot()
    counts = dict.fromkeys(["requests", "hits", "runs", "entries"], 1)
    board.show(usage=[found["usage"][0] | counts], upstreams=[UPSTREAM | counts])
    for table in "#upstreams", "#usage", "#caches":
        board.page.locator(f"{table} tr.row").first.click()
    assert "1 request in the last five minutes: 1 hit" in board.text("main")
    assert not re.search(r"\b1 (requests|hits|runs|entries)", board.text("main"))


def test_a_function_has_one_name_in_all_tables(open_page, peers, ports):
    @peers.cache("c", ttl="1h").cached(name="prices")
    def price(number):
        return number

    peers.start()
    price(1)
    with dashboard_of(peers, ports.base + ports.count - 1) as url, open_page() as page:
        page.goto(url)
        name = page.locator("#functions tr.row button").inner_text()
        assert page.locator("#usage tr.row button").all_inner_texts() == [name]
