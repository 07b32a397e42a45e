"""Pages, cached functions and backend subclasses that 0.7.0 served rightly give the same answers, with as many runs."""

import os

import pytest
from rig.releases import PRESENT, V0_7

PROGRAM = """
import copy, functools, inspect, django
from django.conf import settings

settings.configure(
    ALLOWED_HOSTS=["*"], SECRET_KEY="x", INSTALLED_APPS=["django.contrib.contenttypes"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHES={"default": {"BACKEND": "__main__.Tenants"}})
import peerage
from peerage.integrations.django import PeerageCache, cache_page

class Tenants(PeerageCache):
    tenant = "north"

    def get(self, key, default=None, version=None):
        return super().get(f"{self.tenant}.{key}", default, version)

    def set(self, key, *args, **kwargs):
        return super().set(f"{self.tenant}.{key}", *args, **kwargs)

django.setup()
from django.contrib.contenttypes.models import ContentType
from django.core.cache import cache
from django.http import HttpResponse
from django.middleware.csrf import CsrfViewMiddleware
from django.test import RequestFactory
from django.utils.functional import SimpleLazyObject

def visit(name, body, **options):
    runs = []

    @CsrfViewMiddleware
    @cache_page(60, **options)
    def view(request):
        runs.append(1)
        return HttpResponse(str(body(request)))

    for letter in "abc":
        view(RequestFactory().get(f"/{name}", HTTP_COOKIE=f"csrftoken={letter * 32}"))
    print(name, len(runs))

visit("lazy-queryset", lambda request: "", vary=lambda request: SimpleLazyObject(ContentType.objects.all))
visit("listed-headers", lambda request: len(dict(request.headers)), ignore=["HTTP_COOKIE"])

def trace(name):
    verb = getattr(PeerageCache, name)
    setattr(PeerageCache, name, lambda *args, **kwargs: verb(*args, **kwargs))

trace("get_many"), trace("set_many")
cache.set_many({"price": 1})
Tenants.tenant = "south"
print("traced", cache.get_many(["price"]))

def traced(member):
    return functools.wraps(member)(lambda *args: member(*args)) if inspect.isfunction(member) else member

class Shop:
    def __cache_key__(self):
        return 1

    @traced
    @peerage.cache("shop").cached(ttl=60)
    def price(self, product):
        return 10

    @peerage.cache("shop").cached(ttl=60)
    def default_currency():
        return "EUR"

    @peerage.cache("shop").cached(ttl=60)
    def rate(currency: str):
        return 1

print("function", inspect.isfunction(Shop.default_currency) and inspect.isfunction(Shop.rate))
print("traced method", Shop().price(7), Shop().price.invalidate(7).existed)
print("copy", Shop().price(7), copy.copy(Shop().price.invalidate)(7).existed)
"""


@pytest.mark.parametrize("release", [V0_7, PRESENT])
def test_the_program_prints_the_same_in_both_releases(run, release):
    assert run(release, PROGRAM, os.environ).splitlines() == [
        "lazy-queryset 1", "listed-headers 1", "traced {}", "function True", "traced method 10 True", "copy 10 True"]
