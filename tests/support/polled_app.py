"""The Django site of polled_site.py. It only reads, as an ordinary user, and polls for the writes of other programs."""

import json
import os
import secrets

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path

import peerage
from peerage.health import health

settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "USER": "site",
            "HOST": "127.0.0.1",
            "PORT": os.environ["TEST_DATABASE_PORT"],
        }
    },
    INSTALLED_APPS=["peerage.integrations.django"],
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    PEERAGE_WATCH_TABLES=True,
    PEERAGE_WATCH_OTHER_WRITES=True,
)
application = get_wsgi_application()

from peerage.integrations.django import cached  # noqa: E402


@cached(ttl="1h", tables=True)
def total(table):
    """Return the sum of a table, and a token that tells this run from all others."""
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT coalesce(sum(n), 0)::int FROM {table}")
        return cursor.fetchone()[0], secrets.token_hex(8)


def totals(request):
    return JsonResponse({table: total(table) for table in request.GET["tables"].split(",")})


def state(_request):
    peers = peerage.get_peers()
    others = peers._node.native.inquire("figures", b"", True)[1:]
    pids = {address: json.loads(said)["pid"] for address, said in others if said} | {peers.address: os.getpid()}
    return JsonResponse(health(peers) | {"pids": pids, "rebalancing": peers.stats()["rebalancing"]})


urlpatterns = [path("totals", totals), path("state", state)]
