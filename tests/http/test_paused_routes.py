"""A rate limit pauses one route for one set of credentials. Once four of their routes are paused, all of them are."""

import asyncio
import json
import threading

import pytest
from every_client import Process
from rig import DEADLINE_S, until
from rig.shielded import Site

import peerage.testing
from peerage._monitoring import throttle_rows, throttle_text

WAIT = {"Retry-After": "600"}
SPENT = WAIT | {"X-RateLimit-Remaining": "0"}
ANN = {"Authorization": "ann"}


class Crawler:
    """Shielded clients in several workers, which take turns. Each request names the headers that its 429 must have."""

    def __init__(self, site):
        self.site = site
        self.server = site.upstream(self.answer)
        self.clients = site.clients(len(site.nodes), limits={"wait": 0})
        self.turns = 0

    @staticmethod
    def answer(visit):
        limit = json.loads(visit.headers["Limit"])
        return (429, limit, "") if limit else (200, {}, "")

    def is_sent(self, path, limit=None, headers=ANN, method="GET", **options):
        self.turns += 1
        before = len(self.server.visits)
        client = self.clients[self.turns % len(self.clients)]
        client.request(method, self.server.url + path, headers=headers | {"Limit": json.dumps(limit)}, **options)
        return len(self.server.visits) > before

    def crawl(self, limit, headers=ANN):
        """Ask for 20 new paths, and return how many requests were sent."""
        return sum(self.is_sent(f"/hidden/{number}", limit, headers) for number in range(20))

    def paused_rows(self):
        reports = [report for node in self.site.nodes for report in node._node.figures.throttles()]
        return [row for row in throttle_rows.merge(reports) if row["part_of"] == self.site.name]


@pytest.fixture(scope="module")
def four_nodes():
    with peerage.testing.fleet(4, timeout=2) as made:
        yield made


@pytest.fixture(params=["httpx", "httpx-async"])
def crawler(request, four_nodes):
    with Site(request.param, four_nodes) as site:
        yield Crawler(site)


@pytest.mark.parametrize(("own", "other"), [(ANN, {}), ({}, ANN)])
def test_a_route_is_a_method_and_a_path_of_one_set_of_credentials(crawler, own, other):
    crawler.is_sent("/a?page=1", WAIT, own)
    assert not crawler.is_sent("/a?page=2", headers=own)
    assert crawler.is_sent("/a", headers=own, method="POST")
    assert crawler.is_sent("/a/b", headers=own)
    assert crawler.is_sent("/a", headers=other)


@pytest.mark.parametrize(("own", "other"), [(ANN, {}), ({}, ANN)])
@pytest.mark.parametrize(
    "limit",
    [
        WAIT,
        WAIT | {"X-RateLimit-Resource": "graphql", "X-RateLimit-Remaining": "9"},
        WAIT | {"X-RateLimit-Global": "true", "X-RateLimit-Bucket": "abc"},
    ],
)
def test_four_paused_routes_pause_all_routes_of_their_credentials(crawler, limit, own, other):
    assert crawler.crawl(limit, own) == 4
    assert crawler.is_sent("/hidden/0", headers=other)


@pytest.mark.parametrize("bucket", ["X-RateLimit-Resource", "X-RateLimit-Bucket"])
def test_a_named_bucket_neither_widens_nor_counts(crawler, bucket):
    assert [crawler.crawl(SPENT | {bucket: "search"}) for _ in range(2)] == [20, 0]
    crawler.is_sent("/a", WAIT)
    assert crawler.is_sent("/b")


def test_the_core_limit_of_github_spares_its_other_buckets(crawler):
    assert crawler.crawl(SPENT | {"X-RateLimit-Resource": "core"}) == 4
    assert all(map(crawler.is_sent, ("/graphql", "/api/graphql", "/search/issues", "/api/v3/rate_limit")))
    assert not crawler.is_sent("/repos/acme/search/issues")
    assert len(crawler.paused_rows()) == 1


def test_a_wide_pause_lasts_only_while_four_routes_are_paused(crawler):
    for path, seconds in zip("abcd", (9000, 600, 5000, 7000), strict=True):
        crawler.is_sent(f"/{path}", {"Retry-After": str(seconds)})
    (wide,) = [row for row in crawler.paused_rows() if "#route-" not in row["name"]]
    assert 500 < wide["paused_seconds"] <= 600
    assert len(crawler.paused_rows()) == 4  # the wide pause, and the three routes that outlast it


def test_a_refusal_that_sets_a_cookie_pauses_all_routes_at_once(crawler):
    assert crawler.crawl(WAIT | {"Set-Cookie": "visit=1"}, headers={}) == 1


def test_each_operation_of_aws_is_a_route(crawler):
    def call(operation, limit=None):
        by_header = crawler.is_sent("/", limit, {"X-Amz-Target": operation}, "POST")
        return by_header, crawler.is_sent("/", limit, {}, "POST", content=f"Action={operation}&N={crawler.turns}")

    call("Scan", WAIT)
    assert [call("Scan"), call("Query")] == [(False, False), (True, True)]


def test_the_monitors_show_each_pause_once_and_no_path(crawler, caplog):
    crawler.is_sent("/hidden/0", WAIT)
    assert list(map(throttle_text.cause, crawler.paused_rows())) == [
        "Retry-After for one route of one set of credentials"
    ]
    shown = str(crawler.paused_rows())
    crawler.crawl(WAIT)
    assert list(map(throttle_text.cause, crawler.paused_rows())) == ["Retry-After for one set of credentials"]
    assert "hidden" not in shown + str(crawler.paused_rows()) + caplog.text


@pytest.mark.parametrize("limit", [WAIT, SPENT | {"X-RateLimit-Resource": "core"}])
@pytest.mark.parametrize("library", ["httpx", "httpx-async"])
def test_the_statistics_and_the_log_count_a_widened_pause_once(caplog, library, limit):
    """The fleet is new, because earlier tests may have used up a node's rate of log lines."""
    with peerage.testing.fleet(4, timeout=2) as nodes, Site(library, nodes) as site:
        assert Crawler(site).crawl(limit) == 4
        until(lambda: "now covers all routes" in caplog.text and nodes[0].stats()["throttles_pauses"] == 1)
        assert caplog.text.count(" is paused for ") == 1


@pytest.mark.parametrize(
    ("limit", "cause"),
    [
        ({"x-ratelimit-remaining-tokens": "0", "x-ratelimit-reset-tokens": "6m0s"}, "x-ratelimit-reset-tokens"),
        ({"retry-after-ms": "600000"}, "retry-after-ms"),
        ({"RateLimit": "remaining=0, reset=600"}, "RateLimit"),
    ],
)
def test_a_pause_names_the_header_that_has_begun_it(crawler, limit, cause):
    crawler.is_sent("/hidden", limit)
    (row,) = crawler.paused_rows()
    assert (row["paused_by"], "The upstream has asked" in throttle_text.trouble(row).fix) == (cause, True)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_resume_ends_all_pauses_below_its_throttle_and_no_other(crawler, is_async):
    def chat(limit=None):
        return crawler.is_sent("/v1/chat/completions", limit, method="POST", content='{"model": "big"}')

    site = crawler.site
    neighbours = [site.nodes[0].throttle(site.name + end) for end in ("2", "#mine")]
    for each in neighbours:
        each.pause(600)
    crawler.is_sent("/search", SPENT | {"X-RateLimit-Resource": "search"})
    chat(WAIT)
    crawler.crawl(WAIT)
    asyncio.run(site.throttle(1).aresume()) if is_async else site.throttle(1).resume()
    assert crawler.paused_rows() == []
    assert (crawler.crawl(None), crawler.is_sent("/search"), chat()) == (20, True, True)
    assert all(each.stats()["paused_seconds"] for each in neighbours)


@pytest.mark.parametrize(("timeout", "limit"), [({"total": 0.3}, 1), ({"connect": 0.3}, 1), ({"total": 0.3}, 9)])
def test_only_a_timeout_outside_the_pool_of_aiohttp_opens_the_breaker(nodes, timeout, limit):
    aiohttp = pytest.importorskip("aiohttp")
    release = threading.Event()

    async def time_out(server):
        async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=limit)) as session:
            holder = asyncio.ensure_future(session.get(server.url + "/long"))
            await asyncio.to_thread(until, lambda: server.visits)
            with pytest.raises(asyncio.TimeoutError):
                await session.get(server.url + "/queued", timeout=aiohttp.ClientTimeout(**timeout))
            holder.cancel()

    with Process("httpx", nodes) as process:
        server = process.named(
            lambda visit: (visit.path == "/" or release.wait(DEADLINE_S)) and (200, {}, ""),
            throttle={"failures": 1, "rest": 600, "wait": 0},
        )
        process.callback(release.set)
        client = process.bare()
        nodes[0].throttle(server.url).resume()  # so that the first use of a throttle does not eat into a timeout
        asyncio.run(time_out(server))
        assert client.get(server.url).status_code == (200 if limit == 1 else 503)
