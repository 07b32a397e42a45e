"""The dashboard of gunicorn's workers, with an HTTPS origin, behind nginx at a path prefix, in Chromium."""

import contextlib
import os
import random
import re
import shutil
import signal
import ssl
import subprocess
import time

import pytest
from rig import until
from rig.seeds import one_seed
from rig.shielded import FRESH, Upstream
from rig.web import await_port

PREFIX = "/ops/shop"
NGINX = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    server {
        listen 127.0.0.1:%(port)d;
        location %(prefix)s/ {
            if (-f %(folder)s/logged-out) { return 302 https://login.example/; }
            proxy_pass %(application)s/;
        }
    }
}
"""
WELL = "All 3 workers are well"
SHOWN_MS = 10_000


class Site:
    """`is_down` makes the origin fail."""

    def __init__(self, folder):
        self.is_down = False
        self.authority = folder / "origin.pem"
        command = "openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=origin -addext subjectAltName=IP:127.0.0.1"
        self.authority.write_bytes(
            subprocess.run([*command.split(), "-keyout", "-"], check=True, capture_output=True).stdout
        )
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.authority)
        self.origin = Upstream(lambda _: (500, {}, "hidden") if self.is_down else (200, FRESH, "hidden"), tls)
        self.server = None
        self.url = None

    def close(self):
        self.origin.shutdown()
        self.origin.server_close()


@pytest.fixture
def site(gunicorn, spawn, ports, tmp_path):
    nginx = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin") or pytest.skip("no nginx")
    with contextlib.closing(Site(tmp_path)) as made:
        made.server = gunicorn("upstream_site:app", "gthread", 3, UPSTREAM=made.origin.url, AUTHORITY=made.authority)
        made.server.await_page("/fleet/")
        port = ports.base + ports.count - 1
        settings = {"port": port, "prefix": PREFIX, "folder": tmp_path, "application": made.server.url}
        (tmp_path / "nginx.conf").write_text(NGINX % settings)
        spawn([nginx, "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"])
        await_port(port)
        made.url = f"http://127.0.0.1:{port}{PREFIX}/fleet/"
        yield made


def await_line(page, words, timeout=SHOWN_MS):
    page.locator("#state").get_by_text(re.compile(words)).wait_for(timeout=timeout)


@contextlib.contextmanager
def visiting(open_page, site, width):
    with open_page(viewport={"width": width, "height": 900}) as page:
        page.goto(site.url)
        await_line(page, WELL, timeout=60_000)
        yield page


@pytest.mark.alone
@pytest.mark.parametrize("width", [1280, 360], ids=["desktop", "phone"])
def test_the_page_follows_an_incident(site, open_page, tmp_path, width):
    server = site.server
    with visiting(open_page, site, width) as page:
        page.locator("#functions tr.row", has_text=site.origin.url).get_by_text(re.compile(r"\d %$")).first.wait_for()
        site.is_down = True
        await_line(page, f"^{site.origin.url} fails in .* last with HTTP 5..")
        page.screenshot(path=tmp_path / "outage.png", full_page=True)
        site.is_down = False
        await_line(page, WELL)
        page.screenshot(path=tmp_path / "recovery.png", full_page=True)
        assert "hidden" not in page.locator("main").text_content() + server.get("/fleet/figures").text
        assert page.errors == []

        (tmp_path / "logged-out").touch()
        await_line(page, "redirected, probably to a login")
        (tmp_path / "logged-out").unlink()
        await_line(page, WELL)

        os.killpg(server.pid, signal.SIGSTOP)
        try:
            await_line(page, r"^No answer since \d\d:")
            page.screenshot(path=tmp_path / "frozen.png")
        finally:
            os.killpg(server.pid, signal.SIGCONT)
        await_line(page, WELL, timeout=60_000)

        for _ in range(3):
            os.kill(max(server.children()), signal.SIGKILL)
            page.wait_for_timeout(4000)
        await_line(page, "crash loop: 3 workers died")
        page.screenshot(path=tmp_path / "crash-loop.png")

        server.close()
        await_line(page, r"A proxy gets no answer from the application \(HTTP 502\)")


@pytest.mark.alone
def test_the_top_line_follows_drawn_events_within_ten_seconds(site, open_page):
    draw = random.Random(one_seed())
    events = ["origin", "origin", "pause", "pause", "kill", "reload"] * 2
    draw.shuffle(events)
    server = site.server
    is_paused = False
    with visiting(open_page, site, 1280) as page:
        for done, event in enumerate(events, 1):
            if event == "origin":
                site.is_down = not site.is_down
            elif event == "pause":
                is_paused = not is_paused
                server.get("/pause" if is_paused else "/resume")
            elif event == "kill":
                os.kill(draw.choice(server.children()), signal.SIGKILL)
            else:
                old = set(server.children())
                server.send_signal(signal.SIGHUP)
                until(lambda old=old: old.isdisjoint(server.children()))
                server.await_page("/fleet/")
            expected = {
                f"{site.origin.url} fails": site.is_down,
                r'"bank" is paused for 1 day more, by \S*upstream_site.py': is_paused,
                "is paused": is_paused,
                "No answer|proxy": False,
                **({r"died.* \d s ago": True} if event == "kill" else {}),
            }
            deadline = time.monotonic() + SHOWN_MS / 1000
            while True:
                page.wait_for_timeout(500)
                line = page.locator("#state").inner_text()
                if {words: bool(re.search(words, line)) for words in expected} == expected:
                    break
                assert time.monotonic() < deadline, (events[:done], line)
            until(lambda: server.get("/fleet/figures").text.count('"state":"ready"') == 3)
