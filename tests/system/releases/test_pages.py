"""Releases can read each other's pages of `cache_page`, on a site with Django's usual middleware."""

import ast
import subprocess

import pytest
from rig import changed, clean_environment
from rig.releases import LAST, PRESENT, PROTOCOL_1, V0_5, V0_14, python, since

pytestmark = pytest.mark.timeout(600)

# This program gets the entry that another release has stored, and prints its own entry.
SITE = """
import django, django.conf
django.conf.settings.configure(
    SECRET_KEY="x", ALLOWED_HOSTS=["*"], ROOT_URLCONF="__main__",
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware",
                "django.contrib.auth.middleware.AuthenticationMiddleware",
                "django.contrib.messages.middleware.MessageMiddleware"])
django.setup()
from django.http import HttpResponse
from django.test import Client
from django.urls import path
from peerage.integrations.django import cache_page
from peerage.integrations.django.results import results

def news(request):
    return HttpResponse(WHO)

urlpatterns = [path("", cache_page(60)(news))]
if STORED:
    results().set("http://testserver/", STORED)
print(repr((Client().get("/").content.decode(), results().get("http://testserver/"))))
"""


def ask(release, env, stored=None):
    code = f"WHO, STORED = {(release, stored)!r}{SITE}"
    return subprocess.check_output(python(release, code), env=env, text=True)


@pytest.mark.parametrize("writer", since(PROTOCOL_1))
def test_a_public_page_of_an_earlier_release_is_served(writer, recorded):
    env = changed(clean_environment() | recorded.env, PEER_LABEL=None, PEER_SECRET=None)
    _, stored = ast.literal_eval(recorded(lambda: ask(writer, env)))
    assert ast.literal_eval(ask(PRESENT, env, stored))[0] == writer


# Members get a private page, and visit first. So the guests' page lies behind a signpost, an entry that only lists what
# the pages of a URL vary on.
SIGNPOSTS = """
import asyncio, django, django.conf, peerage
django.conf.settings.configure(ALLOWED_HOSTS=["*"])
django.setup()
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page
from peerage.integrations.responses import ResponseCache
peerage.get_peers().start()
OPTIONS = {"acknowledge": ["headers"]} if ACKNOWLEDGES else {}

def headers(kind):
    return {"cache-control": "private" if kind == "member" else "max-age=600", "vary": "x-kind", "content-length": "6"}

@cache_page(600, vary=())
def view(request):
    return HttpResponse(WHO, headers=headers(request.headers["x-kind"]))

async def application(scope, receive, send):
    kind = dict(scope["headers"])[b"x-kind"].decode()
    await send({"type": "http.response.start", "status": 200,
                "headers": [(name.encode(), value.encode()) for name, value in headers(kind).items()]})
    await send({"type": "http.response.body", "body": WHO.encode()})

async def ask(kind, cached=ResponseCache(application, **OPTIONS)):
    sent, received = asyncio.Queue(), asyncio.Queue()
    received.put_nowait({"type": "http.request"})
    await cached({"type": "http", "method": "GET", "scheme": "http", "path": "/", "raw_path": b"/", "query_string": b"",
                  "headers": [(b"host", b"shop"), (b"x-kind", kind.encode())]}, received.get, sent.put)
    return [await sent.get(), await sent.get()][1]["body"].decode()

for kind in KINDS:
    print(view(RequestFactory().get("/", headers={"x-kind": kind})).content.decode(), asyncio.run(ask(kind)))
"""
HAS_SIGNPOSTS = """
from peerage.integrations.django.results import results
for cache in results(), peerage.cache("responses"):
    assert "signpost" in repr(cache.get_many(cache.keys()))
"""


@pytest.mark.parametrize(("writer", "reader"), [*((release, PRESENT) for release in since(V0_5)), (PRESENT, LAST)])
def test_signposts_lead_to_the_pages_of_the_other_release(writer, reader, recorded, run, peer_env, tmp_path):
    env = peer_env(PEER_STATE_DIR=tmp_path / "state")
    knows_headers = writer in (*since(V0_14), PRESENT)  # before 0.14.0, ResponseCache also stored personal pages
    writes = "writer", ["member", "guest", "guest"], knows_headers
    reads = "reader", ["guest", "member", "guest"], True
    recorded(lambda: run(writer, f"WHO, KINDS, ACKNOWLEDGES = {writes}{SIGNPOSTS}{HAS_SIGNPOSTS}", env))
    said = run(reader, f"WHO, KINDS, ACKNOWLEDGES = {reads}{SIGNPOSTS}", env)
    assert said.split()[::2] == ["writer", "reader", "writer"]
    assert said.split()[1::2] == (["writer", "reader", "writer"] if knows_headers else ["reader"] * 3)
