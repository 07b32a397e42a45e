"""gevent: a greenlet that waits for another worker leaves its own worker free."""

import collections
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from rig import output_of, until

pytest.importorskip("gevent")
pytest.importorskip("gunicorn")


def ask(site, path):
    """The process that answered, and its answer."""
    answer = site.get(path)
    assert answer.status == 200
    pid, _, text = answer.text.partition(" ")
    return int(pid), text


def ask_all(site, path):
    """The answer of each of the four workers."""
    answers = {}
    with ThreadPoolExecutor(8) as threads:
        until(lambda: answers.update(threads.map(partial(ask, site), [path] * 16)) or len(answers) == 4)
    return [int(text) for text in answers.values()]


def runs_in(folder):
    return [line.split() for line in (folder / "runs").read_text().splitlines()]


@pytest.fixture(params=[(), ("--preload",)], ids=["loaded by each worker", "preloaded"])
def site(request, gunicorn, tmp_path):
    """With --preload, the cache is made before gevent patches the worker."""
    (runs := tmp_path / "runs").touch()
    site = gunicorn("gevent_app:app", "gevent", 4, *request.param, TEST_RUNS=runs, PEER_TIMEOUT=5, PEER_LOAD_TIMEOUT=3600)
    site.await_log("Peer layer on", 4)
    until(lambda: ask_all(site, "/members") == [4] * 4)
    return site


def test_100_requests_wait_for_one_run_and_the_workers_stay_free(site, tmp_path):
    with ThreadPoolExecutor(120) as threads:
        pages = [threads.submit(ask, site, f"/page{i % 2}") for i in range(100)]
        until(lambda: sum(ask_all(site, "/misses")) >= 100)      # all wait, and every worker still answers
        assert not any(page.done() for page in pages)
        (tmp_path / "runs.go").touch()
    assert {page.result()[1] for page in pages} == {"the page /page0", "the page /page1"}
    assert sorted(path for path, _ in runs_in(tmp_path)) == ["/page0", "/page1"]


def test_functions_run_at_the_owner_in_greenlets(site, tmp_path):
    with ThreadPoolExecutor(40) as threads:
        pages = list(threads.map(partial(ask, site), [f"/owner{i % 20}" for i in range(100)]))
        counts = sorted(int(text) for _, text in threads.map(partial(ask, site), ["/count"] * 50))
    assert collections.Counter(text for _, text in pages) == {f"the page /owner{i}": 5 for i in range(20)}
    assert counts == list(range(counts[0], counts[0] + 50))
    runs = runs_in(tmp_path)
    assert len(runs) == 20 and len({pid for _, pid in runs}) > 1
    site.terminate()
    assert site.wait(20) == 0
    log = site.log.read_text()
    assert " left" in log and " is down" not in log and "Traceback" not in log


def run(program):
    return output_of("-c", program).split()


PATCHED_LATE = """
import peerage
cache = peerage.Peers().cache("c")
from gevent import monkey
monkey.patch_all()
import asyncio, gevent, time
"""


def test_a_greenlet_that_is_killed_lets_the_next_one_load():
    assert run(PATCHED_LATE + """
def load():
    gevent.joinall([first, others[0]])
    return "loaded"

def impatient():
    with gevent.Timeout(0.1, False):
        cache.get_or_load("k", load)
    return "left"

first = gevent.spawn(impatient)
gevent.sleep(0)
others = [gevent.spawn(impatient), *(gevent.spawn(cache.get_or_load, "k", load) for _ in range(3))]
gevent.joinall([first, *others], timeout=60)
print(first.value, *(g.value for g in others))
""") == ["left", "left", "loaded", "loaded", "loaded"]


def test_gevent_may_wait_for_all_greenlets():
    """The hub does not count peerage as something to wait for."""
    assert run(PATCHED_LATE + "cache.set('k', 1); gevent.spawn(print, cache.get('k')); print(gevent.wait(timeout=5))") \
        == ["1", "True"]


def test_a_scrape_lets_other_greenlets_run():
    assert run(PATCHED_LATE + """
from peerage import metrics
other = gevent.spawn(lambda: "ran")
metrics.text(peerage.Peers())
print(other.value)
""") == ["ran"]


def test_asyncio_works_beside_greenlets():
    assert run(PATCHED_LATE + """
async def main():
    await cache.aset("k", 1)
    return await asyncio.gather(*(cache.aget_or_load("other", lambda: 2) for _ in range(3)), cache.aget("k"))

print(*asyncio.run(main()))
""") == ["2", "2", "2", "1"]


def test_callbacks_run_on_a_real_thread():
    """So the log and the callbacks go on while greenlets compute."""
    assert run(PATCHED_LATE + """
import threading
from peerage import testing

with testing.fleet(2, timeout=10) as (one, two):
    threads = set()
    one.on_members(lambda members: threads.add(threading.get_native_id()))
    one.cache("pages").set("home", "hello")
    print(two.cache("pages").get("home"))
    two.close()
    end = time.monotonic() + 60
    while not threads and time.monotonic() < end:
        pass                    # no greenlet gets a turn
    print(len(threads), threading.get_native_id() in threads)
""") == ["hello", "1", "False"]
