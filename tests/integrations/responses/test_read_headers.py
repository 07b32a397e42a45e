"""A stored response varies by the request headers that the application has read."""

import asyncio
import itertools
from typing import Annotated

import httpx
import pytest
from fastapi import APIRouter, Depends, FastAPI, Header, Request
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import JSONResponse, StreamingResponse
from fastapi.security import APIKeyHeader

from peerage.integrations.fastapi import shared
from peerage.integrations.responses import ResponseCache
from peerage.testing import advance


def client(cache, **options):
    app, runs = FastAPI(dependencies=[Depends(shared("10m"))]), itertools.count()
    guarded = APIRouter(dependencies=[Depends(APIKeyHeader(name="X-Token"))])

    @guarded.get("/guarded")
    async def secret():
        return next(runs)

    @app.get("/declared")
    def declared(x_token: Annotated[str | None, Header()] = None):
        return x_token, next(runs)

    @app.get("/direct")
    async def direct(request: Request):
        return JSONResponse([request.headers.get("X-Token"), next(runs)], headers={"cache-control": "s-maxage=600"})

    @app.api_route("/items", methods=["GET", "PUT"])
    async def items(request: Request):
        return dict(request.headers.items()).get("x-token"), next(runs)

    @app.get("/tenant")
    async def tenant(request: Request):
        return request.state.tenant, next(runs)

    @app.get("/address")
    async def address(request: Request):
        return request.client.host, next(runs)

    @app.middleware("http")
    async def identify(request, call_next):
        request.state.id = request.headers.get("x-request-id")
        if request.url.path == "/tenant":
            request.state.tenant = request.headers.get("x-token")
        return await call_next(request)

    app.include_router(guarded)
    app.add_middleware(ResponseCache, cache=cache, acknowledge=["headers"], **options)
    ids = map(str, itertools.count())

    async def get(path, token, method="GET", root_path="", address="127.0.0.1", **further):
        headers = {"x-request-id": next(ids), "user-agent": next(ids)} | ({"x-token": token} if token else {})
        transport = httpx.ASGITransport(app, root_path=root_path, client=(address, int(next(ids))))
        async with httpx.AsyncClient(transport=transport, base_url="http://site") as http:
            return await http.request(method, path, headers=headers | further)

    return lambda path, token=None, **more: asyncio.run(get(path, token, **more))


@pytest.mark.parametrize("path", ["/declared", "/direct", "/tenant"])
@pytest.mark.parametrize("tokens", [("ann", "bob", None), (None, "ann", "bob")])
def test_each_value_of_a_header_that_was_read_has_its_own_page(cache, path, tokens):
    get = client(cache)
    assert [get(path, token).json() for token in tokens * 2] == [[token, run] for run, token in enumerate(tokens)] * 2
    assert get(path).headers["vary"] == "x-token"


def test_each_address_has_its_own_page_if_it_was_read(cache):
    get, addresses = client(cache), ["127.0.0.1", "127.0.0.2"] * 2
    assert [get("/address", address=host).json() for host in addresses] == [["127.0.0.1", 0], ["127.0.0.2", 1]] * 2
    assert {get("/direct", address=address).json()[1] for address in addresses} == {2}
    assert "vary" not in get("/address").headers


def test_an_ignored_address_does_not_count(cache):
    get = client(cache, ignore_headers=[":client"])
    assert get("/address").json() == get("/address", address="127.0.0.2").json()


def test_a_stored_page_does_not_bypass_an_api_key(cache):
    get = client(cache)
    assert get("/guarded", "ann").status_code == 200
    assert get("/guarded").status_code in (401, 403)


def test_an_ignored_header_does_not_count(cache):
    get = client(cache, ignore_headers=["X-Tok*"])
    assert get("/guarded", "ann").json() == get("/guarded", "bob").json()


def test_headers_that_are_read_all_at_once_count(cache):
    get = client(cache, ignore_headers=["user-agent"])
    assert [get("/items", token).json() for token in ("ann", "bob", "ann")] == [["ann", 0], ["bob", 1], ["ann", 0]]


def test_a_header_that_was_absent_from_the_list_counts(cache):
    get = client(cache, ignore_headers=["user-agent"])
    assert [get("/items", token).json() for token in (None, "ann") * 2] == [[None, 0], ["ann", 1]] * 2


@pytest.mark.moves_clock
def test_a_put_ends_a_variant_that_is_younger_than_the_first(cache):
    get = client(cache, ignore_headers=["user-agent"])
    for token in "ann", "bob":
        before = get("/items", token).json()
        advance(400)
    get("/items", method="PUT")
    get("/items", "ann")
    assert get("/items", "bob").json() != before


def test_a_proxy_is_told_not_to_share_a_personal_response(cache):
    get = client(cache, ignore_cookies=["_ga"])
    requests = {"authorization": "Bearer ann"}, {"cookie": "session=ann"}, {"cookie": "_ga=1"}
    said = [get("/declared", **headers).headers["cache-control"].split(",")[0] for headers in requests]
    assert said == ["private", "private", "public"]


@pytest.mark.parametrize("tag", ["/declared", "/api/declared"])
def test_a_path_is_a_tag_with_and_without_its_root(cache, tag):
    get = client(cache)
    assert [get("/api/declared", root_path="/api").json()[1] for _ in range(2)] == [0, 0]
    cache.invalidate_tag(tag)
    assert get("/api/declared", root_path="/api").json()[1] == 1


@pytest.mark.parametrize("is_compressed", [False, True])
def test_a_header_that_is_read_while_the_body_is_sent_counts(cache, is_compressed):
    app, runs = FastAPI(), itertools.count()

    @app.get("/")
    async def export(request: Request):
        async def rows():
            yield str(next(runs))
            yield request.headers["x-token"]

        length = {} if is_compressed else {"content-length": "4"}
        return StreamingResponse(rows(), headers={"cache-control": "max-age=60", **length})

    if is_compressed:
        app.add_middleware(GZipMiddleware)
    app.add_middleware(ResponseCache, cache=cache, acknowledge=["headers"])

    async def ask():
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://site") as http:
            return [await http.get("/", headers={"x-token": who}) for who in ("ann", "bob") * 2]

    answers = asyncio.run(ask())
    assert [answer.text for answer in answers] == ["0ann", "1bob"] * 2 and "x-token" in answers[-1].headers["vary"]


def test_what_outer_middleware_reads_during_a_compressed_response_does_not_count(cache):
    app, runs = FastAPI(), itertools.count()

    @app.get("/")
    async def news():
        async def rows():
            await asyncio.sleep(0.01)
            yield str(next(runs))
            await asyncio.sleep(0.01)

        return StreamingResponse(rows(), headers={"cache-control": "max-age=60"})

    app.add_middleware(GZipMiddleware)
    app.add_middleware(ResponseCache, cache=cache)

    @app.middleware("http")
    async def log(request, call_next):
        response = await call_next(request)
        assert request.client.host and request.headers["user-agent"]
        return response

    async def server(scope, receive, send):
        async def write(message):
            assert (b"connection", b"close") not in scope["headers"]  # as uvicorn asks
            await send(message)

        await app(scope, receive, write)

    async def ask(number):
        transport = httpx.ASGITransport(server, client=(f"127.0.0.{number}", 1))
        async with httpx.AsyncClient(transport=transport, base_url="http://site") as http:
            return await http.get("/", headers={"user-agent": str(number)})

    answers = [asyncio.run(ask(number)) for number in (1, 2, 3)]
    assert [answer.text for answer in answers] == ["0"] * 3 and answers[-1].headers["vary"].lower() == "accept-encoding"
