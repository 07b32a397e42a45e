"""An integration's internal lookups don't count as misses. A page that is never looked up counts as a miss."""

import asyncio

import django_site  # noqa: F401
import pytest
from django.core.cache import cache as django_cache
from django.http import HttpResponse
from django.test import RequestFactory

import peerage
from peerage._monitoring.diagnosis import inquiry
from peerage.integrations.cachelib import PeerageCache
from peerage.integrations.django import cache_page

pytestmark = pytest.mark.quick


def row_of(name):
    [row] = [row for row in inquiry.ask_fleet(peerage.get_peers()._node, name) if name == (row["name"] or row["cache"])]
    return row


def test_a_miss_of_a_cache_with_a_prefix_counts_once():
    cache = PeerageCache(name="counted", key_prefix="flask_cache_")
    for n in range(50):
        assert cache.get(f"k{n}") is None
        cache.set(f"k{n}", n)
    assert sum(row_of("counted")["misses"].values()) == 50


@pytest.mark.parametrize("is_async", [False, True])
def test_a_miss_of_get_or_set_counts_once(is_async):
    cache = type(django_cache._connections["default"])(f"counted-{is_async}", {})
    for n in range(50):
        asyncio.run(cache.aget_or_set(f"k{n}", 1)) if is_async else cache.get_or_set(f"k{n}", 1)
    assert sum(row_of(cache._cache.name)["misses"].values()) == 50


def test_a_view_whose_requests_have_credentials_gets_a_verdict():
    @cache_page(60)
    def private(request):
        return HttpResponse("mine")

    for _ in range(30):
        private(RequestFactory().get("/private", headers={"Authorization": "Bearer 1"}))
    [row] = [row for row in inquiry.ask_fleet(peerage.get_peers()._node) if row["name"].endswith("private")]
    assert (row["requests"], row["runs"], row["misses"]["not_shared"], row["why"]) == (30, 30, 30, "not_shared")
