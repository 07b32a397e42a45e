"""Tests what `shield` accepts, and what it leaves alone."""

import asyncio
import importlib
import re
import sys
import types

import pytest
from rig import output_of
from rig.shielded import FRESH, LIBRARIES, Site, status_of

import peerage
from peerage._base import patches
from peerage.http import shield

httpx = pytest.importorskip("httpx")
requests = pytest.importorskip("requests")

pytestmark = pytest.mark.quick


@pytest.fixture
def peers():
    made = peerage.Peers()
    yield made
    made.close()


@pytest.mark.parametrize(
    ("options", "error", "words"),
    [
        ({"ttl": "soon"}, ValueError, "ttl: seconds"),
        ({"ttl": -1}, ValueError, "ttl: seconds, 0 or more"),
        ({"ttl": True}, TypeError, "ttl"),
        ({"ttl": {"feeds/*": 5}}, ValueError, "matches only the path"),
        ({"ttl": {"https://host/feeds": 5}}, ValueError, "matches only the path"),
        ({"ttl": {"/jobs?id=*": 0}}, ValueError, "can't have a ?"),
        ({"ttl": {"/jobs/{id}/log": 0}}, ValueError, "in place of '{id}'"),
        ({"ttl": {"/jobs/:id": 0}}, ValueError, "in place of ':id'"),
        ({"ttl": {"*": 5, "/jobs/*": 0}}, ValueError, "put the narrower pattern first"),
        ({"ttl": {"/*": 5, "*": 0}}, ValueError, "put the narrower pattern first"),
        ({"ttl": {7: 5}}, TypeError, "a pattern of paths is a str"),
        ({"ttl": {"/a": "x"}}, ValueError, "ttl of '/a'"),
        ({"stale": float("nan")}, ValueError, "stale"),
        ({"background": "yes"}, TypeError, "background: True or False"),
        ({"force": True}, ValueError, "pass ttl= too"),
        ({"throttle": "feeds"}, TypeError, "throttle: a result of peerage.throttle()"),
        ({"ignore_headers": "X-Trace"}, TypeError, "pass several names for ignore_headers"),
        ({"ignore_headers": ["X-Trace: 1"]}, ValueError, "ignore_headers: each is one name"),
        ({"ignore_cookies": [b"id"]}, TypeError, "ignore_cookies: each name is a str"),
        ({"max_body": "8MB"}, TypeError, "max_body"),
        ({"max_body": -1}, ValueError, "max_body"),
        ({"identity": ""}, ValueError, "identity is empty"),
        ({"identity": 7}, TypeError, "identity: a str"),
        ({"ttl": {"PUT /items": 5}}, ValueError, "the method of a pattern is GET"),
        ({"ttl": {"POST search": 5}}, ValueError, "matches only the path"),
        ({"ttl": {"POST /*": 5, "POST /jobs": 0}}, ValueError, "put the narrower pattern first"),
        ({"ttl": lambda: 5}, TypeError, "ttl: its function must take one argument"),
        ({"failed": [500]}, TypeError, "failed: a function that gets the response"),
        ({"failed": asyncio.sleep}, TypeError, "failed: a plain function"),
        ({"cost": 5}, TypeError, "cost: a function that gets the request"),
        ({"cost": len}, ValueError, "cost needs a throttle with a quota"),
        ({"used": len}, ValueError, "used needs a throttle with a quota"),
        ({"stail": 5}, TypeError, "stale"),
    ],
)
def test_a_wrong_option_is_named_and_changes_no_client(peers, options, error, words):
    session = requests.Session()
    before = dict(vars(session))
    with pytest.raises(error, match=re.escape(words)):
        shield(session, peers.cache(), **options)
    assert vars(session) == before


WRONG_PATTERNS = {
    "no regular expression": [
        *("/jobs/.*", "/jobs/.*/log", "/jobs/(.*)", "/jobs/.+", r"/jobs/\d+", "/jobs/[0-9]*", "/jobs/[^/]*"),
        *("/jobs$", "/{jobs,runs}/*"),
    ],
    "one path without spaces": ["/a, /b", "/a,/b", "/a;/b", "/a|/b", "/(a|b)", "/a /b", "/a/* ", "/*.js,*.css"],
    "can't have a #": ["/a#top"],
}


@pytest.mark.parametrize("option", ["ttl", "throttle"])
def test_ttl_and_throttle_refuse_the_same_patterns(peers, option):
    def name(pattern):
        value = 0 if option == "ttl" else {}
        peerage.http.upstream("https://patterns.example", peers.cache(), **{option: {pattern: value}}).close()

    for cause, patterns in WRONG_PATTERNS.items():
        for pattern in patterns:
            with pytest.raises(ValueError, match=f"^{option}: .*{cause}"):
                name(pattern)
    for pattern in "/report.*", "/*.*", "/$metadata", "/Items(*)", "/route/*,*;*,*", "/c++/*", "/my%20files/%7C":
        name(pattern)


def test_a_wrong_client_or_cache_is_named(peers):
    with pytest.raises(TypeError, match="not the class Client itself"):
        shield(httpx.Client, peers.cache())
    with pytest.raises(TypeError, match="not builtins.module"):
        shield(requests, peers.cache())
    with pytest.raises(TypeError, match="pass a throttle as throttle="):
        shield(requests.Session(), peers.throttle("a"))
    with pytest.raises(ValueError, match="neither a cache nor a throttle"):
        shield(requests.Session())
    with pytest.raises(ValueError, match="ttl needs a cache"):
        shield(requests.Session(), ttl=5, throttle=peers.throttle("a"))
    with pytest.raises(ValueError, match="failed needs a cache"):
        shield(requests.Session(), failed=bool, throttle=peers.throttle("a"))
    for throttle in None, {"rate": "5/s"}, peers.throttle("a"):
        with pytest.raises(ValueError, match="cost needs a throttle with a quota"):
            peerage.http.upstream("https://model.example", peers.cache(), throttle=throttle, cost=len)


@pytest.mark.parametrize("library", LIBRARIES)
def test_the_same_client_is_returned_and_caches_without_peers(peers, library):
    with Site(library, [peers]) as site:
        client = site.bare()
        assert shield(client.raw, peers.cache()) is client.raw
        with pytest.raises(ValueError, match="shielded already"):
            shield(client.raw, peers.cache())
        upstream = site.upstream(lambda visit: (200, FRESH, "x"))
        assert [status_of(client.get(upstream.url))[:3] for _ in range(2)] == ["fwd", "hit"]


def test_a_version_of_httpx_without_the_private_hooks_is_refused(peers, monkeypatch):
    monkeypatch.setitem(patches.failures, "httpcore.requests", "AttributeError: handle_request")
    with pytest.raises(peerage.UnsupportedError, match="from httpx 0.25.2"):
        shield(httpx.Client(), peers.cache())
    monkeypatch.delattr(httpx.Client, "_transport_for_url")
    with pytest.raises(peerage.UnsupportedError, match="_transport_for_url"):
        shield(httpx.Client(), peers.cache())


def test_trio_is_refused_before_a_request_is_sent(peers):
    trio = pytest.importorskip("trio")
    sent = []
    client = shield(httpx.AsyncClient(transport=httpx.MockTransport(sent.append)), peers.cache())
    with pytest.raises(peerage.UnsupportedError, match="trio"):
        trio.run(client.post, "http://127.0.0.1/")
    assert not sent


@pytest.mark.parametrize("module", ["trio.lowlevel", "eventlet.patcher", "httpx"])
def test_a_library_that_another_thread_still_imports_fails_no_request(peers, monkeypatch, module):
    monkeypatch.setitem(sys.modules, module, types.ModuleType(module))
    with Site("requests", [peers]) as site:
        upstream = site.upstream(lambda visit: (200, FRESH, "x"))
        assert site.client(limits={"concurrency": 1}).get(upstream.url).text == "x"


def test_no_library_is_imported_and_no_name_is_added():
    code = """
import sys, peerage
assert "peerage.http" not in sys.modules and "http" not in peerage.__all__
peerage.http.shield
print(sorted({"httpx", "httpx2", "httpcore", "requests", "urllib3"} & set(sys.modules)))
"""
    assert output_of("-c", code).strip() == "[]"


def test_the_adapter_of_a_session_keeps_its_attributes(peers):
    session = shield(requests.Session(), peers.cache())
    session.get_adapter("http://x").max_retries = importlib.import_module("urllib3").Retry(3)
    assert session.adapters["http://"].max_retries.total == session.get_adapter("http://x").max_retries.total == 3


def test_a_mock_of_the_class_still_takes_the_requests(peers, monkeypatch):
    class Mock(requests.adapters.BaseAdapter):
        def send(self, request, **options):
            response = requests.Response()
            response.status_code = 200
            response._content = b"mocked"
            return response

    session = shield(requests.Session(), peers.cache(), ttl=60, identity="mock")
    mock = Mock()
    monkeypatch.setattr(requests.Session, "get_adapter", lambda self, url: mock)
    responses = [session.get("http://127.0.0.1:1/") for _ in range(2)]
    assert [response.text for response in responses] == ["mocked"] * 2
    assert status_of(responses[1]).startswith("hit")
