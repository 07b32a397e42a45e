"""Web servers start and end workers: after a number of requests, during a reload, or to have more or fewer of
them. No request fails, and hardly any key is loaded twice. (On a busy machine, nodes may seem silent to each
other. Then two of 40 keys may be loaded twice.)"""

import collections
import http.client
import os
import re
import signal
import sys
import threading
import time
import urllib.request

import pytest
from workers import until

KEYS = 40


class Load:
    """Threads that ask for all keys again and again, until stop() is called."""

    def __init__(self, port, threads=2):
        self.port, self.errors, self.answers, self.over = port, [], 0, threading.Event()
        self.threads = [threading.Thread(target=self.ask, args=(i,)) for i in range(threads)]
        for thread in self.threads:
            thread.start()

    def ask(self, i):
        while not self.over.is_set():
            i += 7
            # When a worker ends, gunicorn resets connections that it has accepted but not read. A load
            # balancer would ask again, and so does this test.
            for attempt in range(3):
                try:
                    self.ask_once(f"/k{i % KEYS}")
                    break
                except OSError as error:
                    if attempt == 2:
                        self.errors.append(repr(error))
            self.answers += 1
            time.sleep(0.02)

    def ask_once(self, path):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        connection.request("GET", path, headers={"connection": "close"})
        answer = connection.getresponse()
        body = answer.read()
        connection.close()
        if answer.status != 200 or body != path.encode() * 500:
            self.errors.append((answer.status, body[:200]))

    def stop(self):
        self.over.set()
        for thread in self.threads:
            thread.join()


def workers_of(master):
    with open(f"/proc/{master.pid}/task/{master.pid}/children") as children:
        return [int(pid) for pid in children.read().split()]


@pytest.fixture
def gunicorn(spawn, peer_env, ports, root, tmp_path):
    def start(kind, application, **more):
        port = ports.base + 30
        loads = tmp_path / f"loads-{kind.rpartition('.')[2]}"
        loads.touch()
        env = peer_env(
            APPLICATION=f"recycled_app:{application}", WORKER_CLASS=kind,
            WEB_LISTEN=f"127.0.0.1:{port}", TEST_LOADS=loads,
            PYTHONPATH=os.pathsep.join([str(root / "tests/support"), *filter(None, sys.path)]),
            **{"WEB_CONCURRENCY": "3"} | more,
        )  # fmt: skip
        master = spawn([sys.executable, "-m", "gunicorn", "-c", root / "deploy/gunicorn.conf.py"],
                       env=env, cwd=tmp_path)
        until(lambda: b"Peer layer on" in master.log.read_bytes() or answers(port),
              what="gunicorn did not start")
        return master, port, loads

    return start


def answers(port):
    try:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
        connection.request("GET", "/k0")
        return connection.getresponse().status == 200
    except OSError:
        return False


@pytest.mark.parametrize("kind,application", [
    ("gthread", "wsgi"), ("uvicorn_worker.UvicornWorker", "asgi"),
])  # fmt: skip
def test_no_request_fails_while_workers_are_replaced(gunicorn, kind, application):
    pytest.importorskip("gunicorn")
    if "." in kind:
        pytest.importorskip("uvicorn_worker")
    master, port, loads = gunicorn(kind, application, MAX_REQUESTS="200")
    load = Load(port)
    try:
        # While the first workers find each other, two of them may load the same key.
        until(lambda: master.log.read_text().count("Peer layer on") >= 3 and load.answers > 300)
        settled = len(loads.read_text().splitlines())
        # max_requests: each worker is replaced several times
        until(lambda: load.answers > 1500, 200)
        # a rolling restart: one worker after the other
        for pid in workers_of(master):
            started = master.log.read_text().count("Peer layer on")
            if pid in workers_of(master):
                os.kill(pid, signal.SIGTERM)
                until(lambda: master.log.read_text().count("Peer layer on") > started)
            time.sleep(1.5)
        # more workers, and fewer
        for _ in range(2):
            started = master.log.read_text().count("Peer layer on")
            os.kill(master.pid, signal.SIGTTIN)
            until(lambda: master.log.read_text().count("Peer layer on") > started)
        time.sleep(2)
        for _ in range(3):
            os.kill(master.pid, signal.SIGTTOU)
            time.sleep(1)
    finally:
        load.stop()
    assert not load.errors, load.errors[:5]
    log = master.log.read_text()
    assert log.count("Peer layer on") > 8, "too few workers were replaced"
    assert " is down" not in log and " left" in log, "a worker ended without telling the others"
    counts = collections.Counter(line.split()[0] for line in loads.read_text().splitlines())
    assert len(counts) == KEYS
    assert counts.total() - settled <= KEYS // 20, counts.most_common(5)
    os.kill(master.pid, signal.SIGTERM)
    assert master.wait(20) == 0


def test_a_scrape_of_any_worker_shows_all_workers(gunicorn):
    pytest.importorskip("gunicorn")
    _, port, _ = gunicorn("gthread", "wsgi")

    def scrape():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as answer:
            text = answer.read().decode()
        return sorted(re.findall(r'^peerage_up\{port="(\d+)"\} 1$', text, re.MULTILINE))

    # Any of them may answer. On a busy machine, one may be late for a scrape.
    until(lambda: all(len(scrape()) == 3 for _ in range(12)), 60, "not all three workers are shown")


def request(port, method, path):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
    connection.request(method, path, headers={"connection": "close"})
    with connection.getresponse() as answer:
        return answer.read()


@pytest.mark.parametrize("kind, application", [
    ("gthread", "wsgi"), ("uvicorn_worker.UvicornWorker", "bare"),
], ids=["gthread", "uvicorn"])  # fmt: skip
def test_a_reload_of_gunicorn_keeps_all_entries(gunicorn, kind, application):
    """HUP replaces all workers at once. The old ones must end before the new ones have joined."""
    pytest.importorskip("gunicorn")
    master, port, loads = gunicorn(kind, application, WEB_CONCURRENCY="4")
    until(lambda: master.log.read_text().count("Peer layer on") == 4)
    for i in range(100):
        request(port, "GET", f"/k{i}")
        request(port, "POST", f"/set{i}")
    settled, old = loads.read_text(), workers_of(master)
    os.kill(master.pid, signal.SIGHUP)
    until(lambda: len(workers_of(master)) == 4 and not set(old) & set(workers_of(master)))
    for i in range(100):
        assert request(port, "GET", f"/k{i}") == f"/k{i}".encode() * 500
        assert request(port, "GET", f"/set{i}") == f"/set{i}".encode()
    assert loads.read_text() == settled
