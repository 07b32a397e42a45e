"""The rules of HTTP, without I/O."""

import gzip
import random
from types import SimpleNamespace

import pytest
from rig.seeds import seeds

from peerage._adapters.http.urls import target_of
from peerage._cache.terms import new_hit
from peerage._native import encode_headers, find_response, path_spellings
from peerage.http._caching import s3_deletes
from peerage.http._keys import request_keys
from peerage.http._model import cache_rules, entries, routes, signing_keys
from peerage.http._model.cache_rules import Lifetime, Reply, Step, Unstored
from peerage.http._options.options import Options
from peerage.http._paths.generations import Paths

pytestmark = pytest.mark.quick

NOW = 1798761600
DATE = "Fri, 01 Jan 2027 00:00:00 GMT"


def headers_of(lines):
    return cache_rules.lowered(line.encode().split(b": ", 1) for line in lines.split("|") if line)


@pytest.mark.parametrize(
    ("lines", "options", "expected"),
    [
        ("", {"stale": 9}, ()),
        ("Cache-Control: max-age=60", {}, (0, 60, 60, 60)),
        ("Cache-Control: max-age=60, s-maxage=5", {}, (0, 5, 5, 5)),
        ("Cache-Control: max-age=60|Age: 20", {"stale": 9}, (20, 60, 69, 69)),
        ("Cache-Control: max-age=60, stale-while-revalidate=5, stale-if-error=30", {"stale": 9}, (0, 60, 69, 90)),
        ("Cache-Control: max-age=60, must-revalidate, stale-if-error=30", {"stale": 9}, (0, 60, 60, 60)),
        ("Cache-Control: max-age=60, no-cache", {}, ()),
        ("Cache-Control: max-age=0, stale-while-revalidate=5", {"stale": 9}, ()),
        ("Cache-Control: max-age=0, stale-if-error=30", {"stale": 90}, (0, 0, 0, 30)),
        ("Cache-Control: max-age=0, stale-if-error=30, must-revalidate", {}, ()),
        ("Cache-Control: max-age=-1", {}, ()),
        (f"Date: {DATE}|Expires: Fri, 01 Jan 2027 00:01:00 GMT", {}, (0, 60, 60, 60)),
        ("Expires: Fri, 01 Jan 2027 00:01:00 UTC", {}, ()),
        ("Date: Thu, 31 Dec 2026 23:59:29 GMT|Cache-Control: max-age=60", {}, (30, 60, 60, 60)),
        ("Cache-Control: no-cache, must-revalidate|Age: 500", {"ttl": 7, "stale": 9}, (0, 7, 16, 16)),
        ("Cache-Control: max-age=60", {"ttl": {"/other": 7}}, (0, 60, 60, 60)),
        ("Cache-Control: max-age=60", {"ttl": {"/a/*": None, "*": 7}}, (0, 60, 60, 60)),
    ],
)
def test_the_lifetime_of_a_response(lines, options, expected):
    terms = Options(**options).terms_of("/a/b")
    assert cache_rules.lifetime_of(200, headers_of(lines), terms, sent_at=NOW, now=NOW) == Lifetime(*expected)


@pytest.mark.parametrize(
    ("status", "control", "options", "has_authorization", "expected"),
    [
        (200, "no-store", {"ttl": 5}, True, Unstored.NO_STORE),
        (200, "no-store", {"ttl": 5, "force": True}, False, None),
        (302, "no-store", {"ttl": 5, "force": True}, False, Unstored.NO_STORE),
        (200, "no-store", {"ttl": {"/other": 5}, "force": True}, False, Unstored.NO_STORE),
        (200, "no-store, must-understand", {}, False, None),
        (299, "must-understand", {}, False, Unstored.STATUS),
        (200, "private", {}, True, None),
        (200, "private; max-age=60", {}, False, Unstored.PRIVATE),
        (200, "max-age=60;no-store", {}, False, Unstored.NO_STORE),
        (200, "private", {"ttl": {"/a/*": 5}}, False, Unstored.PRIVATE),
        (200, "private", {"ttl": 5, "force": True}, False, Unstored.PRIVATE),
        (200, "private", {"ttl": {"*": 5}, "force": True}, False, Unstored.PRIVATE),
        (200, "private", {"ttl": {"/a/*": 5}, "force": True}, False, None),
        *((status, "max-age=9", {"ttl": 5}, True, Unstored.STATUS) for status in (206, 304, 401, 429, 500, 503)),
    ],
)
def test_what_may_be_stored(status, control, options, has_authorization, expected):
    headers = headers_of(f"Cache-Control: {control}")
    terms = Options(**options).terms_of("/a/b")
    assert cache_rules.why_unstored(status, headers, terms, has_authorization=has_authorization) is expected


@pytest.mark.parametrize(
    ("stored", "asked", "step"),
    [
        (None, "", Step.FETCH),
        (None, "no-cache", Step.REFRESH),
        ((5, 10, 20, 30), "", Step.HIT),
        ((5, 10, 20, 30), "max-age=0", Step.REFRESH),
        ((5, 10, 20, 30), "min-fresh=9", Step.REVALIDATE),
        ((15, 10, 20, 30), "", Step.SERVE_STALE),
        ((25, 10, 20, 30), "", Step.REVALIDATE),
        ((5, 0, 0, 30), "", Step.FETCH_ALONE),
    ],
)
def test_the_next_step_of_a_read(stored, asked, step):
    assert cache_rules.next_step(stored and Lifetime(*stored), asked.encode()) is step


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


def test_a_validator_stays_with_the_body_that_it_describes():
    stored = Reply(200, b"", b"", headers_of(f'ETag: "1"|Last-Modified: {DATE}|Date: {DATE}'))
    assert cache_rules.conditions_for(stored) == [(b"If-None-Match", b'"1"')]
    assert cache_rules.revalidated(stored, Reply(304, b"", b"", headers_of('ETag: "2"'))) is None
    confirmed = cache_rules.revalidated(stored, Reply(304, b"", b"", headers_of('ETag: W/"1"')))
    assert cache_rules.conditions_for(confirmed)[0] == (b"If-None-Match", b'"1"')


def test_an_entry_of_format_2_is_read_and_any_other_value_is_a_miss():
    terms = Options(ttl=60, stale=10).terms_of("/")
    basis = (60, 10, False, False), 0.0, (NOW, NOW, b"", False, False)
    packed = 2, 200, b"OK", b"HTTP/1.1", ((b"ETag", b'"1"'),), b"body", 2.0, 60, 70, 80, 100, basis, b"token"
    entry = entries.unpack(new_hit(packed, "local", 97_000), terms)
    assert entry[:3] == (b"token", (200, b"OK", b"HTTP/1.1", [(b"ETag", b'"1"')], b"body"), (5.0, 60, 70, 80))
    assert entries.unpack(new_hit(packed, "local", 100_000), terms).pack(100) == packed
    for other in (1, *packed[1:-1]), (3, *packed[1:]), (), b"", None:
        assert not entries.unpack(new_hit(other, "local", 1), terms).is_servable


@pytest.mark.parametrize(
    ("said", "before", "after", "lifetime", "goes_early"),
    [
        ("", {"ttl": 60}, {"ttl": 20, "stale": 5}, (30, 20, 25, 25), False),
        ("", {"ttl": 60}, {"ttl": 60, "stale": 600}, (30, 60, 660, 660), True),
        ("", {"ttl": 60}, {}, (30, 0, 0, 0), False),
        ("Cache-Control: max-age=100|Age: 50", {"ttl": 600}, {}, (80, 100, 100, 100), False),
        ("Cache-Control: max-age=100|Age: 50", {}, {"ttl": 40}, (30, 40, 40, 40), False),
        ('ETag: "1"', {}, {"ttl": 60}, (30, 60, 60, 60), False),
        ("Cache-Control: no-store", {"ttl": 60, "force": True}, {"ttl": {"/a": 60}, "force": True}, (0,) * 4, False),
    ],
)
def test_other_terms_judge_an_entry_as_if_it_had_arrived_under_them(said, before, after, lifetime, goes_early):
    headers = headers_of(said or "Server: a")
    arrival = entries.Arrival(NOW, NOW, dict(headers).get(b"age", b""), False, False)
    entry = entries.entry_of(Reply(200, b"", b"", headers), headers, Options(**before).terms_of("/"), arrival)
    hit = new_hit(entry.pack(entry.stored_s()), "local", int(entry.stored_s() - 30) * 1000)
    judged = entries.unpack(hit, Options(**after).terms_of("/"))
    assert (judged.token, judged.lifetime, judged.goes_early) == (entry.token, lifetime, goes_early)


@pytest.mark.parametrize(
    ("status", "ttl", "lifetime"),
    [(404, 600, (0, 10, 10, 70)), (404, 4, (0, 4, 10, 64)), (410, 600, (0, 600, 660, 660))],
)
def test_ttl_gives_a_404_at_most_ten_seconds(status, ttl, lifetime):
    terms = Options(ttl=ttl, stale=60).terms_of("/")
    assert cache_rules.lifetime_of(status, [], terms, sent_at=NOW, now=NOW) == lifetime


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
    terms = options.terms_of("/")
    lifetimes = 0
    for _ in range(1500):
        raw = [
            (name.encode(), b"".join(draw.choices(PIECES, k=draw.randrange(5))))
            for name in draw.choices(NAMES, k=draw.randrange(6))
        ]
        raw.append((b"Cache-Control", b"max-age=" + draw.choice(PIECES)))
        headers = cache_rules.lowered(raw)
        reply = Reply(200, b"", b"", raw)
        cache_rules.why_unstored(200, headers, terms, has_authorization=False)
        cache_rules.why_personal(headers, options.ignored)
        cache_rules.stated_length(headers)
        cache_rules.is_event_stream(headers)
        cache_rules.revalidated(reply, reply)
        request_keys.written_targets("http://host/", headers)
        lifetime = cache_rules.lifetime_of(200, headers, terms, sent_at=NOW, now=NOW)
        cache_rules.accepts(raw[-1][1], lifetime)
        assert lifetime.age_s >= 0
        assert 0 <= lifetime.fresh_s <= min(lifetime.loading_s, lifetime.failing_s, 2**31)
        entry = entries.entry_of(reply, headers, terms, entries.Arrival(NOW, NOW, b"", False, False))
        assert 0 < entry.stored_s() <= entries.STORED_S_MAX
        assert entries.unpack(new_hit(entry.pack(9), "local", 9000), terms._replace(stale_s=7)).token == entry.token
        lifetimes += lifetime.fresh_s > 0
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
    return find_response(None, (b"", b"", 0), (), (), parts)[0]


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
