"""Under a load with known counts, the monitors show the callers that have waited, and the failures of functions."""

import asyncio
import contextlib
import json
import re
import time

import pytest
from rig import until
from rig.dashboards import dashboard_of
from rig.deploys import Deploys
from rig.releases import LAST

import peerage
from peerage._monitoring.diagnosis import inquiry
from peerage._monitoring.fleet import Fleet

ODD = '<img src=x>[bold]"\\\x1b[2J\n'
ODD_SHOWN = "shop." + ODD.replace("\x1b", "%1B").replace("\n", "%0A")
SECRET = "token=hunter2"
SHOP = f"""
import contextlib, threading, time
from peerage import metrics
Odd = type({ODD!r}, (Exception,), {{}})
threads, loop = [], asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()

def upstream():
    ran(0)
    while (state := row()) not in ("well", "down", "absent"):
        time.sleep(0.01)
    if state != "well":
        raise Odd({SECRET!r}) if state == "down" else LookupError()
    return 1

def call(number):
    with contextlib.suppress(Odd, LookupError):
        if asyncio.iscoroutine(result := use(number)):
            asyncio.run_coroutine_threadsafe(result, loop).result()

def begin(count):
    threads[:] = [threading.Thread(target=call, args=(1,)) for _ in range(count)]
    [thread.start() for thread in threads]

def end(): [thread.join() for thread in threads]
def use(number): return f(number)
"""
FORMS = {
    "plain": "@cache.cached(OPTIONS)\ndef f(n): return upstream()",
    "async": "@cache.cached(OPTIONS)\nasync def f(n): return await asyncio.to_thread(upstream)",
    "at_owner": "@cache.cached(at_owner=True, OPTIONS)\ndef f(n): return upstream()",
    "async at_owner": "@cache.cached(at_owner=True, OPTIONS)\nasync def f(n): return await asyncio.to_thread(upstream)",
    "list": "@cache.cached_many(OPTIONS)\ndef f(ids): return dict.fromkeys(ids, upstream())\ndef use(n): return f([n])",
    "get_or_load": "def use(n): return cache.get_or_load(str(n), upstream, OPTIONS)",
}


@pytest.fixture
def site(peer_env, tmp_path):
    with contextlib.closing(Deploys(peer_env(), tmp_path)) as made:
        yield made


@pytest.fixture
def observer(peer_env):
    with peerage.Peers.from_env(peer_env(), observer=True) as peers:
        yield peers


def start(site, observer, form, options="ttl='1h'"):
    site.write("well")
    site.start(*[SHOP + FORMS[form].replace("OPTIONS", options)] * 2)
    until(lambda: len(observer.members()) == 3)


def stampede(site, outcome="well"):
    """Make ten calls that share one run, and then six more."""
    site.write("slow")
    site.everywhere("begin(5)")
    until(lambda: sum(site.everywhere("peers.stats()['loads_joined']")) >= 9)
    time.sleep(0.5)  # `cached_many` joins a run twice, so the count does not prove that all callers wait
    site.write(outcome)
    site.everywhere("end()")
    site.everywhere("[call(1) for _ in range(3)]")
    assert site.take_runs() == 1


def fail_behind_stale(site):
    site.everywhere("call(1)")
    time.sleep(2)
    site.write("down")
    site.everywhere("call(1)")


def row_of(observer):
    [row] = [row for row in inquiry.ask_fleet(observer._node, "c") if row["requests"]]
    return row


def parts(row):
    return row["requests"], row["hits"], row["waited"], row["runs"]


@pytest.mark.parametrize("form", FORMS)
def test_callers_that_wait_count_as_from_cache(site, observer, form):
    start(site, observer, form)
    stampede(site)
    assert parts(row_of(observer)) == (16, 15, 9, 1)
    assert "6 stored, 9 waited, 1 missed, 0 raised" in site.command("explain", "c").stdout


@pytest.mark.parametrize("form", ["plain", "at_owner"])
def test_an_expected_exception_counts_as_an_answer(site, observer, form):
    start(site, observer, form, "expected=LookupError, negative_ttl='1h'")
    stampede(site, "absent")
    assert parts(row_of(observer)) == (16, 15, 9, 1)
    assert row_of(observer)["failure"] is None


def test_workers_of_the_last_release_and_newer_ones_read_each_others_figures(site):
    source = f"{SHOP}from peerage._monitoring.fleet import Fleet\n{FORMS['plain'].replace('OPTIONS', 'ttl=3600')}"
    site.start(source, release=LAST)
    site.start(source)
    stampede(site)
    figures = "[[row['requests'], row['waited']] for row in Fleet(peers._node).snapshot()['functions']]"
    until(lambda: site.everywhere(figures) == [[[16, 9]]] * 2)


def test_refreshes_leave_the_number_of_waits_alone(site, observer):
    start(site, observer, "at_owner", "ttl=5, stale='1h'")
    stampede(site)
    until(lambda: site.everywhere("call(1)") and site.take_runs())
    site.everywhere("f.refresh(1), f.refresh(2)")
    assert row_of(observer)["waited"] == 9


@pytest.mark.parametrize("form", FORMS)
def test_a_failure_behind_a_stale_result_shows_until_the_upstream_is_well(site, observer, form):
    start(site, observer, form, "ttl=1, stale='1h'")
    began = time.monotonic()
    fail_behind_stale(site)
    until(lambda: (row_of(observer)["failure"] or {}).get("stale_seconds"))
    failure = row_of(observer)["failure"]
    assert failure["exception"] == ODD_SHOWN
    assert 1.9 <= failure["stale_seconds"] <= time.monotonic() - began + 0.1
    site.write("well")
    until(lambda: site.everywhere("call(1)") and not row_of(observer)["failure"]["stale_seconds"], 30)


def test_the_commands_and_the_metrics_name_the_class_as_text(site, observer):
    parser = pytest.importorskip("prometheus_client.parser")
    start(site, observer, "plain", "ttl=1, stale='1h', negative_ttl='1m'")
    fail_behind_stale(site)
    for words in ["doctor"], ["explain", "shop.f"]:
        said = site.command(*words).stdout
        assert re.search(rf"{re.escape(ODD_SHOWN)}, .* ago; callers get stale results that are up to .* old", said)
        assert said.replace("\n", "").isprintable()
        assert SECRET not in said
        assert "all is well" not in said
    families = {
        each.name: each for each in parser.text_string_to_metric_families(site.workers[0]("metrics.text(peers)"))
    }
    assert {sample.labels["cause"] for sample in families["peerage_function_stale_age_seconds"].samples} == {ODD_SHOWN}


def test_top_shows_failures_at_any_width_and_says_that_it_is_paused(site, observer):
    pytest.importorskip("textual")
    from peerage._cli.top import Top

    start(site, observer, "plain", "ttl=1, stale='1h'")
    fail_behind_stale(site)
    fleet = Fleet(observer._node)
    until(lambda: any(row["failed"] for row in fleet.snapshot()["functions"]))

    def screen(top):
        return "\n".join(strip.text for strip in top.screen._compositor.render_strips())

    async def look():
        top = Top(fleet)
        async with top.run_test(size=(80, 24)) as pilot:
            while not top.query_one("#functions").row_count:
                await pilot.pause(0.05)
            for width in 60, 100, 120, 140, 200, 80:
                await pilot.resize_terminal(width, 24)
                await pilot.pause(0.2)
                assert "Failed" in screen(top)
                assert not any(table.max_scroll_x for table in top.query("DataTable") if table.display), screen(top)
            assert ODD_SHOWN in screen(top)
            assert "Waited" in screen(top)
            await pilot.press("space")
            assert "Paused at" in screen(top)
            await pilot.press("space")
            assert "Paused" not in screen(top)

    asyncio.run(look())


@pytest.fixture
def url(observer, ports):
    with dashboard_of(observer, ports.base + ports.count - 1) as address:
        yield address


def test_each_figure_of_the_page_agrees_with_the_load(site, observer, open_page, url):
    start(site, observer, "plain")
    with open_page(viewport={"width": 1280, "height": 900}) as page:

        def cells(section):
            return [row.locator("td").all_inner_texts() for row in page.locator(f"#{section} tr.row").all()]

        stampede(site)
        time.sleep(2)  # the next statistics interval has another ratio and weight
        site.everywhere("[call(1) for _ in range(20)]")
        site.write("down")
        site.everywhere("call(2), call(3)")
        # The rates cover three intervals, so the page gets the first snapshot that has all calls, and keeps it.
        fleet = Fleet(observer._node)
        until(lambda: [row["requests"] for row in fleet.snapshot()["functions"]] == [60])
        seen = fleet.snapshot()
        page.route("**/figures*", lambda route: route.fulfill(body=json.dumps(seen)))
        page.goto(url)
        page.locator("#usage tr.row button").get_by_text("shop.f").click()
        assert "60 requests: 46 stored, 9 waited, 1 missed, 4 raised" in page.locator("#usage .facts").inner_text()
        assert [row[2:] for row in cells("functions")] == [["91.7 %", "15.0 %", "5", "4"]]
        assert [(row[2], row[4]) for row in cells("usage") if row[0] == "shop.f"] == [("91.7 %", "5")]
        assert ODD_SHOWN in page.locator("#functions tr.note").inner_text()

        # The stampede may be older than those three intervals in neither worker, in one, or in both.
        requests = round(6 * seen["total"]["requests"])
        runs = round(6 * seen["total"]["runs"])
        assert 44 <= requests <= 60
        assert runs in (4, 5)
        rate, share, run_rate, _ = page.locator("#now figure b").all_inner_texts()
        assert float(rate) == round(requests / 6, 1)
        assert float(share) == round(100 * (requests - runs) / requests, 1)
        assert float(run_rate) == round(runs / 6, 1)
        assert [[cell.strip() for cell in row] for row in cells("caches")] == [["c", rate, f"{share} %"]]
        assert sum(float(row[5]) for row in cells("workers")) == pytest.approx(requests / 6, abs=0.11)
        assert page.locator("main img").count() == 0
        assert SECRET not in page.content()
        assert page.errors == []
