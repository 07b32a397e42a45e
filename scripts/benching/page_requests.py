"""The rows `page_request_...`: a browser's request for a cached page, through the application's own entry point, beside
an uncached view that returns a constant, or beside Django's own `cache_page`. Further rows say what `ResponseCache`
adds to the requests that it can't serve. They run in a process of their own, because Django has one set of
settings."""

from __future__ import annotations

import asyncio
import io
import itertools
import types
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from typing import Any

from .measure import Row, Size, row_of, tight, time_cpu
from .page_hits import BODY, OF_BROWSER

HEADERS = {"Host": "shop.example", **OF_BROWSER}
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]
OPTIONS: dict[str, dict[str, Any]] = {
    "django": {},
    "declared": {"vary": ()},
    "anonymous": {"vary": (), "anonymous": True},
}
# Requests to a route that is not cached: the method, the path, and the limit. `{}` is a new number each time.
UNSERVED = {"get": ("GET", "/basket", 1.3), "post": ("POST", "/basket", 1.5), "new_url": ("GET", "/orders/{}", None)}

Subjects = dict[str, Callable[[int], None]]


def page_request(size: Size) -> Iterator[Row]:
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        yield from pool.submit(_measure, size).result()


def _measure(size: Size) -> list[Row]:
    renders: list[str] = []
    of_django, of_fastapi = _microseconds(_django(renders), size), _microseconds(_fastapi(renders), size)
    assert len([url for url in renders if url != "/constant"]) == len(OPTIONS) + 2, "each page is rendered once"
    rows = [
        row_of(
            f"page_request_{name}", "us", {"ours": of_django[name], "constant": of_django["constant"]}, "constant", None
        )
        for name in OPTIONS
    ]
    rows += [
        row_of(
            f"page_request_{name}_rival", "us", {"ours": of_django[name], "Django": of_django["own"]}, "Django", 0.95
        )
        for name in ("django", "declared")
    ]
    rows.append(row_of("page_request_fastapi", "us", of_fastapi, "constant", 0.45))
    for name, (method, url, goal) in UNSERVED.items():
        pair = {who: _asking(_api(who == "ours", renders), method, url) for who in ("ours", "constant")}
        rows.append(row_of(f"page_request_unserved_{name}", "us", _microseconds(pair, size), "constant", goal))
    return rows


def _microseconds(subjects: Subjects, size: Size) -> dict[str, list[float]]:
    return {who: [ns / 1000 for ns in times] for who, times in time_cpu(subjects, size.calls(100, 5), size).items()}


def _django(renders: list[str]) -> Subjects:
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import path
    from django.views.decorators.cache import cache_page as djangos_own

    from peerage.integrations.django import cache_page

    def view(request: Any) -> HttpResponse:
        renders.append(request.path)
        return HttpResponse(BODY)

    urls: Any = types.ModuleType("urls")
    settings.configure(
        ROOT_URLCONF=urls,
        ALLOWED_HOSTS=["*"],
        SECRET_KEY="bench",
        MIDDLEWARE=MIDDLEWARE,
        INSTALLED_APPS=[f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions", "messages")],
        DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
        CACHES={
            "default": {"BACKEND": "peerage.integrations.django.PeerageCache"},
            "local": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"},
        },
    )
    site: Any = get_wsgi_application()
    views = {"constant": view} | {name: cache_page(3600, **options)(view) for name, options in OPTIONS.items()}
    views["own"] = djangos_own(3600, cache="local")(view)
    urls.urlpatterns = [path(name, view) for name, view in views.items()]
    environ = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in HEADERS.items()} | {
        "REQUEST_METHOD": "GET",
        "QUERY_STRING": "",
        "SERVER_NAME": "shop",
        "SERVER_PORT": "80",
        "REMOTE_ADDR": "127.0.0.1",
        "wsgi.url_scheme": "http",
    }

    def ask(url: str) -> None:
        response = site({**environ, "PATH_INFO": url, "wsgi.input": io.BytesIO()}, lambda *_: None)
        assert b"".join(response) == BODY
        response.close()

    return {name: tight("ask(url)", ask=ask, url=f"/{name}") for name in views}


def _fastapi(renders: list[str]) -> Subjects:
    return {"ours": _asking(_api(True, renders), "GET", "/news"), "constant": _asking(_api(False, []), "GET", "/news")}


def _api(is_cached: bool, renders: list[str]) -> Any:
    import fastapi

    import peerage
    from peerage.integrations.responses import ResponseCache

    app = fastapi.FastAPI()
    if is_cached:
        app.add_middleware(ResponseCache, cache=peerage.cache("pages"), ignore_cookies=["_ga*"])

    @app.get("/news", response_model=None)
    async def news() -> Any:
        renders.append("/news")
        return fastapi.Response(BODY, headers={"Cache-Control": "public, max-age=0, s-maxage=3600"})

    @app.get("/orders/{number}", response_model=None)
    @app.api_route("/basket", methods=["GET", "POST"], response_model=None)
    async def uncached() -> Any:
        return fastapi.Response(BODY)

    return app


def _asking(app: Any, method: str, url: str) -> Callable[[int], None]:
    loop, numbers = asyncio.new_event_loop(), itertools.count()
    headers = [(name.lower().encode(), value.encode()) for name, value in HEADERS.items()]
    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": method,
        "scheme": "http",
        "root_path": "",
        "query_string": b"",
        "client": ("127.0.0.1", 1),
    }

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": b""}

    async def send(message: Any) -> None:
        assert message.get("body", BODY) == BODY

    async def ask(paths: list[str]) -> None:
        for path in paths:
            await app({**scope, "path": path, "raw_path": path.encode(), "headers": [*headers]}, receive, send)

    return lambda times: loop.run_until_complete(
        ask([url.format(next(numbers)) for _ in range(times)] if "{}" in url else [url] * times)
    )
