"""Tests the rules of HTTP without I/O. native/tests/http tests the engine's rules."""

import gzip
import random
import time

import pytest
from rig.seeds import seeds
from scripted_calls import ScriptedCall

import peerage
from peerage._adapters.http.urls import target_of
from peerage._base.greenlets import run_to_end
from peerage._native import FRESH, encode_headers, keyed_headers, path_spellings
from peerage.http._caching import s3_addresses
from peerage.http._dispatch import Cover
from peerage.http._keys import request_keys
from peerage.http._model import routes, signing_keys
from peerage.http._options.options import Options
from peerage.http._paths.generations import Paths
from peerage.http._shield_settings import Shield

pytestmark = pytest.mark.quick

NOW = 1798761600
DATE = "Fri, 01 Jan 2027 00:00:00 GMT"


def headers_of(lines):
    return encode_headers(line.encode().split(b": ", 1) for line in lines.split("|") if line)


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(time, "time", lambda: NOW)
    with peerage.testing.fleet(1) as nodes:
        yield nodes[0]


def cover_of(node, throttle=None, **options):
    return Cover.of(Shield(node.cache("rules"), Options(**options), throttle))


def ran(cover, *arguments, **keywords):
    call = ScriptedCall(*arguments, **keywords)
    call.made = call.run(cover)
    return call


def stored_by(call):
    return run_to_end(call.front.stores[0].find(call.key, call))


def test_only_a_star_is_a_wildcard_and_a_pattern_is_spelled_as_a_path(node):
    cover = cover_of(node, ttl={"/a%5B1%5D": 1, "/caf%C3%A9/*": 2, "/v1/jobs:list": 3})
    paths = "/a[1]", "/a1", "/café/7", "/v1/jobs:list"
    assert [ran(cover, "http://a" + path).ttl_s for path in paths] == [1, None, 2, 3]


def test_a_wildcard_drops_no_credentials_and_only_sentry_is_dropped_from_baggage():
    options = Options(ignore_headers=["*", "X-Trace-Token"])
    kept = "authorization: 1|baggage: userId=ann|cookie: id=1|x-api-key: 1|x-auth-token: 1"
    given = kept.replace("ann", "ann, sentry-trace_id=7") + "|x-nonce: 1|x-trace-token: 1"
    assert keyed_headers(options.ignored, headers_of(given)) == headers_of(kept)


def test_a_write_invalidates_only_its_own_origin_however_that_is_spelled():
    headers = headers_of(
        "Location: HTTPS://Shop:443/caf%C3%A9?x|Content-Location: ../b|Location: //other/c|Location: //["
    )
    found = request_keys.written_targets("https://ann:secret@shop/a/7/?page=2", headers)
    assert found == {("https://shop", "/a/7/"), ("https://shop", "/café"), ("https://shop", "/a/b")}


def test_which_hosts_mean_another_machine_on_each_of_ours():
    local = (
        "localhost",
        "api.localhost.:80",
        "127.0.0.1:8000",
        "127.1",
        "0",
        "[::1]:80",
        "[::ffff:127.0.0.1]",
        "[fe80::1]",
    )
    others = "", "example.org", "notlocalhost", "10.0.0.1", "[2001:db8::1]", "\0"
    assert [host for host in (*local, *others) if routes.is_local(host)] == list(local)


REPLY = 200, b"OK", b"HTTP/1.1", ((b"ETag", b'"1"'),), b"body"
BASIS = (60, 10, False, False), 0.0, (NOW, NOW, b"", False, False)


def test_an_entry_of_format_2_is_read_and_any_other_value_is_a_miss(node):
    cover = cover_of(node, ttl=60, stale=10)

    def after_finding(value):
        first = ran(cover)
        first.front.stores[0].delete([(first.key, b"")], first)
        assert run_to_end(first.front.stores[0].add(first.key, value, 96.9, None, FRESH))
        return ran(cover)

    packed = 2, *REPLY, 2.0, 60, 70, 80, 100, BASIS, b"token"
    ours = (b"Age", b"5"), (b"Cache-Status", b"peerage; hit; ttl=54")
    assert after_finding(packed).made == (*REPLY[:3], [*REPLY[3], *ours], b"body")
    for other in (1, *packed[1:-1]), (3, *packed[1:]), (), b"", None:
        assert after_finding(other).is_sent


def test_an_entry_is_written_in_format_2_with_a_random_token(node):
    cover = cover_of(node, ttl=60, stale=10)
    first, second = (stored_by(ran(cover, url, reply=REPLY)).value for url in ("http://a/1", "http://a/2"))
    assert first[:-1] == (2, *REPLY, 0, 60, 70, 70, 3660, BASIS)
    assert len(first[-1]) == 8 and first[-1] != second[-1]
    assert stored_by(ran(cover_of(node))).value == (2, 0, b"", b"", (), b"", 0, 0, 0, 0, 3600, (), b"")


@pytest.mark.parametrize("malformed", [None, (200,), ("200", b"", b"", ()), (200, b"", b"", 7)])
def test_an_exchange_refuses_a_malformed_head_and_still_cleans_up(node, malformed):
    throttle = node.throttle("rules", concurrency=1, wait=1)
    cover = cover_of(node, throttle, ttl=60)
    call = ScriptedCall(reply=malformed)
    with pytest.raises(TypeError):
        call.run(cover)
    assert call.is_closed and not call.slots
    assert ran(cover, reply=REPLY).cache_status.endswith(b"stored")


@pytest.mark.parametrize(
    ("body", "is_found"),
    [
        (b'{"keys": [{"x5c": ["%s"], "kty": "RSA"}]}' % (b"A" * 9000), True),
        (b'{"kty": "EC", "crv": "P-256"}', True),
        (b'{"keys": ["kty", 1]}', False),
        (b'{"key": {"kty": "RSA"}}', False),
        (b'["kty"]', False),
        (b'The field "kty"', False),
    ],
    ids=range(6),
)
def test_what_counts_as_signing_keys(body, is_found):
    assert signing_keys.are_in(body, []) == is_found
    assert signing_keys.are_in(gzip.compress(body), [(b"content-encoding", b"gzip")]) == is_found
    assert not signing_keys.are_in(body, [(b"content-encoding", b"gzip")])


def test_a_very_deep_path_has_few_paths_above_it():
    target = target_of("https://a" + "/x" * 5000)
    found = {path for _, path in Paths({target}, child=target).spellings()}
    assert {"/", "/x", "/x/", "/x" * 4999, target.path} <= found and len(found) < 70


def test_a_write_lists_each_path_above_it():
    chance = random.Random(1)
    for _ in range(2000):
        path = "/" + "".join(chance.choices("//aé€", k=chance.randrange(9)))
        segments = path.removesuffix("/").split("/")
        paths = {path, *("/".join(segments[:end]) or "/" for end in range(1, len(segments)))}
        paths |= {each.removesuffix("/") if each.endswith("/") else each + "/" for each in paths if each != "/"}
        assert set(path_spellings(path, True)) == paths


NAMES = "Cache-Control Age Date Expires ETag Last-Modified Vary Set-Cookie Content-Length Connection Location".split()
PIECES = [
    *(b"max-age", b"s-maxage", b"no-cache", b"private", b"stale-if-error", b"stale-while-revalidate", b"min-fresh"),
    *(b"=", b"=", b",", b" ", b'"', b"\\", b";", b"-", b".", b"*", b"\x00", b"\xff", b"\xb2", b"//[", b"%", b":"),
    *(
        b"0",
        b"1",
        b"60",
        b"9" * 5000,
        b"1e9",
        DATE.encode(),
        b"Fri, 99 Jan 0000 99:99:99 GMT",
        b"Sun Nov  6 08:49:37 9999",
    ),
]


@pytest.mark.parametrize("seed", seeds(3))
def test_no_header_raises_or_gives_an_impossible_lifetime(seed, node):
    draw = random.Random(seed)
    cover = cover_of(node, stale=5)
    lifetimes = 0
    for number in range(1500):
        raw = [
            (name.encode(), b"".join(draw.choices(PIECES, k=draw.randrange(5))))
            for name in draw.choices(NAMES, k=draw.randrange(6))
        ]
        raw.append((b"Cache-Control", b"max-age=" + draw.choice(PIECES)))
        request_keys.written_targets("http://host/", encode_headers(raw))
        hit = stored_by(ran(cover, f"http://a/{number}", reply=(200, b"", b"", raw, b"")))
        age_s, fresh_s, loading_s, failing_s = hit.value[6:10]
        assert age_s >= 0 and 0 < hit.ttl_ms <= 30 * 86_400_000
        assert 0 <= fresh_s <= min(loading_s, failing_s, 2**31)
        assert ran(cover, f"http://a/{number}").is_sent == (age_s >= fresh_s)
        lifetimes += fresh_s > 0
    assert lifetimes > 50


@pytest.mark.parametrize(
    ("target", "body", "paths"),
    [
        ("/?delete", b"<Delete><Object><Key>a/b</Key></Object><Object><Key/></Object></Delete>", {"/a/b"}),
        ("/photos/?delete=&x-id=DeleteObjects", b"<Delete><Object><Key>a</Key></Object></Delete>", {"/photos/a"}),
        ("/?undelete", b"<Delete><Object><Key>a</Key></Object></Delete>", set()),
        ("/?delete=1", b'{"id": 7}', set()),
        ("/?delete", b'<?xml version="1.0" encoding="unknown"?><Delete/>', set()),
        ("/?delete", None, set()),
    ],
)
def test_only_a_batch_of_deletes_lists_further_paths(target, body, paths):
    assert s3_addresses.listed_targets(f"https://s3{target}", body) == {("https://s3", path) for path in paths}


@pytest.mark.parametrize("seed", seeds(3))
def test_two_requests_have_one_digest_only_if_their_keyed_parts_are_equal(seed, node):
    draw = random.Random(seed)
    covers = {tenant: cover_of(node, identity=tenant) for tenant in ("a", "b")}
    texts = [b"", b"a", b"aa", b"\0" * 7 + b"\1a", b"x-request-id"]
    found = {}
    for _ in range(3000):
        headers = [(draw.choice(texts), draw.choice(texts[:4])) for _ in range(draw.randrange(3))]
        method, url = draw.choice(["GET", "HEAD"]), "http://a" + draw.choice(["/a", "/", "/\udc80"])
        tenant = draw.choice("ab")
        keyed = sorted((each for each in headers if each[0] != b"x-request-id"), key=lambda each: each[0])
        found.setdefault(repr((method, url, keyed, tenant)), set()).add(
            ran(covers[tenant], url, method, headers).digest
        )
    assert sum(map(len, found.values())) == len(set().union(*found.values())) == len(found)


def test_a_header_counts_by_its_content_whatever_it_prints():
    class Secret(str):
        def __str__(self):
            return "***"

    assert encode_headers([("X-Key", Secret("a")), (b"N", 7)]) == [(b"x-key", b"a"), (b"n", b"7")]


@pytest.mark.parametrize("seed", seeds(3))
def test_a_plain_url_is_split_as_any_other(seed):
    draw = random.Random(seed)
    for _ in range(2000):
        rest = "".join(draw.choices([*"/ab.:?#%@[;~ \tA", ":80", ":443", "%41"], k=draw.randrange(8)))
        assert target_of(f"http://a{rest}") == target_of(f"HTTP://a{rest}"), rest
