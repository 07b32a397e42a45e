"""The monitors of a site whose workers call two origins through OpenAI's SDK over TLS. The page runs in Chromium."""

import contextlib
import json
import random
import re
import ssl
import subprocess
import threading
import time
from collections import Counter

import pytest
from rig import DEADLINE_S, run_python, until
from rig.seeds import one_seed
from rig.shielded import Upstream

pytest.importorskip("openai")
pytest.importorskip("django")
pytest.importorskip("starlette")

WORKERS = 3
WELL = f"All {WORKERS} workers are well"
SHOWN_S = 10
MOUNTS = {"django": ("chat_site:wsgi", "gthread"), "asgi": ("chat_site:asgi", "uvicorn_worker.UvicornWorker")}
JSON = {"Content-Type": "application/json"}
EVENTS = b'data: {"choices": []}\n\n', b"data: [DONE]\n\n"
MARKUP = "<img src=x onerror=alert(1)>"


class Origin:
    """A mock of an API for models. Its `state` is "well", "fails" or "hangs", and it limits the models in `limited`."""

    def __init__(self, tls):
        self.state = "well"
        self.limited = set()
        self.server = Upstream(self._answer, tls)
        self.url = self.server.url

    def _answer(self, visit):
        while self.state == "hangs":
            time.sleep(0.05)
        asked = json.loads(visit.body)
        if asked["model"] in self.limited:
            return 429, JSON | {"Retry-After": "3600"}, "{}"
        if self.state == "fails":
            return 500, JSON, '{"error": "hidden"}'
        if not asked.get("stream"):
            return 200, JSON, '{"data": [{"embedding": [1.0]}], "choices": []}'
        visit.wfile.write(
            b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n" + EVENTS[0]
        )
        time.sleep(0.5)
        return EVENTS[1]

    def close(self):
        self.state = "well"
        self.server.shutdown()
        self.server.server_close()


class Site:
    """`outcomes` has what the visitors have got from each origin."""

    def __init__(self, server, origins):
        self.server = server
        self.origins = origins
        self.outcomes = [Counter() for _ in origins]
        self._lock = threading.Lock()

    def call(self, origin=0, kind="chat", model="small"):
        got = self.server.get(f"/call?origin={origin}&kind={kind}&model={model}", timeout=90).text
        with self._lock:
            self.outcomes[origin][got] += 1

    @contextlib.contextmanager
    def visited(self, origins=(0,), kinds=("chat",)):
        """Let four visitors for each origin call it all the time."""
        done = threading.Event()

        def visit(origin, draw):
            while not done.wait(0.4):
                self.call(origin, draw.choice(kinds))

        visitors = [threading.Thread(target=visit, args=(each, random.Random(n))) for each in origins for n in range(4)]
        for visitor in visitors:
            visitor.start()
        try:
            yield
        finally:
            done.set()
            for origin in self.origins:
                origin.state = "well"
            for visitor in visitors:
                visitor.join(DEADLINE_S)

    def figures(self):
        return json.loads(self.server.get("/fleet/figures?token=1").text)


@pytest.fixture
def site(request, gunicorn, tmp_path, stack):
    authority = tmp_path / "origin.pem"
    command = "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=origin -addext subjectAltName=IP:127.0.0.1 -keyout -"
    authority.write_bytes(subprocess.run(command.split(), check=True, capture_output=True).stdout)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority)
    origins = [stack.enter_context(contextlib.closing(Origin(tls))) for _ in range(2)]
    urls = " ".join(origin.url for origin in origins)
    mount = MOUNTS[getattr(request, "param", "django")]
    server = gunicorn(*mount, WORKERS, "--threads", 16, "--preload", ORIGINS=urls, AUTHORITY=authority)
    server.await_page("/metrics")
    made = Site(server, origins)
    until(lambda: made.figures()["verdict"][1] == WELL)
    return made


@pytest.fixture
def page(site, open_page):
    with open_page(viewport={"width": 1280, "height": 900}) as opened:
        opened.context.add_cookies([{"name": "operator", "value": "1", "url": site.server.url}])
        opened.goto(f"{site.server.url}/fleet/")
        await_text(opened.locator("#state"), WELL)
        yield opened


def await_text(locator, words):
    locator.get_by_text(re.compile(words)).first.wait_for(timeout=1000 * SHOWN_S)


def row_of(page, name):
    return page.locator("#upstreams tr.row", has_text=name)


def take_pictures(page, path):
    for width in 1280, 360:
        page.set_viewport_size({"width": width, "height": 900})
        page.screenshot(path=f"{path}-{width}.png", full_page=True)
        assert page.evaluate("document.documentElement.scrollWidth") <= width


@pytest.mark.alone
@pytest.mark.parametrize("site", MOUNTS, indirect=True)
def test_all_monitors_see_an_outage_of_posts(site, page, peer_env, tmp_path):
    origin = site.origins[0]
    origin.state = "fails"
    with site.visited():
        await_text(page.locator("#state"), f"^{origin.url} fails in .* last with HTTP 500")
        await_text(row_of(page, origin.url), "^fails with HTTP 500$")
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
    await_text(row_of(page, origin.url), "^2 keys are paused")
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
