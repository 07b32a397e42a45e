"""What Flask-Caching and Flask-Session stored with 0.2.0, whose keys had no prefix, stays readable."""

from importlib.metadata import version

import pytest
from packaging.version import Version
from releases import PRESENT, V0_2

pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(Version(version("flask-caching")) < Version("2.5"), reason="0.2.0 needs Flask-Caching 2.5"),
]

APPLICATION = """
import flask, flask_caching
from peerage.integrations.cachelib import PeerageCache

def backend(**config):
    app = flask.Flask("shop")
    made = flask_caching.Cache(app, config={"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache", **config})
    return app.extensions["cache"][made]

sessions, pages, drafts = PeerageCache(), backend(), backend(CACHE_KEY_PREFIX="drafts_")
"""
WRITES = """
sessions.set("session:1", "ann")
pages.set_many(dict.fromkeys(["read", "deleted", "replaced", "cleared"], "old"))
pages.inc("visits", 5)
drafts.set("draft", "old")
"""
READS = """
sessions.set("session:2", "bo")
assert pages.get_many("read", "cleared", "session:2") == ["old", "old", None] and pages.has("read")
assert not pages.add("read", "new") and pages.inc("visits") == 6 and pages.inc("visits") == 7
assert pages.delete("deleted") and pages.get("deleted") is None
pages.set("replaced", "new", timeout=-1)
assert pages.get("replaced") is None
pages.clear()
"""
AFTER_CLEAR = """
assert pages.get_many("read", "cleared", "visits") == [None] * 3
assert drafts.get("draft") == "old" and sessions.get_many("session:1", "session:2") == ["ann", "bo"]
"""


def test_values_without_a_prefix_are_read_until_they_are_replaced_or_cleared(run, redis, peer_env):
    env = peer_env(ENABLE_PEERS="false", PEER_REDIS_URL=redis.url)
    run(V0_2, APPLICATION + WRITES, env)
    run(PRESENT, APPLICATION + READS, env)
    run(PRESENT, APPLICATION + AFTER_CLEAR, env)
