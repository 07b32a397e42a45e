"""`cache_page` stores a page only where it can show that the page is public."""

import secrets
from types import SimpleNamespace

import django_site  # noqa: F401
import pytest
from csp.middleware import CSPMiddleware
from django.http import HttpResponse
from django.test import RequestFactory
from django.utils.decorators import method_decorator
from django.views.decorators.vary import vary_on_cookie
from rest_framework import authentication, permissions
from rest_framework.response import Response
from rest_framework.views import APIView

import peerage.testing
from peerage.integrations.django import cache_page
from peerage.integrations.django.results import results

pytestmark = pytest.mark.quick
cached = cache_page(60)


@pytest.fixture(autouse=True)
def clean():
    peerage.testing.clean()


def get(view, **meta):
    response = view(RequestFactory().get("/", **meta))
    return getattr(response, "render", lambda: response)().content.decode().strip('"')


class ByHeader(authentication.BaseAuthentication):
    def authenticate(self, request):
        name = request.headers.get("x-user")
        return (SimpleNamespace(name=name, is_authenticated=True), None) if name else None


class InOffice(permissions.BasePermission):
    def has_permission(self, request, view):
        return request.META["REMOTE_ADDR"] == "127.0.0.1"


def api(where, respond, **policy):
    class View(APIView):
        def get(self, request):
            return respond(getattr(request.user, "name", f"stranger {secrets.token_hex(8)}"))

    if where == "view":
        return cached(View.as_view(**policy))
    return method_decorator(cached, where)(View).as_view(**policy)


@pytest.mark.parametrize("respond", [Response, HttpResponse])
@pytest.mark.parametrize("where", ["view", "dispatch", "get"])
class TestRestFramework:
    def test_each_user_gets_their_own_page(self, where, respond):
        view = api(where, respond, authentication_classes=[ByHeader], permission_classes=[permissions.IsAuthenticated])
        assert [get(view, HTTP_X_USER=name) for name in ("ann", "bob")] == ["ann", "bob"]
        assert "credentials were not provided" in get(view)

    def test_a_user_does_not_get_the_page_of_a_stranger(self, where, respond):
        view = api(where, respond, authentication_classes=[ByHeader])
        assert get(view).startswith("stranger") and get(view, HTTP_X_USER="ann") == "ann"

    def test_a_permission_is_checked_for_everybody(self, where, respond):
        view = api(where, respond, permission_classes=[InOffice])
        assert get(view).startswith("stranger") and "permission" in get(view, REMOTE_ADDR="127.0.0.2")


@pytest.mark.parametrize("respond", [Response, HttpResponse])
def test_an_open_api_is_shared(respond):
    view = api("view", respond, authentication_classes=[authentication.BasicAuthentication])
    assert get(view) == get(view)


def own_nonce(view):
    def respond(request):
        request.nonce = secrets.token_hex(8)
        return view(request)

    return respond


@pytest.mark.parametrize("view", [
    CSPMiddleware(cached(lambda request: HttpResponse(str(request.csp_nonce)))),
    own_nonce(cached(lambda request: HttpResponse(request.nonce))),
    cached(lambda request: HttpResponse(f'<script nonce="{secrets.token_hex(8)}">')),
    cached(lambda request: HttpResponse(
        secrets.token_hex(8), headers={"Content-Security-Policy": "script-src 'nonce-a'"})),
    cached(lambda request: HttpResponse(secrets.token_hex(8), headers={"set-cookie": "cart=1"})),
])  # fmt: skip
def test_a_nonce_or_a_cookie_is_for_one_visitor(view):
    assert get(view) != get(view)


def test_a_nonce_that_the_page_does_not_use_is_no_obstacle():
    view = own_nonce(CSPMiddleware(cached(lambda request: HttpResponse(secrets.token_hex(8)))))
    assert get(view) == get(view)


@pytest.mark.parametrize("varies", [False, True])
def test_a_page_that_reads_a_cookie_is_stored_only_if_it_says_so(varies):
    def cart(request):
        return HttpResponse(f"{request.COOKIES.get('cart')} {secrets.token_hex(8)}")

    view = cached(vary_on_cookie(cart) if varies else cart)
    first, other, again = (get(view, HTTP_COOKIE=f"cart={number}") for number in (1, 2, 1))
    assert other.startswith("2 ") and (first == again) is varies


def test_a_user_whom_the_web_server_knows_gets_their_own_page():
    view = cached(lambda request: HttpResponse(request.META.get("REMOTE_USER", "stranger")))
    assert [get(view), get(view, REMOTE_USER="ann")] == ["stranger", "ann"]


@pytest.mark.parametrize("headers,served", [({}, "old"), ({"Allow": "GET"}, "new"), ({"Set-Cookie": "a=1"}, "new")])
def test_a_page_of_an_older_release_is_served_unless_it_may_be_personal(headers, served):
    results().set("http://testserver/", (200, "OK", headers, b"old", {}, 0))
    assert get(cached(lambda request: HttpResponse("new"))) == served
