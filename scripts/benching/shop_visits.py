"""Serves the shop of shop_django.py in whole requests, to users who log in, see a few pages, and don't come back."""

from __future__ import annotations

import random
import zlib
from collections.abc import Callable
from http import HTTPStatus
from http.cookies import SimpleCookie
from typing import Any

from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler
from django.db import connection
from django.http import HttpResponse
from django.template import Context, Engine
from django.test import RequestFactory
from django.urls import path

from . import shop_django
from .shop_requests import CATEGORIES, PRODUCTS, WRITES, answer_commands, argument_of, draw_request

VISIT_PAGES_MAX = 9

settings.ALLOWED_HOSTS = ["*"]
settings.ROOT_URLCONF = __name__
settings.SECRET_KEY = __name__
settings.SESSION_ENGINE = "django.contrib.sessions.backends.signed_cookies"
settings.MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
]
connection.settings_dict["CONN_MAX_AGE"] = None

PAGE = Engine().from_string("<h1>{{ user.slug }}</h1>{% for line in lines %}<p>{{ line }}</p>{% endfor %}")


def view(request: Any, name: str, product: int) -> Any:
    if "user" in request.GET:
        request.session["user"] = request.GET["user"]
    user = shop_django.Customer.objects.get(pk=request.session["user"])
    function = getattr(shop_django, name)
    shop_django.statements.clear()
    if name in WRITES:
        function(user.pk, product)
        return HttpResponse()
    lines = function(argument_of(name, user.pk))
    return HttpResponse(PAGE.render(Context({"user": user, "lines": lines})))


urlpatterns = [path("<name>/<int:product>", view)]
application: Callable[..., Any] = WSGIHandler()


def _get(browser: Any, url: str) -> bytes:
    response = application(browser.get(url).environ, lambda *_: None)
    response.close()
    if response.status_code != HTTPStatus.OK:
        raise RuntimeError(f"{url} has answered with {response.status_code}")
    browser.cookies.update(response.cookies)
    return bytes(response.content)


def fill(_users: int) -> None:
    """Cache what all users share."""
    for user in range(CATEGORIES):
        shop_django.catalogue(argument_of("catalogue", user))


def serve(requests: int, users: int) -> dict[str, object]:
    """Serve one visit after the other. A page whose function sends no statement counts as a hit."""
    draw = random.Random(0)
    visitors = iter(range(1, users + 1))
    browser = RequestFactory()
    answers = []
    hits = 0
    pages_left = 0
    for _ in range(requests):
        if not pages_left:
            browser.cookies = SimpleCookie()
            _get(browser, f"/log_in/0?user={next(visitors)}")
            pages_left = draw.randint(1, VISIT_PAGES_MAX)
            continue
        pages_left -= 1
        name = draw_request(draw)
        content = _get(browser, f"/{name}/{draw.randint(1, PRODUCTS)}")
        if name not in WRITES:
            answers.append(zlib.crc32(content))
            hits += not shop_django.statements
    return {"hits": hits, "answers": answers}


def main() -> None:
    with connection.execute_wrapper(shop_django.note_statement):
        answer_commands(fill, serve, shop_django.backend)
