"""Tests the monitors of a site whose workers call two origins through OpenAI's SDK over TLS.

The dashboard runs in Chromium.
"""

import json
import random
import re
import time

import pytest
from chat_visits import MOUNTS, SHOWN_S, await_text, opened_page, row_of, started_site, take_pictures
from rig import run_python, until
from rig.seeds import one_seed

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def site(request, gunicorn, tmp_path, stack):
    return started_site(gunicorn, tmp_path, stack, getattr(request, "param", "django"))


@pytest.fixture
def page(site, open_page, stack):
    return opened_page(site, open_page, stack)


@pytest.mark.alone
@pytest.mark.parametrize("site", MOUNTS, indirect=True)
def test_all_monitors_see_an_outage_of_posts(site, page, peer_env, tmp_path):
    origin = site.origins[0]
    origin.state = "fails"
    with site.visited():
        await_text(page.locator("#state"), f"^{origin.url} fails in .* last with HTTP 500")
        await_text(row_of(page, origin.url), "^model small: fails with HTTP 500$")
        take_pictures(page, tmp_path / "outage")
        for command in ["doctor"], ["top", "--json"], ["explain", origin.url]:
            assert "HTTP 500" in run_python("-m", "peerage", *command, env=peer_env()).stdout
    text = site.server.get("/metrics").text
    failed = re.findall(
        rf'^peerage_function_requests_total.*"{origin.url}",outcome="failed"}} (\d+)', text, re.MULTILINE
    )
    assert sum(map(int, failed)) == site.outcomes[0]["failed"]
    assert not re.search(
        "hidden|/v1|completions", text + json.dumps(site.figures()) + page.locator("main").text_content()
    )
    assert page.errors == []

    page.context.clear_cookies()
    assert page.goto(f"{site.server.url}/fleet/").status == 403
    assert "Log in to the application" in page.locator("body").inner_text()
    page.goto(f"{site.server.url}/fleet/?token=1")
    assert "in place of a token in the query" in page.locator("body").inner_text()
    assert "Asking the workers" not in page.locator("body").inner_text()


@pytest.mark.alone
def test_the_row_counts_all_requests_and_has_its_models_and_keys_below_it(site, page, tmp_path):
    origin = site.origins[0]
    for number in range(80):
        site.call(kind="chat" if number % 4 else "embedding", model="big-1")
    await_text(page.locator("#upstreams"), re.escape("80 requests. No hit: method (60), miss (1)."))
    for table in "#upstreams", "#functions", "#usage":
        await_text(page.locator(f"{table} tr.row", has_text=origin.url), r"^23\.8 %$")
    assert re.search(r"active\s+0\s+[\d,]+ of 90,000", row_of(page, "model big-1").inner_text())
    assert not page.locator("#unloaded").is_visible()

    origin.limited = {"big-1"}
    site.call(model="big-1")
    await_text(row_of(page, origin.url), "^a key is paused for 60 min$")
    await_text(row_of(page, "model big-1"), "^a key is paused for 60 min$")
    assert origin.url in page.locator("#state").inner_text()
    take_pictures(page, tmp_path / "paused-model")

    origin.limited = {MARKUP}
    site.call(model=MARKUP.replace(" ", "+"))
    await_text(row_of(page, "model ~"), "^a key is paused")
    assert (page.locator("img").count(), page.errors) == (0, [])


@pytest.mark.alone
def test_the_top_line_and_the_counts_follow_drawn_events_of_two_origins(site, page, peer_env):
    draw = random.Random(one_seed())
    words = {"well": "^active$", "fails": "HTTP 500", "hangs": "no answer", "paused": "paused"}
    events = [(number, state) for number in range(2) for state in words]
    draw.shuffle(events)
    states = ["well", "well"]

    def is_shown():
        line = page.locator("#state").inner_text()
        for origin, state in zip(site.origins, states, strict=True):
            says = row_of(page, origin.url).locator("td").nth(1).inner_text()
            if not re.search(words[state], says) or (origin.url in line) == (state == "well"):
                return False
        return all(words[state] in line for state in states if state != "well")

    with site.visited(origins=(0, 1), kinds=("chat", "chat", "stream")):
        for done, (number, state) in enumerate(events, 1):
            url = site.origins[number].url
            if "paused" in (state, states[number]):
                change = ["pause", "1h", "--force"] if state == "paused" else ["resume"]
                run_python("-m", "peerage", "throttle", url, *change, env=peer_env())
            site.origins[number].state = states[number] = state
            deadline = time.monotonic() + SHOWN_S
            while not is_shown():
                assert time.monotonic() < deadline, (
                    events[:done],
                    page.locator("#state, #upstreams").all_inner_texts(),
                )
                page.wait_for_timeout(250)
    for number, origin in enumerate(site.origins):
        run_python("-m", "peerage", "throttle", origin.url, "resume", env=peer_env())
        for _ in range(3):
            site.call(number, "embedding")

    def counts():
        found = site.figures()
        rows = {row["origin"]: {"hit": row["hits"], **row["outcomes"]} for row in found["upstreams"]}
        sent = {row["name"]: row["runs"] for row in found["usage"]}
        return [(rows[origin.url], sent[origin.url]) for origin in site.origins]

    expected = [(got, len(origin.server.visits)) for got, origin in zip(site.outcomes, site.origins, strict=True)]
    until(lambda: counts() == expected, what=lambda: f"{counts()} are not {expected}")
