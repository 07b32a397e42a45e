"""The dashboard names one model's trouble amid healthy traffic.

The page runs in Chromium, and four workers call through OpenAI's SDK.
"""

import re

import pytest
from chat_visits import WELL, await_text, opened_page, row_of, started_site, take_pictures
from rig import run_python, until

pytestmark = pytest.mark.alone

GET_GAP_S = 1 / 3
CHAT_GAP_S = 3
# Returns, for each note, how much taller it is than its text needs.
SPARE = """() => [...document.querySelectorAll("#upstreams .note p")].map((note) => {
    const range = document.createRange();
    range.selectNodeContents(note);
    return note.offsetHeight - range.getBoundingClientRect().height;
})"""


@pytest.fixture
def start(gunicorn, tmp_path, stack, open_page):
    """Return a function that starts the site, and returns it with its first origin and the page."""

    def started(**options):
        site = started_site(gunicorn, tmp_path, stack, **options)
        page = opened_page(site, open_page, stack)
        stack.callback(lambda: page.errors == [] or pytest.fail(str(page.errors)))
        return site, site.origins[0], page

    return started


def await_state(page, level, words):
    await_text(page.locator(f"#state[data-level={level}]"), words)


@pytest.mark.parametrize(("state", "cause"), [("fails", "HTTP 500"), ("rejects", "HTTP 401")])
def test_chats_that_go_wrong_beside_healthy_reads_are_named_by_all_monitors(start, peer_env, tmp_path, state, cause):
    site, origin, page = start()
    for _ in range(24):
        site.call()
    with site.paced(get=GET_GAP_S, chat=CHAT_GAP_S):
        origin.state = state
        until(lambda: origin.server.count("POST") >= 24 + 3)
        await_state(page, "bad", rf"^{origin.url} fails .*\(model small\), last with {cause}")
        await_text(row_of(page, origin.url), f"^model small: fails with {cause}$")
        take_pictures(page, tmp_path / state)
        assert "count as writes" not in page.locator("main").inner_text()
        for command in ["doctor"], ["top", "--json"], ["explain", origin.url]:
            said = run_python("-m", "peerage", *command, env=peer_env()).stdout
            assert re.search(f"model small.*{cause}", said), said


@pytest.mark.timeout(240)
def test_a_second_hang_is_red_within_ten_seconds(start, tmp_path):
    site, origin, page = start()
    with site.paced(get=GET_GAP_S, chat=CHAT_GAP_S):
        origin.state = "hangs"
        page.wait_for_timeout(45_000)
        origin.state = "well"
        page.wait_for_timeout(60_000)
        await_state(page, "well", WELL)
        origin.state = "hangs"
        await_state(page, "bad", rf"^{origin.url} has sent no answer for \d+ s \(model small\)")
        take_pictures(page, tmp_path / "second-hang")


def test_streams_that_stall_after_their_first_event_hang(start, tmp_path):
    site, origin, page = start(throttle={})
    site.call(kind="stream")
    with site.paced(get=GET_GAP_S, stream=1):
        origin.state = "stalls"
        await_state(page, "bad", r"has sent no answer for \d+ s \(streams of model small\)")
        await_text(page.locator("#functions tr.row", has_text=origin.url), r"^[\d.]+ s$")
        take_pictures(page, tmp_path / "stall")


def test_an_open_breaker_that_nobody_calls_says_so_also_after_a_reload(start, tmp_path):
    site, origin, page = start(throttle={"failures": 3})
    origin.state = "fails"
    for _ in range(5):
        site.call(model="big")
    await_state(page, "bad", "circuit breaker .*model big.* HTTP 500")
    origin.state = "well"
    page.wait_for_timeout(8000)
    for moment in "before", "after":
        await_state(page, "care", r"after failures with HTTP 500, \d+ s ago. It waits for a request")
        await_text(row_of(page, origin.url), r"^model big: breaker open \(HTTP 500, \d+ s ago\), waits for a request")
        take_pictures(page, tmp_path / f"breaker-{moment}-reload")
        if moment == "before":
            site.reload()
            page.wait_for_timeout(3000)
    site.call(model="big")
    await_state(page, "well", WELL)


def test_the_pauses_of_one_key_have_their_header_and_outlast_a_reload(start, tmp_path):
    site, origin, page = start()
    origin.limited = {"big-1", "small", "third"}
    origin.limit = {"x-ratelimit-remaining-tokens": "0", "x-ratelimit-reset-tokens": "60m0s"}
    site.call(model="big-1")
    site.call(model="small")
    for moment in "before", "after":
        await_text(row_of(page, "model small"), "^a key is paused")
        await_text(row_of(page, origin.url), "^a key is paused for 60 min$")
        await_state(page, "care", "by x-ratelimit-reset-tokens")
        take_pictures(page, tmp_path / f"pause-{moment}-reload")
        assert "Retry-After" not in page.locator("main").inner_text()
        # That text belongs to the other origin.
        assert page.locator("#upstreams").inner_text().count("host and port") == 1
        if moment == "before":
            site.reload()
            page.wait_for_timeout(3000)
    site.call(model="third", key="other")
    site.call(model="small", key="other")
    await_text(row_of(page, origin.url), "^2 keys are paused")


def test_the_end_of_a_pause_is_green(start):
    site, origin, page = start(throttle={"wait": 0})
    origin.limit = {"Retry-After": "6"}
    with site.paced(get=GET_GAP_S, chat=0.2):
        page.wait_for_timeout(3000)
        origin.limited = {"small"}
        await_text(page.locator("#state"), "is paused")
        origin.limited = set()
        lines = []
        for _ in range(120):
            lines.append(page.locator("#state").inner_text())
            page.wait_for_timeout(100)
    assert (lines[-1], {line for line in lines if line != WELL and "is paused" not in line}) == (WELL, set())


def test_healthy_chats_beside_cached_embeddings_get_no_advice(start):
    site, origin, page = start()
    for kind in ["chat"] * 100 + ["embedding"] * 8:
        site.call(kind=kind)
    await_text(page.locator("#upstreams"), "108 requests")
    assert not re.search(r"\bttl|count as writes", page.locator("main").inner_text() + site.server.log.read_text())


def test_a_mistyped_pattern_is_named_although_no_worker_has_seen_enough(start):
    site, origin, page = start(ttl={"POST /v1/embedings": "1h"})
    for _ in range(24):
        site.call(kind="embedding")
    await_text(page.locator("#usage"), "The pattern .POST /v1/embedings. of ttl has fitted none of the POSTs")


def test_the_table_of_upstreams_can_be_read_also_on_a_phone(start, tmp_path):
    site, origin, page = start(throttle={"quota": "500/d", "model big*": {"quota": "90000/d"}})
    assert "500 of 500" in row_of(page, origin.url).inner_text()
    assert "90,000 of 90,000" in row_of(page, "model big*").inner_text()
    assert "since the workers started at" in page.locator("#upstreams h2").inner_text()
    page.set_viewport_size({"width": 360, "height": 900})
    site.call(model="big-1")
    origin.server.answer = lambda _: None
    with site.paced(chat=0.5):
        await_text(row_of(page, origin.url), "fails with .*RemoteProtocolError")
        state = row_of(page, origin.url).locator("td").nth(1)
        assert state.bounding_box()["height"] < 50  # two lines
        page.screenshot(path=tmp_path / "phone.png", full_page=True)
        origin.server.answer = origin._answer
        await_text(row_of(page, origin.url), "^active$")
    page.wait_for_timeout(6000)  # the page keeps its layout for some seconds after a scroll
    assert max(page.evaluate(SPARE)) < 10
    assert row_of(page, "model big").count() == 1
