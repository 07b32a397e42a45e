"""Without `expected=`, an exception such as "not found" counts as an answer for `stale` and a throttle's breaker."""

import asyncio
import builtins
import contextlib
import urllib.error

import aiohttp
import django.core.exceptions
import django.http
import fastapi
import httpx
import pytest
import requests
import sqlalchemy.exc
import werkzeug.exceptions

import peerage
from peerage._adapters.answers import states_an_answer

pytestmark = pytest.mark.quick


def of_httpx(status, headers=None):
    request = httpx.Request("GET", "http://127.0.0.1/")
    return httpx.HTTPStatusError("", request=request, response=httpx.Response(status, headers=headers))


def of_requests(status):
    response = requests.Response()
    response.status_code = status
    return requests.HTTPError(response=response)


class SdkError(Exception):
    def __init__(self, status):
        self.response = httpx.Response(status)


class VendorError(Exception):
    code = status = status_code = 404


@pytest.mark.parametrize(
    "make",
    [
        of_httpx,
        of_requests,
        SdkError,
        fastapi.HTTPException,
        lambda status: werkzeug.exceptions.default_exceptions[status](),
        lambda status: urllib.error.HTTPError("", status, "", {}, None),
        lambda status: aiohttp.ClientResponseError(None, (), status=status),
    ],
)
def test_a_status_of_the_400s_is_an_answer_unless_it_asks_for_a_retry(make):
    statuses = 400, 401, 403, 404, 408, 410, 429, 500, 503
    assert [status for status in statuses if states_an_answer(make(status))] == [400, 401, 403, 404, 410]


@pytest.mark.parametrize(
    ("error", "is_answer"),
    [
        (django.http.Http404(), True),
        (django.core.exceptions.ObjectDoesNotExist(), True),
        (django.core.exceptions.PermissionDenied(), True),
        (django.core.exceptions.BadRequest(), True),
        (django.core.exceptions.DisallowedHost(), True),
        (django.core.exceptions.ImproperlyConfigured(), False),
        (sqlalchemy.exc.NoResultFound(), True),
        (sqlalchemy.exc.MultipleResultsFound(), False),
        (of_httpx(403, {"X-RateLimit-Remaining": "0"}), False),
        (requests.ConnectionError(), False),
        (KeyError(), False),
        (PermissionError(), False),
        (VendorError(), False),
    ],
)
def test_other_exceptions_are_answers_only_by_their_class(error, is_answer):
    assert states_an_answer(error) is is_answer


@pytest.mark.skipif(not hasattr(builtins, "ExceptionGroup"), reason="Python 3.11 has added groups")
def test_a_group_is_an_answer_if_all_its_members_are():
    def group(*members):
        return builtins.ExceptionGroup("", members)

    assert states_an_answer(group(of_httpx(404), group(django.http.Http404())))
    assert not states_an_answer(group(of_httpx(404), group(of_httpx(503))))


trouble = []


def article():
    if trouble:
        raise trouble[0]
    return "the article"


async def aarticle():
    return article()


def declare(form, cache):
    """Return a function that gets the article through one form of caching."""
    if form == "many":
        many = cache.cached_many(name="many")(lambda ids: {1: article()})
        return lambda: many([1])[1]
    if form == "async":
        function = cache.cached(aarticle)
        return lambda: asyncio.run(function())
    if form == "loader":
        return lambda: cache.get_or_load("key", article)
    return cache.cached(article)


@pytest.mark.parametrize("form", ["sync", "async", "many", "loader"])
@pytest.mark.parametrize(
    ("options", "is_answer"), [({}, True), ({"expected": KeyError}, True), ({"expected": lambda _: False}, False)]
)
def test_stale_does_not_hide_an_answer_unless_a_predicate_says_so(peers, form, options, is_answer):
    trouble.clear()
    get = declare(form, peers.cache("c", ttl=0.01, stale="1h", **options))
    get()
    asyncio.run(asyncio.sleep(0.03))
    for status, is_hidden in (503, True), (404, not is_answer), (503, not is_answer):
        trouble[:] = [fastapi.HTTPException(status)]
        with contextlib.nullcontext() if is_hidden else pytest.raises(fastapi.HTTPException):
            assert get() == "the article"


@pytest.mark.parametrize(
    ("error", "options", "is_shared"),
    [
        (of_httpx(401), {}, False),
        (fastapi.HTTPException(403), {}, False),
        (django.core.exceptions.PermissionDenied(), {}, False),
        (of_httpx(404), {}, True),
        (of_httpx(401), {"expected": httpx.HTTPStatusError}, True),
        (of_httpx(401), {"expected": lambda _: True}, True),
    ],
)
def test_a_waiter_tries_its_own_credentials_after_a_denial(peers, error, options, is_shared):
    @peers.cache("c").cached(name="fetch", ignore=["token"], **options)
    async def fetch(token):
        if token == "expired":
            has_begun.set()
            await asyncio.sleep(0.2)
            raise error
        return "the article"

    async def wait_for_both():
        first = asyncio.create_task(fetch("expired"))
        await has_begun.wait()
        with pytest.raises(type(error)) if is_shared else contextlib.nullcontext():
            assert await fetch("valid") == "the article"
        with pytest.raises(type(error)):
            await first

    has_begun = asyncio.Event()
    asyncio.run(wait_for_both())


@pytest.mark.parametrize(("status", "opens"), [(404, False), (429, True), (500, True)])
def test_only_failures_open_the_breaker(peers, status, opens):
    origin = peers.throttle("origin", failures=3, rest="1m")
    for _ in range(4):
        with contextlib.suppress(httpx.HTTPStatusError, peerage.ThrottledError), origin:
            raise of_httpx(status)
    assert origin.stats()["breaker_open"] is opens
