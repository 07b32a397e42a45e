"""A result with `ttl=0` that a transaction has held back removes an older result at the commit."""
# ruff: noqa: F811

import time

import pytest
from shop_functions import make_shop, shop  # noqa: F401

import peerage


@pytest.mark.quick
@pytest.mark.parametrize("commits", [True, False])
def test_only_a_commit_removes_the_older_result(shop, commits):
    @shop.cached(name="offer", ttl="1ms", stale="1h")
    def offer(pk):
        price = shop.read(pk)
        return price or peerage.Loaded(None, ttl=0)

    assert offer(1) == 10
    time.sleep(0.02)
    with shop.transaction(commits=commits):
        shop.change(1, 0)
        assert offer(1) is None
        assert shop.elsewhere(offer.peek, 1).value == 10
    assert (offer.peek(1) is None) == commits
