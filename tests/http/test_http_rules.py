"""The rules of HTTP, without I/O. native/tests/http has those of the engine."""

import gzip
import random
from types import SimpleNamespace

import pytest
from rig.seeds import seeds

from peerage._adapters.http.urls import target_of
from peerage._cache.terms import new_hit
from peerage._native import Exchange, encode_headers, find_response, path_spellings
from peerage.http._caching import s3_deletes, steps
from peerage.http._keys import request_keys
from peerage.http._model import routes, signing_keys
from peerage.http._options.options import Options
from peerage.http._paths.generations import Paths

pytestmark = pytest.mark.quick

NOW = 1798761600
DATE = "Fri, 01 Jan 2027 00:00:00 GMT"


def headers_of(lines):
    return encode_headers(line.encode().split(b": ", 1) for line in lines.split("|") if line)


def test_only_a_star_is_a_wildcard_and_a_pattern_is_spelled_as_a_path():
    options = Options(ttl={"/a[1]": 1, "/caf%C3%A9/*": 2, "/v1/jobs:list": 3})
    paths = "/a[1]", "/a1", "/café/7", "/v1/jobs:list"
    assert [options.terms_of(path).ttl_s for path in paths] == [1, None, 2, 3]


def test_a_wildcard_drops_no_credentials_and_only_sentry_is_dropped_from_baggage():
    keys = request_keys.Keys(Options(ignore_headers=["*", "X-Trace-Token"]), "")
    kept = "authorization: 1|baggage: userId=ann|cookie: id=1|x-api-key: 1|x-auth-token: 1"
    given = kept.replace("ann", "ann, sentry-trace_id=7") + "|x-nonce: 1|x-trace-token: 1"
    assert keys.keyed_headers(headers_of(given)) == headers_of(kept)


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


def exchange_of(options, found, headers=()):
    """Return the exchange of a read, and its step after it has found this Hit."""
    read = headers, options.terms_of("/"), options.for_exchange, False, False, ""
    exchange = Exchange(steps.READ, "GET", False, read)
    name, *_ = exchange.resume(None)
    assert name == "look"
    return exchange, exchange.resume((found, True, False, False))


def fetched(options, reply):
    """Return the arguments of each step of a miss with this response."""
    exchange, (name, arguments, _) = exchange_of(options, None)
    results = {
        "ask": (None, True, False, False),
        "send": ((*reply[:4], b""), None, "", NOW, NOW, True),
        "read": (True, reply[4], len(reply[4]), None),
        "check": (True, False, NOW),
    }
    seen = {}
    while name is not None:
        seen[name] = arguments
        name, arguments, _ = exchange.resume(results.get(name))
    return seen


REPLY = 200, b"OK", b"HTTP/1.1", ((b"ETag", b'"1"'),), b"body"
BASIS = (60, 10, False, False), 0.0, (NOW, NOW, b"", False, False)


def test_an_entry_of_format_2_is_read_and_any_other_value_is_a_miss():
    options = Options(ttl=60, stale=10)
    packed = 2, *REPLY, 2.0, 60, 70, 80, 100, BASIS, b"token"
    _, (_, (reply, *_), _) = exchange_of(options, new_hit(packed, "local", 97_000))
    ours = (b"Age", b"5"), (b"Cache-Status", b"peerage; hit; ttl=55")
    assert reply == (*REPLY[:3], [*REPLY[3], *ours], b"body")
    for other in (1, *packed[1:-1]), (3, *packed[1:]), (), b"", None:
        _, (name, *_) = exchange_of(options, new_hit(other, "local", 1))
        assert name == "send"


def test_an_entry_is_written_in_format_2_with_a_random_token():
    first, second = (fetched(Options(ttl=60, stale=10), REPLY)["finish"][0] for _ in range(2))
    assert first[:-1] == (2, *REPLY, 0, 60, 70, 70, 3660, BASIS)
    assert len(first[-1]) == 8 and first[-1] != second[-1]
    unshared = fetched(Options(), (*REPLY[:3], [], b""))["finish"][0]
    assert unshared == (2, 0, b"", b"", (), b"", 0, 0, 0, 0, 3600, (), b"")


def test_an_exchange_refuses_a_malformed_result_and_still_cleans_up():
    exchange, _ = exchange_of(Options(), None)
    exchange.resume((None, True, False, False))
    for malformed in None, (None, None, ""), ((200,), None, ""), ((200, b"", b"", [(1, 2)], b""), None, ""):
        with pytest.raises(TypeError):
            exchange.resume(malformed)
    names = [exchange.fail(2, True)[0]]
    while names[-1] is not None:
        names.append(exchange.resume(None)[0])
    assert {"close", "leave", "count_fetch", "release"} <= set(names)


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
def test_no_header_raises_or_gives_an_impossible_lifetime(seed):
    draw = random.Random(seed)
    options = Options(stale=5)
    lifetimes = 0
    for _ in range(1500):
        raw = [
            (name.encode(), b"".join(draw.choices(PIECES, k=draw.randrange(5))))
            for name in draw.choices(NAMES, k=draw.randrange(6))
        ]
        raw.append((b"Cache-Control", b"max-age=" + draw.choice(PIECES)))
        request_keys.written_targets("http://host/", encode_headers(raw))
        entry, stored_s, _ = fetched(options, (200, b"", b"", raw, b""))["finish"]
        age_s, fresh_s, loading_s, failing_s = entry[6:10]
        assert age_s >= 0 and 0 < stored_s <= 30 * 86400
        assert 0 <= fresh_s <= min(loading_s, failing_s, 2**31)
        _, (name, *_) = exchange_of(Options(stale=3), new_hit(entry, "local", int(stored_s * 1000)))
        assert (name is None) == (age_s < fresh_s)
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
    assert s3_deletes.listed_targets(f"https://s3{target}", body) == {("https://s3", path) for path in paths}


def digest_of(keys, method="GET", url="http://a/", headers=(), body=b"", tenant=b""):
    call = SimpleNamespace(method=method, url=url, headers=list(headers), body=body, route=routes.Route(()))
    parts = keys.parts_of(SimpleNamespace(settings={}), call, "http://a", tenant)
    return find_response(None, (b"", b"", 0), (), parts)[0]


@pytest.mark.parametrize("seed", seeds(3))
def test_two_requests_have_one_digest_only_if_their_keyed_parts_are_equal(seed):
    draw = random.Random(seed)
    keys = request_keys.Keys(Options(), "")
    texts = [b"", b"a", b"aa", b"\0" * 7 + b"\1a", b"x-request-id"]
    found = {}
    for _ in range(3000):
        headers = [(draw.choice(texts), draw.choice(texts[:4])) for _ in range(draw.randrange(3))]
        method, url = draw.choice(["GET", "GE"]), draw.choice(["T/", "/", "/\udc80"])
        body, tenant = draw.choices(texts[:2], k=2)
        keyed = sorted((each for each in headers if each[0] != b"x-request-id"), key=lambda each: each[0])
        found.setdefault(repr((method, url, keyed, body, tenant)), set()).add(
            digest_of(keys, method, url, headers, body, tenant)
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
