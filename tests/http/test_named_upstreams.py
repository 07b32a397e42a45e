"""`upstream` covers one origin for the clients of each library, and leaves all else as it was."""

import re
import threading
import time

import pytest
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, output_of, until
from rig.shielded import FRESH, Site, begin, outcome

import peerage
from peerage._monitoring.diagnosis import upstreams
from peerage.http import _registry, shield, upstream
from peerage.http._sending import fetch

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
BRIEF_S = 0.2


@pytest.fixture(params=LIBRARIES)
def process(request, nodes):
    with Process(request.param, nodes) as made:
        yield made


@pytest.fixture
def release():
    event = threading.Event()
    yield event
    event.set()


def numbered(visit):
    return 200, FRESH, visit.number


@pytest.mark.quick
def test_an_earlier_client_is_covered_until_the_close_and_only_for_that_origin(process):
    caller = process.caller()
    named, other = process.named(numbered), process.upstream(numbered)
    row = {"origin": named.url, "cache": process.name, "throttle": None, "quotas": {}}
    assert row | {"is_called": False} in upstreams.rows()
    assert [each.get(named.url).text for each in (caller, process.caller())] == ["1", "1"]
    assert [caller.get(other.url) for _ in range(2)] == [(200, "", "1"), (200, "", "2")]
    assert row | {"is_called": True} in upstreams.rows()
    caller.request("POST", named.url)
    assert caller.get(named.url) == (200, "fwd=uri-miss; stored", "3")
    named.handle.close()
    assert (caller.get(named.url), upstreams.rows()) == ((200, "", "4"), [])


def test_waiters_share_one_fetch_and_get_the_error_of_a_bare_client(process, release):
    server = process.named(
        lambda visit: (release.wait(DEADLINE_S), None if "lost" in visit.path else numbered(visit))[1]
    )
    callers = [process.caller() for _ in range(4)]
    futures = [begin(caller.get, server.url + path) for path in ("/", "/lost") for caller in callers]
    until(lambda: server.count() == 2)
    time.sleep(BRIEF_S)
    release.set()
    assert len({future.result().text for future in futures[:4]}) == 1
    errors = {type(future.result()) for future in futures[4:]}
    server.handle.close()
    assert errors == {type(outcome(callers[0].get, server.url + "/lost"))}


def test_a_stale_response_hides_a_timeout_and_the_late_one_answers_nobody(process, release):
    server = process.named(
        lambda visit: (visit.number != 2 or release.wait(DEADLINE_S), (200, {}, visit.number))[1],
        ttl=BRIEF_S,
        stale=600,
    )
    caller = process.caller()
    caller.get(server.url)
    time.sleep(BRIEF_S + 0.05)
    assert caller.get(server.url, timeout=0.5).text == "1"
    release.set()
    assert caller.get(server.url + "/next").text == "3"


def test_without_a_throttle_a_pause_still_holds(process):
    server = process.named(lambda visit: (503, {"Retry-After": "600"}, ""))
    assert [process.caller().get(server.url).status for _ in range(2)] == [503, 429]


def test_a_proxy_is_used_and_is_part_of_the_key(process):
    server = process.named(lambda visit: (200, FRESH, "direct"))
    proxy = process.upstream(lambda visit: (200, FRESH, "proxied"))
    got = [process.caller(proxy=url).get(server.url + "/").text for url in (proxy.url, None) * 2]
    assert (got, proxy.count(), server.count()) == (["proxied", "direct"] * 2, 1, 1)


def test_a_body_that_goes_on_flows_and_can_be_closed(process, release, monkeypatch):
    monkeypatch.setattr(fetch, "READ_AHEAD_S", BRIEF_S)

    def answer(visit):
        visit.wfile.write(CHUNKED + b"1\r\na\r\n")
        release.wait(DEADLINE_S)
        return b"1\r\nb\r\n0\r\n\r\n"

    server = process.named(answer, ttl=600)
    (read, _), (read_other, close_other) = (process.caller().stream("GET", server.url) for _ in range(2))
    assert (read(), read_other()) == (b"a", b"a")
    close_other()
    release.set()
    assert (read(), read()) == (b"b", b"")


def test_a_streamed_write_invalidates_again_at_its_end(process, release):
    def answer(visit):
        if visit.command == "GET":
            return numbered(visit)
        visit.wfile.write(CHUNKED + b"1\r\na\r\n")
        release.wait(DEADLINE_S)
        return b"0\r\n\r\n"

    server = process.named(answer)
    read, _ = process.caller().stream("POST", server.url)
    reader = process.caller()
    assert reader.get(server.url).text == "2"
    release.set()
    assert (read(), read(), reader.get(server.url).text) == (b"a", b"", "3")


def test_a_client_that_is_closed_at_once_still_revalidates_in_the_background(process):
    server = process.named(lambda visit: (200, {}, visit.number), ttl=BRIEF_S, stale=600, background=True)
    process.caller().get(server.url)
    time.sleep(BRIEF_S + 0.05)
    caller = process.caller()
    assert caller.get(server.url).text == "1"
    caller.close()
    until(lambda: server.count() == 2)


def test_a_background_revalidation_keeps_its_cookies(process):
    if process.kind == "urllib3":
        pytest.skip("urllib3 has no cookie jar")

    def answer(visit):
        return 200, {"Set-Cookie": "id=new; Path=/"} if visit.number == 2 else {}, visit.headers["Cookie"]

    server = process.named(answer, ttl={"/feed": BRIEF_S}, stale=600, background=True)
    caller = process.caller()
    caller.get(server.url + "/feed")
    time.sleep(BRIEF_S + 0.05)
    caller.get(server.url + "/feed")
    until(lambda: server.count() == 2)
    until(lambda: caller.get(server.url + "/me").text == "id=new")


@pytest.mark.parametrize("library", ["httpx", "httpx-async", "requests"])
def test_with_a_shield_too_a_request_takes_one_turn_and_a_write_reaches_both_caches(nodes, library):
    with Process(library, nodes) as process:
        throttle = process.throttle(concurrency=1)
        server = process.named(numbered, throttle=throttle)
        shielded, plain = process.caller(), process.caller()
        shield(shielded.raw, nodes[0].cache(process.name + "-own"), throttle=throttle)
        assert [shielded.get(server.url).cache_status[:3] for _ in range(2)] == ["fwd", "hit"]
        assert (throttle.stats()["entered"], plain.get(server.url).text) == (1, "2")
        shielded.request("POST", server.url)
        assert [each.get(server.url).text for each in (shielded, plain)] == ["4", "5"]


@pytest.mark.quick
def test_a_wildcard_covers_subdomains_each_with_its_own_throttle(nodes):
    with Site("requests", nodes) as site:
        proxy = site.upstream(
            lambda visit: (503, {"Retry-After": "600"}, "") if "//a." in visit.path else numbered(visit)
        )
        site.enter_context(upstream(f"HTTP://*.{site.name}.test:80/", nodes[0].cache(site.name)))
        client = site.bare(proxies={"http": proxy.url})
        got = [client.get(f"http://{start}{site.name}.test/") for start in ("a.", "a.", "x.b.", "x.b.", "", "not")]
        assert [response.status_code for response in got] == [503, 429, 200, 200, 200, 200]
        assert ["Cache-Status" in response.headers for response in got] == [True] * 4 + [False] * 2
        assert proxy.count() == 4


@pytest.mark.quick
@pytest.mark.parametrize(
    ("origin", "options", "error", "words"),
    [
        ("api.example.test", {}, ValueError, "origin: a scheme"),
        ("https://api.example.test/v1", {}, ValueError, "Name paths in ttl="),
        ("https://ann:hidden@api.example.test", {}, ValueError, "without a user"),
        ("https://api.*.test", {}, ValueError, "origin: a scheme"),
        ("https://api.example.test:99999", {}, ValueError, "origin: a scheme"),
        (None, {}, TypeError, "origin: a str"),
        ("https://TAKEN.test:443/", {}, ValueError, "https://taken.test is named already"),
        ("https://a.test", {"identity": "shop"}, TypeError, "identity"),
        ("https://a.test", {"cache": "feeds"}, TypeError, "cache: a result of peerage.cache()"),
        ("https://a.test", {"throttle": {"concurency": 2}}, TypeError, "'concurency' is none of concurrency"),
        ("https://*.a.test", {"throttle": {"rate": "fast"}}, ValueError, "rate"),
        ("https://a.test", {"throttle": 8}, TypeError, "a dict of its arguments"),
    ],
)
def test_a_wrong_argument_is_named_and_names_no_origin(nodes, origin, options, error, words):
    with upstream("https://taken.test", nodes[0].cache()), pytest.raises(error, match=re.escape(words)) as raised:
        upstream(origin, **{"cache": nodes[0].cache()} | options)
    assert "hidden" not in str(raised.value)
    assert _registry.is_idle()


def test_aws_signatures_share_only_their_secret(nodes, monkeypatch):
    botocore = pytest.importorskip("botocore.session")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with Process("urllib3", nodes) as process:
        server = process.named(numbered)

        def read(secret):
            keys = {"aws_access_key_id": "FAKE", "aws_secret_access_key": secret}
            s3 = botocore.get_session().create_client("s3", "us-east-1", endpoint_url=server.url, **keys)
            return s3.get_object(Bucket="bucket", Key="a")["Body"].read()

        assert [read("right"), time.sleep(1.05), read("right"), read("wrong")] == [b"1", None, b"1", b"2"]


IMPORTS = """
import sys, peerage.http
from peerage._base import patches
assert not patches.installed
peerage.http.upstream("https://api.example.test")
assert not {"httpx", "httpcore", "requests", "urllib3", "aiohttp", "botocore"} & set(sys.modules)
import httpcore, urllib3, aiohttp
assert "peerage" not in repr(type(urllib3.__spec__.loader))
print(*sorted(name for name in patches.installed if name.endswith(".requests")))
"""


def test_it_imports_no_library_and_hooks_those_that_come_later():
    assert output_of("-c", IMPORTS).split() == ["aiohttp.requests", "httpcore.requests", "urllib3.requests"]


DJANGO = """
import sys, urllib.request, django, django.conf, peerage.testing
url = sys.argv[1]
entry = {"ttl": "1h", "throttle": {"concurrency": 2}}
django.conf.settings.configure(INSTALLED_APPS=["peerage.integrations.django"], PEERAGE_UPSTREAMS={url: entry})
django.setup()
from django.test import override_settings
get = lambda: print(urllib.request.urlopen(url).read().decode())
get(), get()
peerage.testing.clean()
get(), get()
with override_settings(PEERAGE_UPSTREAMS={}):
    get()
get()
try:
    override_settings(PEERAGE_UPSTREAMS={url: {"tll": 5}}).enable()
except django.core.exceptions.ImproperlyConfigured as error:
    print("PEERAGE_UPSTREAMS" in str(error) and "tll" in str(error))
try:
    override_settings(PEERAGE_UPSTREAMS={url: {"throttle": {"/*": {}, "/files/*": {}}}}).enable()
except django.core.exceptions.ImproperlyConfigured as error:
    print("'/files/*' never counts" in str(error))
"""


def test_the_setting_of_django_names_origins_and_a_clean_empties_their_cache(nodes):
    pytest.importorskip("django")
    with Site("requests", nodes) as site:
        server = site.upstream(lambda visit: (200, {}, visit.number))
        assert output_of("-c", DJANGO, server.url).split() == [*"112232", "True", "True"]


def test_the_default_cache_is_named_upstreams():
    with upstream("https://a.test") as handle:
        assert upstreams.named[handle.origin].cache == peerage.cache("upstreams").name
