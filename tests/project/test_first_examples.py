"""Runs the examples that people copy first, as the docs show them, against a 404, a 429, a 500 and a hang."""

import asyncio
import functools
import json
import re
import sys
import threading
import types
from concurrent.futures import ThreadPoolExecutor, as_completed
from itertools import islice
from urllib.error import HTTPError

import httpx
import pytest
from rig import until
from rig.manual import ROOT, blocks
from rig.shielded import Upstream, outcome

import peerage.testing
from peerage._monitoring.diagnosis import upstreams
from peerage.http import _registry

POSTS = [{"title": "first"}]
COMPLETION = {"choices": [{"message": {"content": "an answer"}}]}
HANG = "hang"


class Feeds(Upstream):
    """Answers each request with `status`, after `gate` has opened."""

    def __init__(self):
        super().__init__(self.reply)
        self.gate = threading.Event()
        self.reset()

    def reset(self):
        self.status = 200
        self.retry_after = "600"
        self.gate.set()
        self.visits.clear()

    def reply(self, visit):
        self.gate.wait()
        headers = {"Content-Type": "application/json", "ETag": '"1"'}
        if self.status == 429:
            headers["Retry-After"] = self.retry_after
        if self.status == 200 and visit.headers["If-None-Match"]:
            return 304, headers, b""
        return self.status, headers, json.dumps(COMPLETION if visit.command == "POST" else POSTS)

    def fail(self, failure):
        if failure == HANG:
            self.gate.clear()
        else:
            self.status = failure


@pytest.fixture
def upstream():
    with Feeds() as server:
        yield server
        server.gate.set()
        server.shutdown()


def source_of(page, upstream, *words):
    """Return the code of a .py file or of a page's Python blocks, adapted to this upstream.

    With `words`, only the blocks that contain one of them count.
    """
    file = ROOT / page
    sources = [file.read_text()] if file.suffix == ".py" else [source for _, source in blocks(file, "python")]
    chosen = [source for source in sources if not words or any(word in source for word in words)]
    return re.sub(r"https://(slow\.example|api\.openai\.com)|http://127.0.0.1:8100", upstream.url, "\n".join(chosen))


def forget_upstreams():
    for record in list(upstreams.named.values()):
        _registry.remove(record)


def throttle_of(upstream):
    """Return the throttle that an example's call of `peerage.http.upstream` has made."""
    return _registry._named[upstream.url].cover.shields[0].throttle_of(upstream.url)


@pytest.fixture
def example(upstream, monkeypatch):
    """example(page, *words, hangs=False) -> a module with those blocks. `hangs` shortens their timeouts."""
    monkeypatch.setenv("OPENAI_BASE_URL", upstream.url)

    def run(page, *words, hangs=False):
        forget_upstreams()
        peerage.testing.clean()
        upstream.reset()
        source = source_of(page, upstream, *words)
        if hangs:
            source = re.sub(r"(timeout|total)=\d+\)", r"\1=0.5)", source)
        module = types.ModuleType("example")
        module.peerage = peerage  # a page imports peerage only in its first block
        monkeypatch.setitem(sys.modules, "example", module)
        exec(compile(source, page, "exec"), vars(module))
        return module

    yield run
    forget_upstreams()
    peerage.testing.clean()


def client_for(upstream, hangs):
    """Return a function that gets a feed with an ordinary client."""
    client = httpx.Client(timeout=0.5 if hangs else 8)

    def get(number):
        response = client.get(f"{upstream.url}/feeds/{number}")
        return None if response.status_code == 404 else response.raise_for_status().json()

    return get


def view(example, upstream, hangs):
    app = example("docs/start/shield-an-upstream.md", "flask", "limits = ", hangs=hangs).app

    def get(number):
        response = app.test_client().get(f"/feeds/{number}")
        if response.status_code in (502, 503):
            raise ConnectionError(response.status)
        assert response.status_code in (200, 404)
        return response.json

    return get


def titles(example, upstream, hangs):
    return example("docs/start/shield-an-upstream.md", "flask", "limits = ", "def titles", hangs=hangs).titles


def http_page(example, upstream, hangs):
    example("docs/shield/http-clients.md", 'upstream("https://slow.example"')
    return client_for(upstream, hangs)


def guides_throttle(example, upstream, hangs):
    feed = example("docs/shield/functions.md", "urlopen", "def is_missing", hangs=hangs).feed

    def get(number):
        try:
            return feed(f"{upstream.url}/feeds/{number}")
        except HTTPError as error:
            if error.status != 404:
                raise
            return None

    return get


def revalidation(example, upstream, hangs):
    document = example("docs/examples/reader/revalidation.py", hangs=hangs).document
    return lambda number: document(f"{upstream.url}/feeds/{number}")[1]


PAUSING = view, http_page, titles
THROTTLED = *PAUSING, guides_throttle
ALL = *THROTTLED, revalidation
FAILURES = OSError, asyncio.TimeoutError, httpx.HTTPError, peerage.ThrottledError


def for_each(examples):
    """Run a check for each example. A test that moves the clock needs its own process, so the examples share one."""

    def decorate(check):
        def test(example, upstream):
            for make in examples:
                print(make.__name__)  # on a failure, this shows which example failed
                check(functools.partial(make, example, upstream), upstream)

        return pytest.mark.moves_clock(test)

    return decorate


@for_each(ALL)
def test_a_404_replaces_the_stale_feed_and_opens_no_breaker(make, upstream):
    get = make(hangs=False)
    assert get(0) == get(0) is not None
    assert upstream.count() == 1
    peerage.testing.advance("2m")
    upstream.fail(404)
    assert [get(number) for number in range(15)] == [None] * 15
    assert upstream.count() == 1 + 15


@for_each(ALL)
def test_a_failure_is_hidden_only_where_a_stale_feed_exists(make, upstream):
    for failure in 429, 500, HANG:
        get = make(hangs=failure == HANG)
        until(lambda get=get: not isinstance(outcome(get, 0), Exception))
        first = get(0)
        upstream.visits.clear()
        peerage.testing.advance("2m")
        upstream.fail(failure)
        assert get(0) == first
        until(upstream.count)
        assert isinstance(outcome(get, 1), FAILURES)


@for_each(THROTTLED)
def test_an_outage_draws_ten_requests_and_then_one_trial(make, upstream):
    get = make(hangs=False)
    upstream.fail(500)
    for number in range(15):
        assert isinstance(outcome(get, number), FAILURES)
    assert upstream.count() == 10
    upstream.status = 200
    peerage.testing.advance("5s")
    assert get(20) == get(21) is not None


@for_each(PAUSING)
def test_retry_after_is_obeyed(make, upstream):
    get = make(hangs=False)
    upstream.fail(429)
    for number in range(5):
        assert isinstance(outcome(get, number), FAILURES)
    assert upstream.count() == 1
    upstream.status = 200
    peerage.testing.advance("601s")
    assert get(0)


@for_each([view, http_page, revalidation])
def test_an_expired_feed_is_revalidated(make, upstream):
    get = make(hangs=False)
    first = get(0)
    peerage.testing.advance("2m")
    assert get(0) == get(0) == first
    assert [headers["If-None-Match"] for *_, headers in upstream.visits] == [None, '"1"']


def test_a_throttled_error_reaches_the_visitor_as_a_503(example, monkeypatch):
    monkeypatch.setattr("ftplib.FTP", lambda *_, **__: pytest.fail("a refused call has connected"))
    module = example("docs/start/shield-an-upstream.md", "flask", "limits = ", "def titles", "ftplib", "errorhandler")
    module.app.get("/archive/<folder>")(module.listing)
    module.archive.pause(600)
    response = module.app.test_client().get("/archive/1")
    assert response.status_code == 503
    assert 500 < int(response.headers["Retry-After"]) <= 601


@pytest.mark.parametrize("failure, attempts", [(404, 1), (500, 3), (HANG, 3)])
def test_each_attempt_of_the_sdk_passes_the_throttle(example, upstream, failure, attempts):
    module = example("docs/start/shield-an-upstream.md", "openai", hangs=failure == HANG)
    upstream.fail(failure)
    assert asyncio.run(module.ask("a question")) is None
    assert throttle_of(upstream).stats()["entered"] >= attempts
    until(lambda: upstream.count("POST") == attempts)


def test_the_sdk_opens_the_breaker_only_in_an_outage(example, upstream):
    module = example("docs/start/shield-an-upstream.md", "openai")

    async def opens_after(status):
        upstream.fail(status)
        assert await asyncio.gather(*map(module.ask, "abcdefghijkl")) == [None] * 12
        return peerage.throttle(f"{upstream.url}#model your-model").stats()["breaker_open"]

    async def check():
        assert not await opens_after(404)
        assert await opens_after(500)

    module.llm.max_retries = 0
    asyncio.run(check())


def test_the_sdk_waits_out_a_429(example, upstream):
    module = example("docs/start/shield-an-upstream.md", "openai")
    upstream.retry_after = "1"
    upstream.fail(429)

    async def check():
        asking = asyncio.create_task(module.ask("a question"))
        stats = throttle_of(upstream).stats
        await asyncio.to_thread(until, lambda: stats()["entered"] and not stats()["running"])
        upstream.status = 200
        assert await asking == "an answer"

    asyncio.run(check())
    assert upstream.count("POST") >= 2


def test_the_first_application_shares_its_fetches_and_its_slots_among_workers(serve, upstream, tmp_path):
    (tmp_path / "app.py").write_text(source_of("docs/start/shield-an-upstream.md", upstream, "flask", "limits = "))
    server = serve("gunicorn --workers 4 --threads 16 app:app --bind 127.0.0.1:{port}")
    server.await_page("/feeds/0")
    with ThreadPoolExecutor(20) as threads:
        assert {answer.status for answer in threads.map(server.get, ["/feeds/0"] * 200)} == {200}
        assert upstream.count() == 1
        upstream.fail(HANG)
        visits = [threads.submit(server.get, f"/feeds/{number}") for number in range(1, 21)]
        refused = list(islice(as_completed(visits), 12))
        assert {visit.result().status for visit in refused} == {503}
        assert upstream.count() <= 1 + 8
        upstream.gate.set()
    assert {visit.result().status for visit in visits} == {200, 503}
