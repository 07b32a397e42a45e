"""Each fix that a diagnosis proposes for a view brings hits."""

import pytest
from django.http import HttpResponse
from rig.page_visits import clean, renders, showing, visit  # noqa: F401

from peerage._monitoring.diagnosis import cures, inquiry
from peerage.integrations.django import cache_page, cached
from peerage.integrations.django.results import results

pytestmark = pytest.mark.quick


def advice():
    return " ".join(row["says"] for row in inquiry.ask_fleet(results()._node) if row["kind"] == "view")


def test_a_query_parameter_that_changes_no_page():
    def count_renders(**options):
        view = cache_page(600, **options)(showing())
        return renders([view(visit(f"/?click={n}")) for n in range(120)])

    assert count_renders() == 120
    assert cures.IGNORE_QUERY in advice()
    assert count_renders(ignore_query=["click"]) == 1


def test_a_response_that_cannot_be_shared():
    @cached(ttl="1h")
    def similar_pages():
        return "/shop"

    view = cache_page(600)(lambda request: HttpResponse(similar_pages(), status=404))
    for _ in range(30):
        view(visit())
    assert cures.CACHE_DATA in advice()
    assert similar_pages.definition.usage.totals().hits == 29
