"""Views with `cache_page`, and visits to them within the process."""

import secrets

import django_site  # noqa: F401
import pytest
from asgiref.sync import async_to_sync
from django.contrib.messages.storage.cookie import CookieStorage
from django.contrib.sessions.backends.signed_cookies import SessionStore
from django.http import HttpResponse
from django.test import RequestFactory

import peerage.testing
from peerage.integrations.django import cache_page


@pytest.fixture(autouse=True)
def clean():
    peerage.testing.clean()


def showing(show=lambda request: ""):
    return lambda request: HttpResponse(f"{show(request)} #{secrets.token_hex(8)}")


def as_async(view):
    async def respond(request):
        return view(request)

    return respond


@pytest.fixture(params=["sync", "async"])
def decorated(request):
    """decorated(view, **options) -> a sync function that calls the cached view of either kind."""
    if request.param == "sync":
        return lambda view, **options: cache_page(600, **options)(view)
    return lambda view, **options: async_to_sync(cache_page(600, **options)(as_async(view)))


def visit(url="/", cart=None, **meta):
    request = RequestFactory().get(url, **meta)
    request.session, request._messages = SessionStore(), CookieStorage(request)
    if cart:
        request.session["cart"] = cart
    return request


def renders(responses):
    return len({response.content for response in responses})


def cart(request):
    return request.session.get("cart")


def shown(response):
    return response.content.decode().rpartition(" #")[0]
