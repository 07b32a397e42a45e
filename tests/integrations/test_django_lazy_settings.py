"""Decorating reads no lazy setting of Django. Each call does, so a lazy prefix keeps tenants apart."""

import pytest
from rig import output_of

SITE = """
import contextvars, logging, sys, django
from django.conf import settings
from django.utils.functional import SimpleLazyObject, lazy

logging.basicConfig(stream=sys.stdout)
tenant, reads = contextvars.ContextVar("tenant"), []

def of_tenant():
    reads.append(1)
    return tenant.get()

def late(value):
    return SimpleLazyObject(lambda: reads.append(1) or value)

class Text(str):
    def __str__(self):
        return of_tenant()

def entry(**options):
    return {{"BACKEND": "peerage.integrations.django.PeerageCache", **options}}

text = lazy(of_tenant, str)()
settings.configure(ALLOWED_HOSTS=["*"], {settings})
django.setup()
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page, cached, cached_many, invalidate_tag
runs = []

def run():
    runs.append(1)
    return tenant.get("nobody")

one = cached(name="one", ttl=600, tags=["t"])(lambda: run())
anywhere = cached(name="anywhere", ttl=600, tags=["t"], localized=False)(lambda: run())
many = cached_many(name="many", ttl=600, tags=["t"])(lambda ids: {{1: run()}})
tags = ["t", lazy(lambda: reads.append(1) or "u", str)()]
page = cache_page(600, vary=(), tags=tags)(lambda request: HttpResponse(run()))
assert not reads

def visit(name):
    if name != "nobody":
        tenant.set(name)
    assert [one(), anywhere(), many([1])[1], page(RequestFactory().get("/")).content.decode()] == [name] * 4

for name in {tenants} * 2:
    contextvars.Context().run(visit, name)
assert len(runs) == 4 * len({tenants}), runs
invalidate_tag("t"), runs.clear(), visit("acme")
assert len(runs) == 4
"""
ALL = ["nobody", "acme", "bobs"]


@pytest.mark.parametrize(
    ("settings", "tenants"),
    [
        ("CACHES={'default': entry(KEY_PREFIX=text)}", ALL),
        ("CACHES={'default': entry(VERSION=Text())}", ALL),
        (
            "CACHES={'default': entry(), 'pages': late(entry(KEY_PREFIX=text))}, CACHE_MIDDLEWARE_ALIAS=late('pages')",
            ALL,
        ),
        ("CACHES=late({'default': entry(KEY_PREFIX=text)})", ALL),
        ("CACHES={'default': entry(KEY_PREFIX=text, KEY_FUNCTION=lambda *parts: '%s:%s:%s' % parts)}", ALL[1:]),
    ],
    ids=["prefix", "version", "alias", "caches", "key function"],
)
def test_a_lazy_setting_is_read_by_each_call(settings, tenants):
    assert output_of("-c", SITE.format(settings=settings, tenants=tenants)) == ""
