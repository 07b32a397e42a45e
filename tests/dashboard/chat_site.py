"""A site that calls the named origins in ORIGINS for its visitors, with the dashboard at /fleet/.

`wsgi` is its Django application, and `asgi` is its Starlette application. Operators identify themselves by a cookie, or
by a token in the query.
"""

import json
import os
import ssl

import django.conf
import httpx
import openai
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import include, path
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.routing import Mount, Route

import peerage
import peerage.http
from peerage import metrics
from peerage.dashboard import Dashboard
from peerage.dashboard.django import dashboard

ORIGINS = os.environ["ORIGINS"].split()
OPTIONS = {"ttl": {"POST /v1/embeddings": "1h"}, "throttle": {"concurrency": 64, "model big*": {"quota": "90000/d"}}}

peerage.http.upstream(ORIGINS[0], **OPTIONS | json.loads(os.environ["OPTIONS"]))
peerage.http.upstream(ORIGINS[1], ttl={"POST /v1/embeddings": "1h"})
client = httpx.Client(verify=ssl.create_default_context(cafile=os.environ["AUTHORITY"]), trust_env=False)


def call(query):
    """Call an origin through its SDK, and return the outcome of the call."""
    url = f"{ORIGINS[int(query['origin'])]}/v1"
    sdk = openai.OpenAI(api_key=query.get("key", "hidden"), base_url=url, http_client=client, max_retries=0, timeout=60)
    asked = {"model": query["model"], "messages": [{"role": "user", "content": "hidden"}]}
    try:
        if query["kind"] == "embedding":
            response = sdk.embeddings.with_raw_response.create(model=query["model"], input="hidden")
            return "hit" if "stored" not in response.headers["Cache-Status"] else "answered"
        if query["kind"] == "get":
            sdk.models.retrieve(os.urandom(8).hex())
        elif query["kind"] == "stream":
            list(sdk.chat.completions.create(**asked, stream=True))
        else:
            sdk.chat.completions.create(**asked)
    except openai.APIStatusError as error:
        return "failed" if "fwd=" in error.response.headers["Cache-Status"] else "refused"
    except (openai.APITimeoutError, httpx.TimeoutException):
        return "failed"
    return "answered"


def is_operator(cookies, query):
    return "operator" in cookies or "token" in query


django.conf.settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"])
urlpatterns = [
    path("call", lambda request: HttpResponse(call(request.GET))),
    path("metrics", lambda _: HttpResponse(metrics.text(peerage.get_peers()))),
    path("fleet/", include(dashboard(allow=lambda request: is_operator(request.COOKIES, request.GET)))),
]
wsgi = get_wsgi_application()

asgi = Starlette(
    routes=[
        Route("/call", lambda request: PlainTextResponse(call(request.query_params))),
        Route("/metrics", lambda _: PlainTextResponse(metrics.text(peerage.get_peers()))),
        Mount(
            "/fleet", Dashboard(allow=lambda scope: is_operator(Request(scope).cookies, Request(scope).query_params))
        ),
    ]
)
