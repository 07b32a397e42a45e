"""The backend for cachelib and Flask-Caching. scripts/suites.sh runs the tests of both projects."""

import datetime

import flask
import flask_caching
import pytest
from rig.web_workers import Site

from peerage import testing
from peerage.integrations.cachelib import PeerageCache


class Basket:
    def __init__(self, *things):
        self.things = things


@pytest.fixture(autouse=True)
def clean():
    testing.clean()


def test_it_holds_objects_of_any_class():
    PeerageCache().set("basket", Basket("bread"))
    assert PeerageCache().get("basket").things == ("bread",)


@pytest.mark.moves_clock
def test_the_default_timeout_holds_unless_a_value_has_its_own():
    cache = PeerageCache(default_timeout=10)
    cache.set("short", 1)
    cache.inc("counted")
    cache.set("long", 2, timeout=datetime.timedelta(minutes=1))
    cache.set("for ever", 3, timeout=0)
    testing.advance(11)
    assert cache.get_many("short", "counted", "long", "for ever") == [None, None, 2, 3]
    testing.advance("365d")
    assert cache.get_many("long", "for ever") == [None, 3]


def test_a_value_that_is_too_big_leaves_no_old_one(caplog):
    cache = PeerageCache()
    cache.set("page", "old")
    assert not cache.set("page", bytes(129 << 20)) and not cache.add("page", bytes(129 << 20))
    assert cache.get("page") is None
    assert caplog.text.count("a value has at most 128 MiB") == 2


def test_options_of_flask_caching_reach_it():
    app = flask.Flask("shop")
    config = {"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache", "CACHE_DEFAULT_TIMEOUT": 7}
    one = flask_caching.Cache(app, config=config)
    other = flask_caching.Cache(app, config=config | {"CACHE_OPTIONS": {"name": "other"}})
    with app.app_context():
        assert one.cache.default_timeout == 7
        one.set("key", "value")
        assert (one.get("key"), other.get("key")) == ("value", None)


def test_four_workers_share_a_cached_view(spawn, ports, peer_env):
    site = Site(spawn, ports, peer_env(PEER_TIMEOUT=5), "limited_apps:flask_app", "gthread")
    pages = set()
    with site.each_worker() as workers:
        for clearing in workers:
            ((status, page),) = {worker.get("/cached") for worker in workers}
            assert status == 200 and page not in pages
            pages.add(page)
            assert clearing.get("/clear") == (200, clearing.pid)
