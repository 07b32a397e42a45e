"""gevent: a greenlet that waits for another worker leaves its own worker free."""

import collections
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest
from environment import clean_environment
from workers import until

pytest.importorskip("gevent")
pytest.importorskip("gunicorn")


class Site:
    def __init__(self, master, url, runs):
        self.master, self.url, self.file = master, url, runs

    def ask(self, path):
        """The process that answered, and its answer."""
        with urlopen(self.url + path, timeout=60) as answer:
            pid, _, text = answer.read().decode().partition(" ")
        return int(pid), text

    def ask_all(self, path):
        """The answer of each of the four workers."""
        answers = {}
        with ThreadPoolExecutor(8) as threads:
            until(lambda: answers.update(threads.map(self.ask, [path] * 16)) or len(answers) == 4)
        return [int(text) for text in answers.values()]

    def runs(self):
        return [line.split() for line in self.file.read_text().splitlines()]


@pytest.fixture(params=[(), ("--preload",)], ids=["loaded by each worker", "preloaded"])
def site(request, spawn, peer_env, ports, root, tmp_path):
    """With --preload, the cache is made before gevent patches the worker."""
    url, runs = f"127.0.0.1:{ports.base + 30}", tmp_path / "runs"
    runs.touch()
    master = spawn(
        [sys.executable, "-m", "gunicorn", "-c", root / "deploy/gunicorn.conf.py", *request.param], cwd=tmp_path,
        env=peer_env(APPLICATION="gevent_app:app", WORKER_CLASS="gevent", WEB_CONCURRENCY="4", WEB_LISTEN=url,
                     PYTHONPATH=root / "tests/support", TEST_RUNS=runs, PEER_TIMEOUT=5,
                     PEER_LOAD_TIMEOUT=3600))  # fmt: skip
    until(lambda: master.log.read_text().count("Peer layer on") == 4, what="gunicorn did not start")
    site = Site(master, f"http://{url}", runs)
    until(lambda: site.ask_all("/members") == [4] * 4)
    return site


def test_100_requests_wait_for_one_run_and_the_workers_stay_free(site):
    with ThreadPoolExecutor(120) as threads:
        pages = [threads.submit(site.ask, f"/page{i % 2}") for i in range(100)]
        until(lambda: sum(site.ask_all("/misses")) >= 100)      # all wait, and every worker still answers
        assert not any(page.done() for page in pages)
        site.file.with_suffix(".go").touch()
    assert {page.result()[1] for page in pages} == {"the page /page0", "the page /page1"}
    assert sorted(path for path, _ in site.runs()) == ["/page0", "/page1"]


def test_functions_run_at_the_owner_in_greenlets(site):
    with ThreadPoolExecutor(40) as threads:
        pages = list(threads.map(site.ask, [f"/owner{i % 20}" for i in range(100)]))
        counts = sorted(int(text) for _, text in threads.map(site.ask, ["/count"] * 50))
    assert collections.Counter(text for _, text in pages) == {f"the page /owner{i}": 5 for i in range(20)}
    assert counts == list(range(counts[0], counts[0] + 50))
    runs = site.runs()
    assert len(runs) == 20 and len({pid for _, pid in runs}) > 1
    site.master.terminate()
    assert site.master.wait(20) == 0
    log = site.master.log.read_text()
    assert " left" in log and " is down" not in log and "Traceback" not in log


def run(program):
    done = subprocess.run(
        [sys.executable, "-c", program], env=clean_environment(), text=True, capture_output=True, timeout=90)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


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
