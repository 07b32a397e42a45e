"""Runs two packaged products, each beside a twin without PEER_UPSTREAMS. scripts/suites/products.sh installs them.

Each installation has a mock on loopback as its only upstream."""

import base64
import contextlib
import io
import itertools
import json
import subprocess
import sys
import time
import urllib.request
import zlib
from pathlib import Path

import pytest
from PIL import Image
from rig import Ports, Process, changed, fetch, new_fleet, output_of, until
from rig.shielded import Upstream
from rig.web import listens

BIN = Path(sys.executable).parent
ROUNDS = 5


class MapProxy:
    """Passes the requests for maps on to a WMS server, through urllib, on two workers of gunicorn."""

    workers = 2
    pattern = "/wms"
    routes = {"/wms"}
    hides_outages = False
    pages = [
        "/service?SERVICE=WMS&VERSION=1.1.1&REQUEST=GetMap&LAYERS=roads&STYLES=&SRS=EPSG:4326&WIDTH=64&HEIGHT=64"
        f"&FORMAT=image/png&BBOX={west},0,{west + 10},10"
        for west in range(0, 40, 10)
    ]

    def answer(self, path):
        image = io.BytesIO()
        Image.new("RGB", (64, 64), zlib.crc32(path.encode()) % 2**24).save(image, "PNG")
        return {"Content-Type": "image/png"}, image.getvalue()

    def prepare(self, folder, port, origin):
        source = {"type": "wms", "req": {"url": f"{origin}/wms", "layers": "roads"}}
        layer = {"name": "roads", "title": "Roads", "sources": ["roads"]}
        services = {"wms": {"on_source_errors": "raise"}}
        (folder / "map.yaml").write_text(
            json.dumps({"services": services, "layers": [layer], "sources": {"roads": source}})
        )
        return [BIN / "gunicorn", "-w", 2, "-b", f"127.0.0.1:{port}", "mapproxy.wsgiapp:make_wsgi_app('map.yaml')"]

    def set_up(self, port, origin):
        pass


class Devpi:
    """Mirrors a package index, through httpx, under the waitress that it starts by itself."""

    workers = 1
    pattern = "/simple/*"
    routes = {"/simple/", "/simple/*/"}
    hides_outages = True
    projects = [f"project-{number}" for number in range(4)]
    pages = [f"/root/mirror/+simple/{name}/" for name in projects]

    def answer(self, path):
        name = path.split("/")[2]
        links = [f"{name}-1.0.tar.gz#sha256={'0' * 64}"] if name else self.projects
        return {"Content-Type": "text/html"}, "".join(f'<a href="{link}">{link}</a>' for link in links)

    def prepare(self, folder, port, origin):
        """Without `--no-root-pypi`, it would also mirror the public index."""
        subprocess.run(
            [BIN / "devpi-init", "--no-root-pypi", "--serverdir", folder / "index"], check=True, capture_output=True
        )
        return [BIN / "devpi-server", "--serverdir", "index", "--host", "127.0.0.1", "--port", port, "--threads", 4]

    def set_up(self, port, origin):
        index = {"type": "mirror", "mirror_url": f"{origin}/simple/", "mirror_cache_expiry": 0}
        headers = {"Authorization": f"Basic {base64.b64encode(b'root:').decode()}", "Content-Type": "application/json"}
        url = f"http://127.0.0.1:{port}/root/mirror"
        urllib.request.urlopen(urllib.request.Request(url, json.dumps(index).encode(), headers, method="PUT")).close()


class Installation(contextlib.ExitStack):
    """One product with its own mock. `source_for` returns the value of PEER_UPSTREAMS for the mock's origin."""

    def __init__(self, product, folder, source_for):
        super().__init__()
        self.product = product
        self.folder = folder
        self.source_for = source_for
        self.is_down = False

    def start(self):
        self.folder.mkdir()
        self.upstream = self.enter_context(Upstream(self.answer))
        self.callback(self.upstream.shutdown)
        ports = self.enter_context(contextlib.closing(Ports()))
        self.port = ports.base + ports.count - 1
        self.env = new_fleet(ports.base, PEER_TIMEOUT=2, NO_PROXY="*", no_proxy="*")
        command = self.product.prepare(self.folder, self.port, self.upstream.url)
        source = self.source_for(self.upstream.url)
        env = changed(self.env, PEER_UPSTREAMS=source)
        log = self.folder / "log"
        self.enter_context(Process(command, env, log, cwd=self.folder, start_new_session=True))
        until(lambda: listens(self.port), 120, log.read_text)
        if source:
            until(lambda: self.count_workers() == self.product.workers, 120, log.read_text)
        self.product.set_up(self.port, self.upstream.url)
        return self

    def answer(self, visit):
        return (503, {}, "down") if self.is_down else (200, *self.product.answer(visit.path))

    def count_workers(self):
        command = [BIN / "peerage", "status", "--json"]
        members = json.loads(subprocess.run(command, env=self.env, capture_output=True).stdout).get("members", ())
        return sum(member.get("role") == "worker" for member in members)

    def visit(self, rounds=ROUNDS):
        answers = [fetch(self.port, page, {"Host": "product.test"}) for page in self.product.pages * rounds]
        return [(answer.status, answer.body) for answer in answers]


@pytest.fixture(params=[MapProxy, Devpi])
def product(request):
    return request.param()


@pytest.fixture
def start(product, tmp_path):
    numbers = itertools.count()
    with contextlib.ExitStack() as stack:
        yield lambda source_for: stack.enter_context(
            Installation(product, tmp_path / str(next(numbers)), source_for)
        ).start()


def test_observing_changes_no_answer_and_names_the_routes(product, start):
    twin = start(lambda _: None)
    observed = start(lambda _: "observe")
    answers = twin.visit()
    assert observed.visit() == answers and {status for status, _ in answers} == {200}
    assert len(set(answers)) == len(product.pages)
    routes = json.loads(output_of("-m", "peerage", "upstreams", "--json", env=observed.env))["routes"]
    assert {route["origin"] for route in routes} == {observed.upstream.url}
    assert {route["path"] for route in routes} == product.routes
    assert sum(route["requests"] for route in routes) == observed.upstream.count() == twin.upstream.count()


def test_a_file_halves_the_requests_and_hides_an_outage(product, start, tmp_path):
    def write_file(origin):
        file = tmp_path / "upstreams.toml"
        file.write_text(f'["{origin}"]\nttl = {{"{product.pattern}" = "5s"}}\nstale = "1h"\n')
        return file

    twin = start(lambda _: None)
    shielded = start(write_file)
    answers = twin.visit()
    assert shielded.visit() == answers
    sent = shielded.upstream.count()
    print(f"\nreport: {type(product).__name__} has sent {sent} requests, and its twin {twin.upstream.count()}")
    assert 2 * sent <= twin.upstream.count()

    twin.is_down = True
    shielded.is_down = True
    time.sleep(5)
    answers = answers[: len(product.pages)]
    assert shielded.visit(1) == answers and shielded.upstream.count() > sent
    assert (twin.visit(1) == answers) == product.hides_outages
