"""The application of the rows `django_application`. CACHE in its environment is its entry of CACHES, as JSON."""

from __future__ import annotations

import itertools
import json
import os
import secrets
import time

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path

from .web_server import PAGES

settings.configure(
    SECRET_KEY="of the benchmark",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    CACHES={"default": {**json.loads(os.environ["CACHE"]), "TIMEOUT": 3600}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
    ],
    DEBUG_PROPAGATE_EXCEPTIONS=True,  # into gunicorn's log
)
FRAGMENT = {"title": "A part of a page", "text": secrets.token_hex(480)}  # about 1 KB
requests = itertools.count()


def fragment_keys(number: int) -> list[str]:
    return [f"fragment:{number}:{part}" for part in range(5)]


def fill(request: HttpRequest) -> HttpResponse:
    """Each page has its fragments, and a visitor who is logged in."""
    for number in range(1, PAGES + 1):
        cache.set(SessionStore(f"visitor-{number}").cache_key, {"user": number})
        cache.set_many(dict.fromkeys(fragment_keys(number), FRAGMENT))
    return HttpResponse()


def page(request: HttpRequest, number: int) -> HttpResponse:
    """A session or fragment that the cache has lost fails the request, and with it the row."""
    rate_key = f"rate:{request.session['user']}:{time.time() // 60}"
    count = 1 if cache.add(rate_key, 1, 120) else cache.incr(rate_key)
    keys = fragment_keys(number)
    body = "".join(cache.get(key)["text"] for key in keys)
    if next(requests) % 10 == 0:
        cache.set(keys[0], FRAGMENT)
    return HttpResponse(body, headers={"RateLimit-Used": str(count)})


urlpatterns = [path("fill", fill), path("empty", lambda _: HttpResponse()), path("<int:number>", page)]
app = get_wsgi_application()
if os.environ.get("FILL_EACH_WORKER"):
    fill(HttpRequest())
print("startup complete", flush=True)
