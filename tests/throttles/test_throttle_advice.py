"""The top line and the doctor name what keeps callers out, and advise only what would help."""

import contextlib
import urllib.error

import pytest

import peerage
from peerage._diagnosis import cures
from peerage.fleet import MANY, Fleet

pytestmark = pytest.mark.quick


def http_error(status):
    return urllib.error.HTTPError("http://upstream.example/?token=secret", status, "", None, None)


def snapshot(peers):
    """Return the figures without waiting for the next step."""
    figures = peers._node.figures
    figures._step -= 1
    figures.tick()
    return Fleet(peers).snapshot()


def test_a_function_that_fails_gets_no_advice_to_expect_a_class(peers):
    @peers.cache(ttl="1h").cached
    def page(number):
        raise http_error(404)

    for number in range(2 * MANY):
        with contextlib.suppress(urllib.error.HTTPError):
            page(number % 2)
    found = snapshot(peers)
    assert "give expected= a predicate" in found["verdict"][1]
    assert cures.EXPECT_ANSWERS in found["usage"][0]["says"]


def test_the_caches_of_peerage_itself_have_no_row(peers):
    peers.once("codes", ttl="1m").put("value")
    peers.cache("peerage.shop").get("key")
    found = snapshot(peers)
    assert [row["cache"] for row in found["usage"]] == [row["name"] for row in found["caches"]] == ["peerage.shop"]
