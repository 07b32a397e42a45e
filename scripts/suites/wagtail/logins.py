"""Logged-in users stay logged in, and logged-out ones stay out, whatever happens to the workers. wagtail.sh makes the
site and runs this file with pytest in its folder."""

from __future__ import annotations

import contextlib
import http.client
import itertools
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.cookies import SimpleCookie
from pathlib import Path
from urllib.parse import urlencode

import pytest
from rig import Ports
from rig.redis_server import RedisServer

WORKERS, USERS, PAUSE_S = 4, 20, 3
MAKE_USERS = f"""from django.contrib.auth.models import User
for name in ["guessed", *range({USERS})]: User.objects.create_superuser(f"user-{{name}}", password="right")"""


def until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline
        time.sleep(0.05)


class Browser:
    def __init__(self, port: int) -> None:
        self.port = port
        self.cookies: dict[str, str] = {}

    def request(self, path: str, form: dict[str, str] | None = None) -> tuple[int, str]:
        """Send a GET, or a POST of the form, and return the status and the text.

        This browser never forgets a cookie, so only the server can end a session.
        """
        headers = {
            "Cookie": "; ".join(map("=".join, self.cookies.items())),
            "X-CSRFToken": self.cookies.get("csrftoken", ""),
            "Content-Type": "application/x-www-form-urlencoded",
        }
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)) as connection:
            connection.request("GET" if form is None else "POST", path, urlencode(form or {}), headers)
            response = connection.getresponse()
            for line in response.headers.get_all("Set-Cookie", []):
                self.cookies |= {name: cookie.value for name, cookie in SimpleCookie(line).items() if cookie.value}
            return response.status, response.read().decode()

    def log_in(self, name: str, password: str = "right") -> int:
        self.request("/whoami")
        return self.request("/accounts/login/", {"login": name, "password": password})[0]


class WagtailSite:
    def __init__(self, port: int, stack: contextlib.ExitStack) -> None:
        self.port, self._stack = port, stack
        self.expected: dict[Browser, str] = {}  # the user's name; empty: logged out

    def spawn(self, *arguments: str) -> subprocess.Popen[bytes]:
        process = self._stack.enter_context(subprocess.Popen([sys.executable, *arguments]))
        self._stack.callback(process.terminate)
        return process

    def start(self) -> None:
        self.server = self.spawn(
            "-m",
            "gunicorn",
            "-c",
            "python:peerage.integrations.gunicorn",
            f"-w{WORKERS}",
            "--timeout=120",
            f"--bind=127.0.0.1:{self.port}",
            "mysite.wsgi",
        )

    def workers(self) -> set[int]:
        listed = subprocess.run(["pgrep", "-P", str(self.server.pid)], capture_output=True, check=False)
        return set(map(int, listed.stdout.split()))

    def settle(self, ended: set[int]) -> None:
        """Wait until these workers are gone, and all others have answered."""
        ready: set[int] = set()

        def is_settled() -> bool:
            with contextlib.suppress(ConnectionError), ThreadPoolExecutor(2 * WORKERS) as pool:
                ready.update(int(pid) for _, pid in pool.map(Browser(self.port).request, ["/worker"] * 2 * WORKERS))
            workers = self.workers()
            return len(workers) == WORKERS and workers <= ready - ended

        until(is_settled)

    def come_and_go(self) -> None:
        """Log all users in once more, and log out half as many of the oldest sessions."""
        for number in range(USERS):
            visitor = Browser(self.port)
            assert visitor.log_in(f"user-{number}") == 302
            self.expected[visitor] = f"user-{number}"
            if number % 2:
                with self.leaving() as oldest:
                    assert oldest.request("/accounts/logout/", {})[0] == 302

    @contextlib.contextmanager
    def leaving(self) -> Iterator[Browser]:
        visitor = next(visitor for visitor, name in self.expected.items() if name)
        del self.expected[visitor]  # either answer is right meanwhile
        yield visitor
        self.expected[visitor] = ""

    def check(self, visitor: Browser) -> None:
        name = self.expected.get(visitor)
        answer = visitor.request("/whoami")
        if name is not None and name == self.expected.get(visitor):
            assert answer == (200, name)

    def browse(self, done: threading.Event) -> None:
        for visitor in itertools.cycle(list(self.expected)):
            if done.wait(0.01):
                return
            with contextlib.suppress(ConnectionError, http.client.IncompleteRead):  # the worker or server is gone
                self.check(visitor)


@pytest.fixture(scope="module")
def site() -> Iterator[WagtailSite]:
    with contextlib.ExitStack() as stack:
        ports = stack.enter_context(contextlib.closing(Ports()))
        broker = stack.enter_context(contextlib.closing(RedisServer(ports.base + 1, Path.cwd())))
        os.environ.update(
            ENABLE_PEERS="true",
            REDIS_URL=broker.url,
            PEER_REDIS_URL="off",
            PEER_STATE_DIR=str(Path("state").absolute()),
        )
        made = WagtailSite(ports.base, stack)
        assert made.spawn("manage.py", "migrate", "-v0").wait() == 0
        assert made.spawn("manage.py", "shell", "-c", MAKE_USERS).wait() == 0
        made.start()
        made.spawn("manage.py", "rqworker")
        made.settle(set())
        assert [Browser(made.port).log_in("user-guessed", "wrong") for _ in range(3)] == [200, 200, 429]
        yield made
        assert not broker.keys("peerage*")


def reload(site: WagtailSite) -> None:
    old = site.workers()
    site.server.send_signal(signal.SIGHUP)
    site.come_and_go()
    site.settle(old)


def pause(site: WagtailSite, workers: set[int]) -> None:
    with ThreadPoolExecutor(1) as pool:
        try:
            for pid in workers:
                os.kill(pid, signal.SIGSTOP)
            meanwhile = pool.submit(site.come_and_go)
            time.sleep(PAUSE_S)
        finally:
            for pid in workers:
                os.kill(pid, signal.SIGCONT)
        meanwhile.result()


def pause_one(site: WagtailSite) -> None:
    pause(site, {min(site.workers())})


def pause_all(site: WagtailSite) -> None:
    pause(site, site.workers())


def kill_one(site: WagtailSite) -> None:
    pid = min(site.workers())
    os.kill(pid, signal.SIGKILL)
    until(lambda: pid not in site.workers())
    site.come_and_go()
    site.settle({pid})


def restart(site: WagtailSite) -> None:
    site.server.terminate()
    site.server.wait()
    site.start()
    site.settle(set())


@pytest.mark.parametrize("fault", [reload, pause_one, pause_all, kill_one, restart])
def test_logins_and_logouts_last(site: WagtailSite, fault: Callable[[WagtailSite], None]) -> None:
    site.come_and_go()
    with site.leaving() as leaver:
        job = f"/job/{leaver.request('/log-out-later')[1]}"
        until(lambda: Browser(site.port).request(job) == (200, "1"))
    done = threading.Event()
    with ThreadPoolExecutor(WORKERS) as pool:
        browsing = pool.submit(site.browse, done)
        try:
            fault(site)
            list(pool.map(site.check, list(site.expected) * WORKERS))
        finally:
            done.set()
        browsing.result()
    editor = next(visitor for visitor, name in site.expected.items() if name)
    assert [visitor.request("/admin/")[0] for visitor in (editor, leaver)] == [200, 302]
    assert Browser(site.port).log_in("user-guessed") == 429, "django-axes has forgotten a lockout"
