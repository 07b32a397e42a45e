"""A copy of the package works without any feature, and the other features work without `http` or `_databases`."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import output_of, run_python, until
from rig.core import FEATURES, copy_without
from rig.manual import ROOT, blocks

(QUICK_START,) = (source for _, source in blocks(ROOT / "README.md", "python") if "def report(" in source)
MORE_ROUTES = """
import importlib.util, pathlib
assert not importlib.util.find_spec("peerage._adapters")
price_file = pathlib.Path("price")

@cache.cached
def price(item):
    return price_file.read_text()

@cache.cached(dependent=True)
def offer(item):
    return f"{price(item)} {os.urandom(8).hex()}"

@app.get("/offer")
def show_offer():
    time.sleep(0.05)  # so that concurrent requests reach both workers
    return f"{offer('tea')}, served by {os.getpid()}"

@app.get("/members")
def members():
    return str(len(peerage.get_peers().members()))

@app.get("/invalidate")
def invalidate():
    price.invalidate("tea")
    return ""

@app.get("/refresh")
def refresh():
    return price.refresh("tea")
"""


def answer_of_both_workers(server, path):
    """Return the one answer that both workers give."""
    answers, workers = set(), set()

    def have_both_answered():
        with ThreadPoolExecutor(4) as visitors:
            for text in visitors.map(lambda _: server.get(path).text, range(4)):
                answer, _, worker = text.partition(", served by ")
                answers.add(answer)
                workers.add(worker)
        return len(workers) == 2

    until(have_both_answered)
    (answer,) = answers
    return answer


def test_the_quick_start_works_without_any_feature(serve, tmp_path):
    (tmp_path / "app.py").write_text(QUICK_START + MORE_ROUTES)
    (price := tmp_path / "price").write_text("1")
    server = serve("gunicorn -w 2 -b 127.0.0.1:{port} app:app", PYTHONPATH=copy_without(FEATURES, tmp_path / "core"))
    server.await_page("/members")
    until(lambda: server.get("/members").text == "2")
    assert re.fullmatch(r"report 7, made by \d+", answer_of_both_workers(server, "/7"))

    first = answer_of_both_workers(server, "/offer")
    price.write_text("2")
    assert first.startswith("1 ") and answer_of_both_workers(server, "/offer") == first
    server.get("/invalidate")
    assert answer_of_both_workers(server, "/offer").startswith("2 ")
    price.write_text("3")
    assert server.get("/refresh").text == "3"
    assert answer_of_both_workers(server, "/offer").startswith("3 ")

    server.shut_down()
    assert "Traceback" not in server.log.read_text()


IMPORTS = """
import importlib, pathlib, django, django.conf, peerage
django.conf.settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    ALLOWED_HOSTS=["*"],
    INSTALLED_APPS=["peerage.integrations.django"],
    PEERAGE_WATCH_TABLES=ABSENT != "_databases",
)
django.setup()
package = pathlib.Path(peerage.__file__).parent
assert not (package / ABSENT).exists()
for path in sorted(package.rglob("*.py")):
    name = ".".join(path.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__")
    if name not in ("peerage.__main__", *NEEDING):
        importlib.import_module(name)
"""
OTHER_FEATURES = """
import contextlib, io, itertools, flask, peerage.testing
from django.core.cache import cache as of_django
from django.http import HttpResponse
from django.test import RequestFactory
from peerage import health, metrics
from peerage._cli import cli
from peerage.integrations.django import cache_page

cache, runs = peerage.cache(ttl=60), itertools.count()
number = cache.cached(name="number")(lambda value: next(runs))
assert number([1]) == number([1]) != number.refresh([1])

with flask.Flask("app").test_request_context("/?user=a"):
    user = cache.cached(name="user")(lambda: (flask.request.args["user"], next(runs)))
    assert user() != user()

of_django.set("key", 1)
assert of_django.get("key") == 1
view = cache_page(60)(lambda request: HttpResponse(next(runs)))
assert view(RequestFactory().get("/")).content == view(RequestFactory().get("/")).content

with peerage.throttle("api", concurrency=1), peerage.lease("job", best_effort=True).hold():
    peerage.counter("visits").add("home")
assert "number" in metrics.text(peerage.get_peers()) and health.health(peerage.get_peers())
for command in "status", "throttle", "keys default":
    with contextlib.redirect_stdout(io.StringIO()):
        assert not cli.main(command.split()), command
"""
SHIELD = """
import http.server, threading, httpx, peerage.http

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "8")
        self.end_headers()
        self.wfile.write(b"%8d" % next(runs))

upstream = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=upstream.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{upstream.server_port}"
peerage.http.upstream(url, ttl=60, throttle={"failures": 10})
assert httpx.get(url).text == httpx.get(url).text
"""
TABLES = """
from django.db import connection

@cache.cached(tables=True)
def count():
    return connection.cursor().execute("SELECT count(*) FROM items").fetchone()[0], next(runs)

connection.cursor().execute("CREATE TABLE items (id integer)")
assert count() == count() and count()[0] == 0
connection.cursor().execute("INSERT INTO items VALUES (1)")
assert count()[0] == 1
"""
# Maps each absent feature to the modules that only expose a part of it, and to a program that shows that the other
# feature works.
WITHOUT = {
    "http": (["peerage._cli.upstreams"], TABLES),
    "_databases": (
        ["peerage._cli.tables", "peerage.integrations.django._pages.rows", "peerage.integrations.sqlalchemy"],
        SHIELD,
    ),
}


@pytest.mark.parametrize("absent", WITHOUT)
def test_the_other_features_work_without_one(absent, peer_env, tmp_path):
    needing, program = WITHOUT[absent]
    env = peer_env(PYTHONPATH=copy_without([absent], tmp_path), PEER_ROLE="worker")
    output_of("-c", f"ABSENT, NEEDING = {absent!r}, {needing}{IMPORTS}{OTHER_FEATURES}{program}", env=env)


@pytest.mark.parametrize("option", ["tables=True", "transactions=True"])
def test_an_option_of_an_absent_feature_is_refused(option, peer_env, tmp_path):
    env = peer_env(PYTHONPATH=copy_without(FEATURES, tmp_path))
    program = f"import peerage; peerage.cache(ttl=60, {option}).cached(name='f')(lambda: 1)"
    ended = run_python("-c", program, env=env)
    assert ended.returncode and "needs peerage's database layer" in ended.stderr.splitlines()[-1]
