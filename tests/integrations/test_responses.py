"""Whole responses of FastAPI, over four workers of uvicorn."""

import asyncio
import collections
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import Ports, Server, new_fleet, until

import peerage

httpx = pytest.importorskip("httpx")
pytest.importorskip("fastapi")
pytest.importorskip("itsdangerous")

from peerage.integrations.fastapi import shared  # noqa: E402
from peerage.integrations.responses import ResponseCache, lifetime  # noqa: E402


class Site:
    """Asks each time over a new connection, so that any worker may answer."""

    def __init__(self, url, renders):
        self.url, self.file = url, renders

    async def ask(self, *requests):
        """All at once. Each is a path, or a path and headers."""
        limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
        async with httpx.AsyncClient(base_url=self.url, limits=limits, timeout=60) as client:
            return await asyncio.gather(*(
                client.get(path, headers=headers) for path, headers in
                ((r, {}) if isinstance(r, str) else r for r in requests)))  # fmt: skip

    def get(self, *requests):
        return asyncio.run(self.ask(*requests))

    def renders(self):
        """How often each page has run since the last call."""
        counts = collections.Counter(self.file.read_text().split())
        self.file.write_text("")
        return counts


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """One for all tests of this file."""
    folder = tmp_path_factory.mktemp("site")
    (renders := folder / "renders").touch()
    with contextlib.closing(Ports()) as ports:
        env = new_fleet(ports.base, TEST_RENDERS=renders, PEER_TIMEOUT=5, PEER_LOAD_TIMEOUT=3600)
        with Server("uvicorn pages_app:app --port {port} --workers 4", ports.base + 30, env, folder / "log",
                    start_new_session=True) as server:
            server.await_log("Application startup complete", 4)
            yield Site(server.url, renders)


@pytest.fixture
def site(server):
    server.renders()
    return server


def test_a_page_under_100_requests_renders_once(site):
    answers = site.get(*[("/news", {"accept-language": "en"})] * 100)
    assert {(a.status_code, a.text) for a in answers} == {(200, '{"news":"News"}')}
    processes = {a.headers["x-process"] for a in answers}
    while len(processes) < 2:
        processes |= {a.headers["x-process"] for a in site.get(*[("/news", {"accept-language": "en"})] * 20)}
    assert site.renders() == {"/news": 1}


def test_two_languages_render_twice(site):
    languages = ["en", "cs"] * 50
    answers = site.get(*[("/news?page=2", {"accept-language": language}) for language in languages])
    assert [a.json()["news"] for a in answers] == ["News", "Novinky"] * 50
    assert site.renders() == {"/news": 2}


def test_a_page_that_uses_the_session_is_never_shared(site):
    cookie = site.get("/login")[0].headers["set-cookie"].split(";")[0]
    answers = site.get(*["/account", ("/account", {"cookie": cookie})] * 10)
    assert [a.json() for a in answers] == ["Hello, stranger", "Hello, Ann"] * 10
    assert site.renders() == {"/account": 20}


def test_a_request_with_a_session_cookie_is_never_shared(site):
    headers = {"accept-language": "en", "cookie": "session=of-somebody"}
    site.get(*[("/news?page=8&takes=0.1", headers)] * 100)
    assert site.renders() == {"/news": 100}


def test_a_cookie_that_changes_no_page_may_be_ignored(site):
    headers = {"accept-language": "en", "cookie": "_ga_1=2"}
    site.get(("/news?page=3", headers))
    site.get(("/news?page=3", headers), ("/news?page=3", {"accept-language": "en"}))
    assert site.renders() == {"/news": 1}


@pytest.mark.parametrize("path", ["/plain", "/private/0.2", "/stream"])
def test_a_response_that_may_not_be_stored_frees_all_who_wait(site, path):
    """After the first one, no run ends before all have begun."""
    for _ in range(2):
        assert {a.status_code for a in site.get(*[f"{path}?alone=1&meet=20"] * 20)} == {200}
        assert site.renders() == {path: 20}


def test_those_who_wait_are_free_as_soon_as_the_headers_are_private(site):
    """No body ends before all have begun."""
    assert [a.text for a in site.get(*["/private/0.3?meet=10"] * 10)] == ["for one visitor"] * 10


def test_a_page_that_becomes_public_is_stored_again(site):
    site.get("/changes")
    open(f"{site.file}.public", "w").close()
    # One request sees that it may be stored, and says so after its response. The next one stores it.
    until(lambda: site.get("/changes") and not site.renders(), what="it is rendered each time")
    site.get(*["/changes"] * 10)
    assert site.renders() == {}


def test_an_etag_is_answered_with_304(site):
    headers = {"accept-language": "en"}
    first, second = site.get(("/news?page=4", headers))[0], site.get(("/news?page=4", headers))[0]
    assert first.headers["etag"] == second.headers["etag"]
    known = {**headers, "if-none-match": f'"other", W/{first.headers["etag"]}'}
    (answer,) = site.get(("/news?page=4", known))
    assert (answer.status_code, answer.content, answer.headers["etag"]) == (304, b"", first.headers["etag"])
    assert "content-length" not in answer.headers and answer.headers["vary"] == "Accept-Language"
    assert site.renders() == {"/news": 1}
    # Also for the request that renders, and then the others get the whole page.
    assert site.get(("/news?page=5", {**headers, "if-none-match": "*"}))[0].status_code == 304
    assert site.get(("/news?page=5", headers))[0].json() == {"news": "News"}


def test_the_age_tells_browsers_how_old_a_page_is(site):
    begun = time.monotonic()
    site.get("/file?aging")
    site.get("/file?aging")     # waits until the page is stored
    time.sleep(1.1)
    assert 1 <= int(site.get("/file?aging")[0].headers["age"]) <= time.monotonic() - begun + 1


def test_a_stale_page_is_renewed_by_one_visitor(site):
    path = "/time?alone=1&meet=3"
    (old,) = site.get(path)
    time.sleep(1.1)
    with ThreadPoolExecutor(1) as thread:
        renewing = thread.submit(until, lambda: site.get(path)[0].text != old.text)
        until(lambda: site.file.read_text().count("/time") == 2)
        assert all(a.text == old.text and int(a.headers["age"]) >= 1 for a in site.get(*[path] * 20))
        assert site.renders() == {"/time": 2}
        site.file.write_text("\n" * 3)      # lets the run end
        assert renewing.result()


def test_a_range_and_an_authorization_get_their_own_answer(site):
    whole = site.get("/file")[0].content
    (part,) = site.get(("/file", {"range": "bytes=2-5"}))
    assert (part.status_code, part.content) == (206, whole[2:6])
    headers = {"accept-language": "en", "authorization": "Bearer 1"}
    site.get(*[("/news?page=6", headers)] * 3)
    assert site.renders() == {"/news": 3}


def test_errors_do_not_queue(site):
    assert {a.status_code for a in site.get(*["/fails?alone=2&meet=20"] * 20)} == {500}


def test_a_path_is_invalidated_with_all_its_variants(site):
    pages = [(f"/news?page={page}", {"accept-language": language}) for page in (7, 8) for language in ("en", "cs")]
    site.get(*pages)
    assert site.renders() == {"/news": 4}
    assert httpx.post(f"{site.url}/forget?path=/news").status_code == 200
    site.get(*pages)
    assert site.renders() == {"/news": 4}


@pytest.mark.parametrize("headers,stored", [
    ({"cache-control": "public, max-age=60"}, (60, 0)),
    ({"Cache-Control": 'S-MaxAge="9", max-age=60'}, (9, 0)),
    ({"cache-control": "max-age=60, stale-while-revalidate=30"}, (60, 30)),
    ({"cache-control": "max-age=60, stale-while-revalidate=30, must-revalidate"}, (60, 0)),
    ({"cache-control": "max-age=0"}, None),
    ({"cache-control": "max-age=-1"}, None),
    ({"cache-control": "public"}, None),
    ({"expires": "Thu, 01 Jan 2099 00:00:00 GMT"}, None),
    ({"cache-control": "max-age=60, private"}, None),
    ({"cache-control": 'max-age=60, no-cache="set-cookie"'}, None),
    ({"cache-control": "max-age=60, no-store"}, None),
    ({"cache-control": "max-age=60", "set-cookie": "a=b"}, None),
    ({"cache-control": "max-age=60", "vary": "accept, *"}, None),
    ({"cache-control": "max-age=60", "content-length": "9000000"}, None),
])  # fmt: skip
def test_only_an_explicit_cache_control_stores(headers, stored):
    headers = {"content-length": "2"} | headers
    encoded = [(name.encode(), value.encode()) for name, value in headers.items()]
    assert lifetime({"status": 200, "headers": encoded}) == stored
    assert lifetime({"status": 206, "headers": encoded}) is None
    assert lifetime({"status": 503, "headers": encoded}) is None


class Page:
    """An ASGI application, and what it has sent."""

    def __init__(self):
        self.runs, self.sent, self.peers = 0, [], peerage.Peers()
        self.leaves_at = 0          # the run whose client leaves, so that it ends without a whole response
        self.app = ResponseCache(self.render, self.peers.cache("pages"))

    async def render(self, scope, receive, send):
        self.runs += 1
        await asyncio.sleep(0.1)
        headers = [(b"cache-control", b"max-age=60"), (b"content-length", b"4"), (b"vary", b"X-Browser")]
        if (b"origin", b"https://shop.example") in scope["headers"]:
            headers.append((b"access-control-allow-origin", b"https://shop.example"))
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": b"pa", "more_body": True})
        if self.runs == self.leaves_at:
            return
        await send({"type": "http.response.body", "body": b"ge"})

    async def send(self, message):
        self.sent.append(message)

    async def ask(self, *headers, path="/"):
        scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": list(headers)}
        await self.app(scope, None, self.send)

    def bodies(self):
        return b"".join(message.get("body", b"|") for message in self.sent)


def test_a_client_that_leaves_does_not_take_the_page_with_it():
    """Some servers cancel the request then."""

    async def main():
        first, *others = [asyncio.create_task(page.ask()) for _ in range(5)]
        while not page.runs:
            await asyncio.sleep(0)
        first.cancel()
        await asyncio.gather(*others)

    page = Page()
    asyncio.run(main())
    assert (page.runs, page.bodies()) == (2, b"|page" * 4)


def test_a_response_without_an_end_is_given_to_nobody():
    """Starlette ends a response in this way if its client has left."""

    async def main():
        await asyncio.gather(*(page.ask() for _ in range(5)))
        await page.ask()

    page = Page()
    page.leaves_at = 1
    asyncio.run(main())
    assert (page.runs, page.bodies()) == (2, b"|page" * 5)


def test_a_page_for_another_origin_has_headers_of_its_own():
    """Middleware for CORS may not say `Vary: Origin` to a request without one."""
    page = Page()
    for headers in [], [(b"origin", b"https://shop.example")], []:
        asyncio.run(page.ask(*headers))
    starts = [dict(message["headers"]) for message in page.sent if "headers" in message]
    assert [b"access-control-allow-origin" in headers for headers in starts] == [False, True, False]
    assert page.runs == 2


def test_an_empty_header_is_not_a_missing_one():
    page = Page()
    for headers in [], [(b"origin", b"")], [], [(b"origin", b"")]:
        asyncio.run(page.ask(*headers))
    assert page.runs == 2


def test_a_key_of_an_api_opens_no_page_for_others():
    page = Page()
    for headers in [(b"x-api-key", b"1")], []:
        asyncio.run(page.ask(*headers))
    assert page.runs == 2


def test_a_host_does_not_pass_for_the_beginning_of_a_path():
    page = Page()
    asyncio.run(page.ask((b"host", b"shop.example/shop"), path="/bread"))
    asyncio.run(page.ask((b"host", b"shop.example"), path="/shop/bread"))
    assert page.runs == 2


def test_the_dashboard_counts_requests_and_runs():
    page = Page()
    for _ in range(3):
        asyncio.run(page.ask())
    assert page.app._usage.totals()[:3] == (3, 2, 1)      # requests, hits, runs


def test_pages_are_served_after_the_peer_layer_has_closed():
    page = Page()
    page.peers.start()
    page.peers.close()
    asyncio.run(page.ask())
    assert (page.runs, page.bodies()) == (1, b"|page")


def test_a_wrong_time_is_a_clear_error():
    with pytest.raises(ValueError, match="ttl: at least a second, not 0.5"):
        shared(0.5)
