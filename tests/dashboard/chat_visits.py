"""Runs chat_site.py with mocks of its origins, visitors, and its dashboard in Chromium."""

import contextlib
import json
import random
import re
import signal
import ssl
import subprocess
import threading
import time
from collections import Counter

import pytest
from rig import DEADLINE_S, until
from rig.shielded import Upstream

pytest.importorskip("openai")
pytest.importorskip("django")
pytest.importorskip("starlette")

WORKERS = 4
WELL = f"All {WORKERS} workers are well"
SHOWN_S = 10
MOUNTS = {"django": ("chat_site:wsgi", "gthread"), "asgi": ("chat_site:asgi", "uvicorn_worker.UvicornWorker")}
JSON = {"Content-Type": "application/json"}
EVENTS = b'data: {"choices": []}\n\n', b"data: [DONE]\n\n"


class Origin:
    """A mock of an LLM API. It answers requests for the models in `limited` with a 429 and the headers in `limit`.

    `state` says how it treats POSTs: "well", "fails", "rejects", "hangs", or "stalls" after a stream's first event.
    """

    def __init__(self, tls):
        self.state = "well"
        self.limited = set()
        self.limit = {"Retry-After": "3600"}
        self.server = Upstream(self._answer, tls)
        self.url = self.server.url

    def _wait_while(self, state):
        while self.state == state:
            time.sleep(0.05)

    def _answer(self, visit):
        if visit.command == "GET":
            return 200, JSON | {"Cache-Control": "max-age=600"}, "{}"
        self._wait_while("hangs")
        asked = json.loads(visit.body)
        if asked["model"] in self.limited:
            return 429, JSON | self.limit, "{}"
        if self.state in ("fails", "rejects"):
            return 500 if self.state == "fails" else 401, JSON, '{"error": "hidden"}'
        if not asked.get("stream"):
            return 200, JSON, '{"data": [{"embedding": [1.0]}], "choices": []}'
        visit.wfile.write(
            b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n" + EVENTS[0]
        )
        time.sleep(0.5)
        self._wait_while("stalls")
        return EVENTS[1]

    def close(self):
        self.state = "well"
        self.server.shutdown()
        self.server.server_close()


class Site:
    """The running site. `outcomes` counts what the visitors have got from each origin."""

    def __init__(self, server, origins):
        self.server = server
        self.origins = origins
        self.outcomes = [Counter() for _ in origins]
        self._lock = threading.Lock()

    def call(self, origin=0, kind="chat", model="small", key="hidden"):
        got = self.server.get(f"/call?origin={origin}&kind={kind}&model={model}&key={key}", timeout=90).text
        with self._lock:
            self.outcomes[origin][got] += 1

    @contextlib.contextmanager
    def visited(self, origins=(0,), kinds=("chat",)):
        """Let four visitors per origin call that origin continuously."""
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

    @contextlib.contextmanager
    def paced(self, **gaps_s):
        """Send each kind of request to the first origin at its own pace, however long the responses take."""
        done = threading.Event()
        calls = []

        def pace(kind, gap_s):
            while not done.wait(gap_s):
                calls.append(call := threading.Thread(target=self.call, args=(0, kind)))
                call.start()

        pacers = [threading.Thread(target=pace, args=each) for each in gaps_s.items()]
        for pacer in pacers:
            pacer.start()
        try:
            yield
        finally:
            done.set()
            self.origins[0].state = "well"
            for threads in pacers, calls:
                for thread in threads:
                    thread.join(DEADLINE_S)

    def figures(self):
        return json.loads(self.server.get("/fleet/figures?token=1").text)

    def reload(self):
        def pids():
            return {member["pid"] for member in self.figures()["members"] if "pid" in member}

        old = pids()
        self.server.send_signal(signal.SIGHUP)
        until(lambda: len(new := pids()) == WORKERS and not new & old)


def started_site(gunicorn, tmp_path, stack, mount="django", **options):
    """Start the site. `options` replace the options of the first origin's `upstream`."""
    authority = tmp_path / "origin.pem"
    command = "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=origin -addext subjectAltName=IP:127.0.0.1 -keyout -"
    authority.write_bytes(subprocess.run(command.split(), check=True, capture_output=True).stdout)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority)
    origins = [stack.enter_context(contextlib.closing(Origin(tls))) for _ in range(2)]
    env = {"ORIGINS": " ".join(each.url for each in origins), "AUTHORITY": authority, "OPTIONS": json.dumps(options)}
    server = gunicorn(*MOUNTS[mount], WORKERS, "--threads", 16, "--preload", **env)
    server.await_page("/metrics")
    made = Site(server, origins)
    until(lambda: made.figures()["verdict"][1] == WELL)
    return made


def opened_page(site, open_page, stack):
    page = stack.enter_context(open_page(viewport={"width": 1280, "height": 900}))
    page.context.add_cookies([{"name": "operator", "value": "1", "url": site.server.url}])
    page.goto(f"{site.server.url}/fleet/")
    await_text(page.locator("#state"), WELL)
    return page


def await_text(locator, words):
    locator.get_by_text(re.compile(words)).first.wait_for(timeout=1000 * SHOWN_S)


def row_of(page, name):
    return page.locator("#upstreams tr.row", has_text=name)


def take_pictures(page, path):
    for width in 360, 1280:
        page.set_viewport_size({"width": width, "height": 900})
        page.screenshot(path=f"{path}-{width}.png", full_page=True)
        assert page.evaluate("document.documentElement.scrollWidth") <= width
