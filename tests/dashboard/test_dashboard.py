"""The dashboard: who may see it, what it answers, and how the page behaves in a browser while workers die."""

import asyncio
import gc
import json
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

import peerage
from peerage._monitoring import ends, fleet as fleets
from peerage import testing
from peerage.dashboard import Dashboard
from peerage._monitoring.explain import find
from peerage._monitoring.figures import NOW_STEPS
from rig import until
from rig.workers import gil_held, stop

ROOT = Path(__file__).resolve().parents[2]


def ask(app, path="/", method="GET", query="", **scope):
    """(status, headers, body) of one request."""
    sent = []

    async def send(message):
        sent.append(message)

    scope = {"type": "http", "method": method, "path": path, "query_string": query.encode(), "headers": [], **scope}
    asyncio.run(app(scope, None, send))
    start, body = sent
    return start["status"], {k.decode(): v.decode() for k, v in start["headers"]}, body["body"]


# -- who may see it --------------------------------------------------------------------------------------


def test_a_dashboard_needs_allow():
    with pytest.raises(TypeError):
        Dashboard()
    with pytest.raises(TypeError, match="allow: a function"):
        Dashboard(allow=True)


def test_allow_is_asked_at_each_request_and_for_each_file(peers):
    asked = []

    def allow(scope):
        asked.append(scope["path"])
        return scope["path"] == "/"

    app = Dashboard(allow=allow, peers=peers)
    assert ask(app)[0] == 200
    for path in ("/figures", "/history", "/key", "/page.js", "/nothing"):
        status, _, body = ask(app, path)
        assert (status, b"You may not see this page" in body) == (403, True)
    assert asked == ["/", "/figures", "/history", "/key", "/page.js", "/nothing"]


def test_allow_may_be_async(peers):
    async def allow(scope):
        return "user" in scope

    app = Dashboard(allow=allow, peers=peers)
    assert ask(app)[0] == 403
    assert ask(app, user="ann")[0] == 200


def test_a_function_that_was_not_called_lets_nobody_in(peers):
    """`lambda scope: scope["user"].is_admin` without the parentheses would be true for everybody."""
    app = Dashboard(allow=lambda scope: peers.members, peers=peers)
    with pytest.raises(TypeError, match="was not called"):
        ask(app)


def test_the_page_only_reads(peers):
    app = Dashboard(allow=lambda scope: True, peers=peers)
    for method in ("POST", "PUT", "DELETE", "PATCH"):
        assert ask(app, "/figures", method)[0] == 405


def test_a_malformed_question_gets_one_line(peers):
    app = Dashboard(allow=lambda scope: True, peers=peers)
    for since in ("yesterday", "9" * 5000):
        assert ask(app, "/history", query=f"since={since}")[::2] == (
            400, b"since is not a number; pass the number of the last step that you have\n")
    assert ask(app, "/history", query="cache=%00%ed%a0%80" + "x" * 5000)[0] == 200


def test_without_the_peer_layer_the_page_says_that_it_shows_one_process(peers):
    assert json.loads(ask(Dashboard(allow=lambda scope: True, peers=peers), "/figures")[2])["verdict"] == [
        "care", "ENABLE_PEERS is off, so this page shows one process only"]


def test_the_page_loads_nothing_from_elsewhere(peers):
    status, headers, body = ask(Dashboard(allow=lambda scope: True, peers=peers))
    assert status == 200 and headers["cache-control"] == "no-store"
    policy = headers["content-security-policy"]
    assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
    assert b"://" not in body


def test_a_mounted_dashboard_sends_its_own_address_to_its_page(peers):
    app = Dashboard(allow=lambda scope: True, peers=peers)
    status, headers, _ = ask(app, "/ops/fleet", root_path="/ops/fleet")
    assert (status, headers["location"]) == (307, "fleet/")
    assert ask(app, "/javascript:alert(1)", root_path="/javascript:alert(1)")[1]["location"] == "javascript%3Aalert%281%29/"
    assert ask(app, "/ops/fleet/page.css", root_path="/ops/fleet")[0] == 200


def test_keys_are_shown_on_request_and_never_those_of_sessions(peers):
    peers.cache("pages").set("home", "hello")
    peers.cache("visitors", copies=False).set("ann", "secret")
    app = Dashboard(allow=lambda scope: True, peers=peers)

    def find(key):
        return json.loads(ask(app, "/key", query=f"key={key}")[2])

    assert find("pages%3Dhome")["key"] == "pages=home"
    assert "sessions" in find("visitors%3Dann")["error"]
    assert find("nobody." + "x" * 2000)["error"].startswith("this key is too long to ask for")
    assert "no function or cache" in find("%00%ff<b>")["error"] and "no function or cache" in find("")["error"]
    assert find("pagse%3Dhome")["error"] == "no function or cache 'pagse'; there is pages=KEY"
    assert b"home" not in ask(app, "/figures")[2] and b"ann" not in ask(app, "/figures")[2]


def test_flask_and_django_have_the_same_page(peers):
    """Each asks `allow` with its own request."""
    flask = pytest.importorskip("flask")
    from peerage.dashboard.flask import dashboard

    app = flask.Flask(__name__)
    app.register_blueprint(dashboard(allow=lambda request: "ops" in request.cookies, peers=peers), url_prefix="/fleet")
    client = app.test_client()
    assert client.get("/fleet/figures").status_code == 403
    client.set_cookie("ops", "1")
    assert client.get("/fleet").headers["Location"].endswith("/fleet/")
    answer = client.get("/fleet/")
    assert answer.status_code == 200 and answer.data == ask(Dashboard(allow=lambda scope: True, peers=peers))[2]
    assert len(client.get("/fleet/figures").json["members"]) == 1
    assert client.post("/fleet/figures").status_code == 405

    done = subprocess.run([sys.executable, "-c", IN_DJANGO], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr


IN_DJANGO = """
import django
from django.conf import settings
from django.test import Client
from django.urls import include, path

settings.configure(ROOT_URLCONF="__main__", ALLOWED_HOSTS=["*"], DATABASES={}, SECRET_KEY="x")
django.setup()
from peerage.dashboard.django import dashboard

urlpatterns = [path("fleet/", include(dashboard(allow=lambda request: "ops" in request.COOKIES)))]
client = Client()
assert client.get("/fleet/").status_code == 403
client.cookies["ops"] = "1"
page = client.get("/fleet/")
assert page.status_code == 200 and "default-src 'none'" in page["Content-Security-Policy"]
assert len(client.get("/fleet/figures").json()["members"]) == 1
assert client.post("/fleet/figures").status_code == 405
"""


# -- what it says -----------------------------------------------------------------------------------------


def test_a_process_without_the_layer_shows_itself(peers):
    cache = peers.cache("pages", ttl=60)
    for i in range(30):
        cache.get_or_load(f"key {i % 10}", str)
    app = Dashboard(allow=lambda scope: True, peers=peers)

    def seen():
        found = json.loads(ask(app, "/figures")[2])
        hits = round(found["total"]["hits"] * NOW_STEPS * fleets.STEP_S)
        return hits >= 20 and found     # a step may end between two of the calls

    found = until(seen)
    [member] = found["members"]
    assert (member["pid"], member["state"], member["entries"]) == (os.getpid(), "ready", 10)
    [pages] = found["caches"]
    assert pages["name"] == "pages" and pages["hits"] == pytest.approx(2 * pages["runs"], rel=0.01)


def test_a_cache_that_is_made_for_each_call_is_counted(peers):
    for i in range(20):
        peers.cache("brief").get(f"key {i}")
        gc.collect()
    found = fleets.Fleet(peers._node)
    until(lambda: found.snapshot()["caches"])
    # They may belong to two steps. One that is used in its last moment may be missing.
    until(lambda: 15 <= sum(step["requests"] for _, step in found.history(cache="brief")["steps"]) <= 20)


def test_names_can_not_change_a_terminal(peers):
    """`peerage top` prints them. Such a name can be typed as it is shown."""
    peers.cache("\x1b[2J").set("key", 1)
    [shown] = peers._node.figures.caches()
    assert shown == "%1B[2J" and find(peers._node, [f"{shown}=key"]).key == peers.cache("\x1b[2J").key("key")


def test_a_function_that_still_runs_is_among_the_slow_ones(peers):
    ended = threading.Event()

    @peers.cache("pages").cached
    def hangs():
        ended.wait(20)

    thread = threading.Thread(target=hangs)
    thread.start()
    try:
        found = fleets.Fleet(peers._node)
        row = until(lambda: next((one for one in found.snapshot()["functions"] if one["oldest"] > 0.2), None))
        assert row["name"].endswith("hangs") and (row["running"], row["runs"]) == (1, 0)
    finally:
        ended.set()
        thread.join()


def test_a_worker_whose_python_is_busy_is_told_from_one_that_stands_still(peer_env, fleet):
    busy, frozen, _ = fleet(3)
    with peerage.Peers.from_env(peer_env(PEER_TIMEOUT=1), observer=True) as observer, gil_held(busy):
        until(lambda: len(observer.members()) == 4)
        stop(frozen)

        def see():
            found = fleets.Fleet(observer._node).snapshot()
            states = {member["address"]: member["state"] for member in found["members"]}
            return (states[busy.address], states[frozen.address]) == ("busy", "silent") and found

        try:
            assert until(see)["verdict"] == ("bad", "1 of 3 workers does not answer")
        finally:
            os.kill(frozen.pid, signal.SIGCONT)


def test_history_is_there_when_somebody_first_looks(peer_env, fleet):
    """Whichever worker is asked, and without anybody having looked before."""
    one, two = fleet(2)
    one("many", "plain", [f"key {i}" for i in range(20)])
    time.sleep(2 * fleets.STEP_S + 1)
    with peerage.Peers.from_env(peer_env(), observer=True) as observer:
        until(lambda: len(observer.members()) == 3)
        found = fleets.Fleet(observer._node)
        everything = found.history()
        steps = [step for _, step in everything["steps"] if step]
        assert sum(step["runs"] for step in steps) == 20
        of_one = [step for _, step in found.history(member=one.address)["steps"] if step]
        assert sum(step["requests"] for step in of_one) == 20
        later = found.history(since=everything["steps"][-3][0])["steps"]
        assert later[0][0] == everything["steps"][-2][0] and len(later) >= 2


def test_a_question_may_have_1024_bytes(peer_env, fleet):
    (one,) = fleet(1)
    with peerage.Peers.from_env(peer_env(), observer=True) as observer:
        until(lambda: len(observer.members()) == 2)
        question = "history " + json.dumps(["", "", 0]).rjust(1024 - len("history "))
        assert fleets.Fleet(observer._node)._ask(question)[one.address] is not None


def test_a_worker_still_answers_after_a_question_that_it_can_not_read():
    with testing.fleet(2, timeout=10) as (one, two):
        ask = one._node.native.inquire
        assert dict(ask("history [", b"", True))[two.address] is None
        assert dict(ask("figures", b"", True))[two.address]


# -- in a browser, with six workers under load ---------------------------------------------------------------


@pytest.fixture
def shops(spawn, peer_env, ports):
    """Six workers with visitors. The last ports of the range are for the web."""
    web = ports.base + ports.count - 6
    return [spawn([sys.executable, ROOT / "scripts/lib/shop.py", web + i, "--visits", 8], env=peer_env())
            for i in range(6)]


@pytest.fixture
def page(open_page, shops, peer_env, ports):
    """A page of an observer in this process, so that killed workers do not take it with them."""
    import uvicorn

    with peerage.Peers.from_env(peer_env(PEER_TIMEOUT=0.5), observer=True) as observer:
        until(lambda: sum(m.owns and not m.joining for m in observer.members()) == 6, what="the workers did not meet")
        port = ports.base + ports.count - 7
        app = Dashboard(allow=lambda scope: True, peers=observer)
        server = uvicorn.Server(uvicorn.Config(app, port=port, log_level="error", lifespan="off"))
        thread = threading.Thread(target=server.run)
        thread.start()
        until(lambda: server.started)
        with open_page(viewport={"width": 1280, "height": 1000}) as made:
            made.goto(f"http://127.0.0.1:{port}/")
            yield made
        server.should_exit = True
        thread.join()


SHIFTS = """
window.shifts = [];
new PerformanceObserver((list) => window.shifts.push(...list.getEntries().map((one) => one.sources.map((source) =>
    `${source.node?.textContent}: ${JSON.stringify(source.previousRect)} ${JSON.stringify(source.currentRect)}`))))
    .observe({type: "layout-shift"});
"""


def row(page, process):
    return page.locator("#workers tbody tr.row", has=page.locator(f'td:nth-child(2):text-is("{process.pid}")'))


def wait_for_word(page, process, word):
    row(page, process).locator(".word", has_text=word).wait_for(timeout=60000)


@pytest.mark.alone
def test_the_page_follows_the_fleet_and_holds_still(page, shops, monkeypatch):
    state = page.locator("#state")
    state.get_by_text("All 6 workers are well").wait_for()
    for table, rows in ("#functions", 4), ("#caches", 3):       # all that the shop has
        page.locator(f"{table} tbody tr.row").nth(rows - 1).wait_for()
    page.wait_for_timeout(3000)         # until the first figures are there
    page.evaluate(SHIFTS)

    # Figures change, and nothing moves.
    cells = page.locator("#workers tbody td, #now strong")
    before = cells.all_inner_texts()
    until(lambda: sum(a != b for a, b in zip(before, cells.all_inner_texts())) > 6, what="the figures stand still")
    page.wait_for_timeout(5000)
    assert page.evaluate("window.shifts") == []

    # A worker that is killed is shown as dead, in its place, and leaves the list later.
    monkeypatch.setattr(ends, "GONE_S", 4)
    killed, frozen, *_ = shops
    os.killpg(killed.pid, signal.SIGKILL)
    wait_for_word(page, killed, "died")
    state.get_by_text("1 worker died").wait_for()
    for y in range(ends.GONE_S + 2):      # it stays as long as somebody reads something below
        page.mouse.move(300, 800 + y)
        page.wait_for_timeout(1000)
    assert row(page, killed).is_visible() and page.evaluate("window.shifts") == []
    row(page, killed).wait_for(state="detached", timeout=15000)

    # One that is frozen is marked, and well again when it goes on.
    stop(frozen)
    wait_for_word(page, frozen, "no answer")
    os.kill(frozen.pid, signal.SIGCONT)
    wait_for_word(page, frozen, "ready")
    assert page.errors == []


@pytest.mark.alone
def test_the_page_works_with_the_keyboard_and_shows_names_as_text(page, shops, peer_env):
    """Caches and functions of a worker that has joined since may have any name."""
    name = "<img src=x onerror=document.title='taken'>"

    def hostile(number):
        return number

    hostile.__qualname__ = name
    with peerage.Peers.from_env(peer_env()) as other:
        other.cache(name).cached(hostile)(1)
        page.locator("#caches td", has_text=name).wait_for(timeout=30000)
        page.locator("#functions td button", has_text=name).click()
        page.locator("#functions .facts", has_text=name).wait_for()
        assert page.title() == "Fleet" and page.locator("main img").count() == 0

    opener = page.locator("#functions tbody button").first
    opener.focus()
    page.keyboard.press("Enter")
    assert opener.get_attribute("aria-expanded") == "true"
    page.locator("#functions svg[aria-label^='Longest run: now']").first.wait_for()
    page.get_by_label("Where is a key?").fill("shop.price 7")
    page.keyboard.press("Enter")
    page.locator("#found", has_text="prices:shop.price:i7").wait_for()
    assert page.errors == []
