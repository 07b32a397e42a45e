"""Tests `cache_page` with `anonymous`, `max_age` and `ignore_query`, visitors who take turns, and `delete_pattern`.

test_members_site.py has the tests with users, a browser and a proxy.
"""
# ruff: noqa: F811

import hashlib
import io
import secrets
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import django_site  # noqa: F401
import pytest
from django.contrib import messages
from django.core.cache import cache
from django.core.handlers.asgi import ASGIRequest
from django.http import HttpResponse
from django.middleware.csrf import get_token
from django.test import AsyncRequestFactory
from django.utils import translation
from django.utils.http import parse_http_date
from django.views.decorators.cache import cache_control
from django.views.decorators.clickjacking import xframe_options_exempt
from rest_framework.response import Response
from rest_framework.views import APIView
from rig.page_visits import cart, clean, decorated, renders, showing, visit  # noqa: F401

from peerage._monitoring.diagnosis.unhit import STREAK
from peerage.integrations.django import cache_page, cached, invalidate_tag
from peerage.integrations.django.results import results

pytestmark = pytest.mark.quick
TRACKING = ["utm_*", "gclid"]


# -- anonymous ---------------------------------------------------------------------------------


def test_a_page_that_reads_the_session_is_shared_only_on_request_and_the_log_says_how(caplog, decorated):
    view = decorated(showing(lambda request: (cart(request), request.META["REMOTE_ADDR"])), ignore=["REMOTE_ADDR"])
    assert renders(view(visit()) for _ in range(3)) == 3
    assert "anonymous=True" in caplog.text
    view = decorated(showing(cart), anonymous=True)
    assert renders(view(visit()) for _ in range(3)) == 1


@pytest.mark.parametrize(
    "does, reason",
    [
        (lambda request: request.session.update({"seen": 1}), "writes to the session"),
        (lambda request: request.session.flush(), "writes to the session"),
        (lambda request: messages.info(request, "Hello"), "message"),
        (get_token, "CSRF token"),
    ],
)
def test_what_a_hit_would_skip_is_not_stored(caplog, decorated, does, reason):
    view = decorated(showing(does), anonymous=True)
    assert renders(view(visit()) for _ in range(3)) == 3 and reason in caplog.text


@pytest.mark.parametrize("known", [{"cart": "bread"}, {"HTTP_AUTHORIZATION": "Bearer 1"}, {"REMOTE_USER": "ann"}])
def test_the_response_of_any_other_visitor_is_private(decorated, known):
    view = decorated(cache_control(public=True, s_maxage=600)(showing(cart)), anonymous=True)
    shared, own = view(visit()), view(visit(**known))
    assert "private" in own["Cache-Control"] and "public" not in own["Cache-Control"] and "ETag" not in own
    assert own.content != shared.content == view(visit()).content and own["Vary"] == shared["Vary"] == "Cookie"


def test_no_proxy_keeps_it_if_an_outer_decorator_says_public():
    view = cache_control(public=True, max_age=60)(cache_page(600, anonymous=True)(showing(cart)))
    assert "s-maxage=0" in view(visit(cart="bread"))["Cache-Control"]


def test_a_member_makes_no_stranger_wait():
    begun, may_end = threading.Event(), threading.Event()

    def slow_for_members(request):
        if cart(request):
            begun.set()
            assert may_end.wait(60)

    view = cache_page(600, anonymous=True)(showing(slow_for_members))
    with ThreadPoolExecutor(1) as thread:
        member = thread.submit(view, visit(cart="bread"))
        assert begun.wait(60) and renders(view(visit()) for _ in range(2)) == 1
        may_end.set()
        member.result()


def test_a_page_around_an_anonymous_one_is_not_stored_for_everybody():
    view = cache_page(600)(cache_page(600, anonymous=True, max_age=60)(showing(cart)))
    assert [view(visit(cart=cart)).content.split()[0] for cart in (None, "bread", None)] == [b"None", b"bread", b"None"]


def test_the_log_says_if_middleware_gives_everybody_a_session(caplog):
    view = cache_page(600, anonymous=True)(showing(cart))
    for _ in range(STREAK):
        view(visit(cart="bucket 1", HTTP_COOKIE="sessionid=1"))
    assert not caplog.messages
    for _ in range(STREAK):
        view(visit(cart="bucket 1"))
    assert "nobody is anonymous" in caplog.text


@pytest.mark.parametrize(
    "options, error",
    [
        ({"anonymous": "no"}, "anonymous: True or False"),
        ({"max_age": -1}, "max_age: seconds, 0 or more"),
        ({"max_age": True}, "max_age: seconds"),
        ({"ignore_query": "gclid"}, "several names of parameters"),
        ({"ignore_query": [b"gclid"]}, "ignore_query: names of parameters"),
    ],
)
def test_a_wrong_option_is_a_clear_error(options, error):
    with pytest.raises((TypeError, ValueError), match=error):
        cache_page(600, **options)


# -- max_age -----------------------------------------------------------------------------------


def test_an_etag_ends_with_its_rendering_also_if_the_body_stays(decorated):
    """Middleware may add something to the body, and that addition may have changed."""
    view = decorated(lambda request: HttpResponse("the same"), max_age=0, tags=["news"])
    has = {"HTTP_IF_NONE_MATCH": view(visit())["ETag"]}
    assert view(visit(**has)).status_code == 304
    invalidate_tag("news")
    assert view(visit(**has)).status_code == 200


def test_a_304_keeps_the_policies_of_its_page(decorated):
    exempt = xframe_options_exempt(lambda request: HttpResponse(headers={"Referrer-Policy": "origin"}))
    view = decorated(exempt, max_age=0)
    again = view(visit(HTTP_IF_NONE_MATCH=view(visit())["ETag"]))
    assert (again.status_code, again.xframe_options_exempt, again["Referrer-Policy"]) == (304, True, "origin")
    assert again["Cache-Control"] == "max-age=0" and "Content-Type" not in again


@pytest.mark.parametrize(
    "validator, condition",
    [
        ({"ETag": '"1"'}, "HTTP_IF_NONE_MATCH"),
        ({"Last-Modified": "Thu, 01 Jan 2015 00:00:00 GMT"}, "HTTP_IF_MODIFIED_SINCE"),
    ],
)
def test_a_304_for_the_views_own_validator_has_the_new_headers(decorated, validator, condition):
    headers, has = validator | {"X-Total": "1"}, {condition: next(iter(validator.values()))}
    view = decorated(lambda request: HttpResponse("the same", headers=headers), tags=["news"])
    view(visit())
    headers["X-Total"] = "2"
    invalidate_tag("news")
    assert [(got.status_code, got["X-Total"]) for got in (view(visit(**has)), view(visit(**has)))] == [(304, "2")] * 2


def test_a_304_brings_no_new_nonce_for_the_old_body(decorated):
    headers = {"ETag": '"1"', "Content-Security-Policy": "script-src 'nonce-1'"}
    view = decorated(lambda request: HttpResponse(headers=headers))
    again = view(visit(HTTP_IF_NONE_MATCH='"1"'))
    assert again.status_code == 304 and "Content-Security-Policy" not in again


def test_a_429_is_not_stored(decorated):
    view = decorated(cache_control(max_age=60)(lambda request: HttpResponse(secrets.token_hex(8), status=429)))
    assert renders(view(visit()) for _ in range(2)) == 2


def test_tags_alone_change_no_header(decorated):
    headers = decorated(showing(), tags=["news"])(visit()).headers
    assert set(headers) == {"Content-Type", "Expires", "Cache-Control"} and headers["Cache-Control"] == "max-age=600"


def test_max_age_counts_from_each_response(monkeypatch):
    view = cache_page(600, max_age="1m")(showing())
    first, later = view(visit()), time.time() + 300
    monkeypatch.setattr(time, "time", lambda: later)
    hit = view(visit())
    assert (hit.content, hit["Cache-Control"], "Age" in hit) == (first.content, "max-age=60", False)
    assert parse_http_date(hit["Expires"]) == int(later + 60)


def test_a_new_max_age_does_not_get_the_page_with_the_old_headers():
    cache_page(600)(showing())(visit())
    assert cache_page(600, max_age=0)(showing())(visit())["Cache-Control"] == "max-age=0"


@pytest.mark.parametrize(
    "said, ttl",
    [({"max_age": 0, "s_maxage": 100}, 100), ({"max_age": 0, "s_maxage": 9000}, 600), ({"s_maxage": 100}, 600)],
)
def test_a_page_for_proxies_is_stored_for_at_most_the_timeout(said, ttl):
    view = cache_page(600)(cache_control(**said)(showing()))
    assert renders(view(visit()) for _ in range(2)) == 1
    assert ttl - 90 < results().lookup("http://testserver/").ttl_ms / 1000 <= ttl


def test_a_page_for_proxies_keeps_its_headers():
    plain = cache_control(max_age=0, s_maxage=100)(showing())
    assert cache_page(600)(plain)(visit()).headers == plain(visit()).headers


@pytest.mark.parametrize(
    "said", [{"max_age": 0}, {"max_age": 0, "s_maxage": 0}, {"max_age": 0, "s_maxage": 9, "private": True}]
)
def test_a_page_that_no_proxy_may_keep_is_not_stored(said):
    view = cache_page(600, max_age=0)(cache_control(**said)(showing()))
    assert renders(view(visit()) for _ in range(2)) == 2


# -- ignore_query ------------------------------------------------------------------------------


def all_queries(request):
    return (
        request.build_absolute_uri(),
        request.GET.dict(),
        *map(request.META.get, ("RAW_URI", "REQUEST_URI")),
        getattr(request, "environ", {}).get("QUERY_STRING"),
        getattr(request, "scope", {}).get("query_string"),
    )


def by_wsgi(query):
    return visit(f"/?{query}", RAW_URI=f"/?{query}", REQUEST_URI=f"/?{query}")


def by_asgi(query):
    scope = {"method": "GET", "path": "/", "query_string": query.encode(), "headers": [(b"host", b"shop")]}
    return ASGIRequest(scope, io.BytesIO())


@pytest.mark.parametrize("is_parsed", [False, True])
@pytest.mark.parametrize("server", [by_wsgi, by_asgi])
def test_no_page_shows_an_ignored_parameter_and_middleware_has_them_again(decorated, server, is_parsed):
    view, got = decorated(showing(all_queries), ignore_query=TRACKING), []
    for query in "gclid=ID1&page=2&%75tm_term=ID1", "page=2&gclid=ID2&gclid", "page=2":
        request = server(query)
        if is_parsed:
            assert request.GET["page"] == "2"
        got.append(view(request))
        assert all_queries(request) == all_queries(server(query))
    assert renders(got) == 1 and b"ID" not in got[0].content and b"page=2" in got[0].content
    assert b"my_gclid=3" in view(server("page=2&my_gclid=3&gclid=ID3")).content


def test_a_request_of_the_async_test_client_has_its_query_as_text(decorated):
    view = decorated(showing(all_queries), ignore_query=TRACKING)
    got = [view(AsyncRequestFactory().get(f"/?page=2&gclid=ID{number}")) for number in range(2)]
    assert renders(got) == 1 and b"ID" not in got[0].content and b"page=2" in got[0].content


def test_what_middleware_has_taken_from_an_ignored_parameter_is_an_input(decorated):
    view = decorated(showing(lambda request: request.campaign), ignore_query=TRACKING)
    for name in "spring", "autumn":
        request = visit(f"/?utm_campaign={name}")
        request.campaign = request.GET["utm_campaign"]
        assert view(request).content.decode().startswith(name)


# -- two kinds of visitor ----------------------------------------------------------------------


@pytest.mark.parametrize("turns", ["html json", "json html"])
def test_a_browser_does_not_keep_the_page_of_a_json_client_from_being_stored(decorated, turns):
    view = decorated(showing(lambda request: request.headers["Accept"] == "html" and get_token(request)), tags=["news"])
    for _ in range(2):
        got = {kind: [] for kind in turns.split()}
        for kind in turns.split() * 6:
            got[kind].append(view(visit(HTTP_ACCEPT=kind)))
        assert renders(got["html"]) == 6 and renders(got["json"]) <= 2
        assert {response.content.split()[0] for response in got["json"]} == {b"False"}
        invalidate_tag("news")
        assert view(visit(HTTP_ACCEPT="json")).content != got["json"][-1].content


def test_the_same_in_rest_framework():
    class Api(APIView):
        def get(self, request):
            return Response(
                secrets.token_hex(8),
                headers={} if request.accepted_media_type.endswith("json") else {"Cache-Control": "private"},
            )

    view = cache_page(600)(Api.as_view(renderer_classes=django_site.Api.renderer_classes))
    got = [view(visit(HTTP_ACCEPT=kind)) for kind in ("text/html", "application/json") * 6]
    assert (renders(got[::2]), renders(got[1::2])) == (6, 2)


# -- delete_pattern ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    "pattern, deleted",
    [
        ("*news*", {"news"}),
        ("views.decorators.cache.cache_page.shop.GET.*", {"shop"}),
        ("*cache_header.news.*", {"news"}),
        ("views.decorators.cache.*", {"news", "shop", ""}),
        ("*", {"news", "shop", ""}),
        (f"*{hashlib.md5(b'http://testserver/news').hexdigest()}*", {"news", "shop", ""}),
        ("news*", set()),
        ("*testserver*", set()),
        ("*[0-9]*", set()),
    ],
)
def test_delete_pattern_finds_pages_by_the_keys_that_django_gives_them(pattern, deleted):
    views = {
        prefix: cache_page(600, key_prefix=prefix)(showing(lambda request: request.headers["Accept"]))
        for prefix in ("news", "shop", "")
    }
    result = cached(name="news")(lambda: secrets.token_hex(8))

    def pages(prefix):
        for language, accept in ("en", "html"), ("en", "json"), ("cs", "html"):
            with translation.override(language):
                yield views[prefix](visit("/news", HTTP_ACCEPT=accept)).content

    before, kept = {prefix: set(pages(prefix)) for prefix in views}, result()
    assert bool(cache.delete_pattern(pattern)) is bool(deleted)
    assert {prefix: len(before[prefix] & set(pages(prefix))) for prefix in views} == {
        prefix: 0 if prefix in deleted else 3 for prefix in views
    }
    assert result() == kept
