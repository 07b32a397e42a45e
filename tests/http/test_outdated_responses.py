"""A response is invalidated by a write to a path below it, by a response that contradicts it, and by `drop`.

An edit of the options does not invalidate it.
"""

import functools
import itertools
import json
import threading

import pytest
from every_client import LIBRARIES, Process
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Site, begin, status_of

import peerage.http
import peerage.testing
from peerage._cache import asking
from peerage._cli import clearing
from peerage._native import UnreachableError
from peerage._node.writes import Change, Verb
from peerage.http._paths import directory

MODIFIED = "Mon, 01 Jan 2024 10:00:00 GMT", "Mon, 01 Jan 2024 10:00:30 GMT"
SIGNED = {"Authorization": "AWS4-HMAC-SHA256 Credential=a/20270101/eu-west-1/s3/aws4_request, Signature=1"}
BODY = json.dumps({"model": "m"}).encode()


@pytest.fixture
def plain(nodes):
    """Yield a site that uses `requests`, for the rules that are the same in every library."""
    with Site("requests", nodes) as made:
        yield made


@pytest.fixture(params=LIBRARIES)
def process(request, nodes):
    with Process(request.param, nodes) as made:
        yield made


def fresh(visit):
    return 200, FRESH, visit.number


def ended_by(action, client, origin, reads):
    """Return those of the reads, such as "/a" or "POST /a", that an action invalidates."""

    def is_hit(read):
        method, _, path = read.rpartition(" ")
        response = client.request(method or "GET", origin + path, content=BODY if method else None)
        return status_of(response).startswith("hit")

    assert [is_hit(read) or is_hit(read) for read in reads] == [True] * len(reads)
    action()
    return [read for read in reads if not is_hit(read)]


LISTS = ["/", "/a", "/a/", "/a/b", "/a/b/?page=2", "/a/b/c", "/a/b/c/", "/a/b/c/d", "/a/x", "/ab"]


@pytest.mark.parametrize("written", ["/a/b/c", "/a/b/c/"])
@pytest.mark.parametrize(("status", "ended"), [(204, LISTS[:7]), (303, LISTS[:7]), (503, LISTS[5:7]), (400, [])])
def test_only_a_successful_write_invalidates_the_paths_above_it(site, written, status, ended):
    upstream = site.upstream(lambda visit: (status, {}, "") if visit.command == "PUT" else fresh(visit))
    reader, writer = site.clients()
    assert ended_by(lambda: writer.request("PUT", upstream.url + written), reader, upstream.url, LISTS) == ended


SEARCHES = ["POST /books/_search", "POST /books/query/batch", "POST /films/_search", "POST /v1/embeddings", "/v1"]


@pytest.mark.parametrize(
    ("method", "written", "ended"),
    [
        ("PUT", "/books/_doc/1", SEARCHES[:2]),
        ("DELETE", "/books/", SEARCHES[:2]),
        ("DELETE", "/films/_search", SEARCHES[2:3]),
        ("POST", "/_bulk", []),
        ("POST", "/v1/files", ["/v1"]),
        ("POST", "/v1/chat/completions", []),
    ],
)
def test_a_cached_post_belongs_to_the_path_above_it_unless_it_goes_to_a_model(plain, method, written, ended):
    url = plain.upstream(fresh).url
    reader, writer = plain.clients(ttl={"POST */_search": 600, "POST */batch": 600, "POST /v1/embeddings": 600})
    assert ended_by(lambda: writer.request(method, url + written, content=BODY), reader, url, SEARCHES) == ended


@pytest.mark.parametrize(
    ("ttl", "ended"),
    [
        (None, []),
        ({"/api": 600, "/api/messages": 0, "/api/*": 600}, []),
        ({"/api/*": 600}, ["/api/messages"]),
        (600, ["/api/messages"]),
        (lambda _: None, ["/api/messages"]),
    ],
)
def test_a_request_to_a_model_invalidates_only_a_path_whose_gets_ttl_may_cache(plain, ttl, ended):
    url = plain.upstream(fresh).url
    reader, writer = plain.client(), plain.client(1, ttl=ttl)
    ask = lambda: writer.request("POST", url + "/api/messages", content=BODY)  # noqa: E731
    assert ended_by(ask, reader, url, ["/api", "/api/messages"]) == ended


@pytest.mark.parametrize(("lifetime", "ended"), [(None, []), (0, ["/", "/oauth"])])
def test_a_post_with_the_lifetime_none_is_no_write(plain, lifetime, ended):
    upstream = plain.upstream(lambda visit: (200, {}, "token") if visit.command == "POST" else fresh(visit))
    client = plain.client(ttl={"POST /oauth/token": lifetime})
    log_in = lambda: [client.request("POST", upstream.url + "/oauth/token") for _ in range(2)]  # noqa: E731
    assert ended_by(log_in, client, upstream.url, ["/", "/oauth"]) == ended
    assert upstream.count("POST") == 2


@pytest.mark.parametrize("fault", ["lost", "unreachable"])
def test_a_write_reaches_the_paths_above_it_in_another_cache_without_the_fleets_list(plain, monkeypatch, fault):
    url = plain.upstream(fresh).url
    writer = plain.bare()
    peerage.http.shield(writer.raw, plain.nodes[1].cache(f"{plain.name}-other"))

    async def fail(*_):
        raise UnreachableError

    def write():
        asking.change(plain.nodes[0]._node, Change(Verb.DELETE, [(directory.place_of(url)[0], b"")]))
        for node in plain.nodes:
            directory.lists_of(node._node).clear()
        if fault == "unreachable":
            monkeypatch.setattr(directory, "_extend", fail)
        writer.request("PUT", url + "/a/7")

    assert ended_by(write, plain.client(), url, ["/a", "/b"]) == ["/a"]


@pytest.mark.parametrize("has_cache", [False, True])
def test_a_write_reaches_a_cache_that_only_another_worker_has(site, has_cache):
    url = site.upstream(fresh).url
    writer = site.bare()
    cache = site.nodes[1].cache(f"{site.name}-other") if has_cache else None
    peerage.http.shield(writer.raw, cache, throttle=site.throttle(1))
    reads = ["/a", "/a/7", "/a/8"]
    assert ended_by(lambda: writer.request("PUT", url + "/a/7"), site.client(), url, reads) == reads[:2]


AWS = [
    "https://photos.s3.eu-west-1.amazonaws.com/",
    "https://s3.eu-west-1.amazonaws.com/photos/",
    "https://photos.s3.amazonaws.com/",
    "https://photos.s3.dualstack.eu-west-1.amazonaws.com/",
]
MINIO = ["http://minio.example:9000/photos/", "http://photos.minio.example:9000/", "http://10.0.0.1:9000/photos/"]


@pytest.mark.parametrize(("written", "read"), [*itertools.permutations(AWS, 2), *itertools.permutations(MINIO, 2)])
def test_a_write_to_s3_reaches_each_address_of_its_object_and_bucket(nodes, written, read):
    with Site("httpx", nodes) as site:
        for origin in (
            "https://*.s3.dualstack.eu-west-1.amazonaws.com",
            "http://10.0.0.1:9000",
            "http://minio.example:9000",
        ):
            site.enter_context(peerage.http.upstream(origin, nodes[0].cache(site.name)))
        httpx = site.module
        transport = httpx.MockTransport(lambda _: httpx.Response(200, headers=FRESH))
        client = site.client(bare=site.bare(transport=transport), identity="a")
        reads = ["a/1", "a/2", "?list-type=2"]
        ended = ended_by(lambda: client.request("PUT", written + "a/1", headers=SIGNED), client, read, reads)
        assert ended == ["a/1", "?list-type=2"]
        listed = b"<Delete><Object><Key>a/2</Key></Object></Delete>"
        ended = ended_by(
            lambda: client.request("POST", written + "?delete", headers=SIGNED, content=listed), client, read, reads
        )
        assert ended == reads[1:]
        for source in "a/2", "/a%2F2", "photos/a/2", "/photos/a/2":
            headers = SIGNED | {"X-Amz-Rename-Source": source}
            rename = functools.partial(client.request, "PUT", written + "b?renameObject", headers=headers)
            assert ended_by(rename, client, read, reads) == reads[1:]


@pytest.mark.parametrize(
    ("status", "etag", "ended"), [(412, '"1"', ["/file"]), (206, '"2"', ["/file"]), (206, '"1"', []), (206, "", [])]
)
def test_an_answer_that_contradicts_a_stored_response_invalidates_its_path(site, status, etag, ended):
    def answer(visit):
        return (status, {"ETag": etag}, "") if visit.headers["Range"] else (200, FRESH | {"ETag": '"1"'}, "")

    url = site.upstream(answer).url
    reader, other = site.clients()
    read_range = lambda: other.get(url + "/file", headers={"Range": "bytes=1-", "X-Other": "1"})  # noqa: E731
    assert ended_by(read_range, reader, url, ["/", "/file"]) == ended


def test_a_range_contradicts_any_of_the_stored_versions(plain):
    upstream = plain.upstream(
        lambda visit: (206 if visit.headers["Range"] else 200, FRESH | {"ETag": f'"{int(visit.number == 2)}"'}, "")
    )
    client = plain.client()
    client.get(upstream.url)
    client.request("HEAD", upstream.url)
    client.get(upstream.url, headers={"Range": "bytes=1-"})
    assert status_of(client.get(upstream.url)).endswith("stored")


@pytest.mark.parametrize(
    "changed", [{"ETag": '"2"'}, {"Last-Modified": MODIFIED[1]}, {"Connection": "close", "ETag": "2"}]
)
def test_a_304_with_other_validators_is_followed_by_a_whole_fetch(process, changed):
    def answer(visit):
        headers = {"ETag": '"1"', "Last-Modified": MODIFIED[0]} | (changed if visit.number > 2 else {})
        return 304 if visit.headers["If-None-Match"] else 200, headers, visit.number

    server = process.named(answer, throttle={"concurrency": 1})
    caller = process.caller()
    assert [caller.get(server.url)[::2] for _ in range(4)] == [(200, "1"), (200, "1"), (200, "4"), (200, "4")]
    assert server.count() == 5


def test_such_a_304_from_a_foreign_transport_is_followed_by_a_whole_fetch(nodes):
    numbers = itertools.count(1)
    with Site("httpx", nodes) as site:

        def answer(request):
            status = 304 if "If-None-Match" in request.headers else 200
            return site.module.Response(status, headers={"ETag": f'"{next(numbers)}"'})

        client = site.client(bare=site.bare(transport=site.module.MockTransport(answer)), identity="a")
        responses = [client.get("https://mock.example") for _ in range(2)]
        assert [(each.status_code, each.headers["ETag"]) for each in responses] == [(200, '"1"'), (200, '"3"')]


def test_a_failure_after_such_a_304_is_hidden_and_leaves_the_connection_usable(process):
    keeps = {"ETag": '"1"', "Cache-Control": "max-age=0, stale-if-error=600"}
    answers = [(200, keeps, "old"), (304, {"ETag": '"2"'}, ""), None, (200, {}, "new")]
    server = process.named(lambda visit: answers[min(visit.number, 4) - 1])
    caller = process.caller()
    texts = [caller.get(server.url).text for _ in range(3)]
    assert texts == ["old", "new" if process.kind == "aiohttp" and server.count() > 4 else "old", "new"]


@pytest.mark.parametrize(("options", "said"), [({"ttl": 600}, {}), ({}, FRESH)])
def test_signing_keys_are_never_fresh_but_hide_failures(process, options, said):
    def answer(visit):
        return (200, said, json.dumps({"keys": [{"kty": "RSA", "kid": visit.number}]})) if visit.number < 3 else None

    server = process.named(answer, **options)
    caller = process.caller()
    answers = [caller.get(server.url + "/jwks") for _ in range(3)]
    assert [json.loads(each.text)["keys"][0]["kid"] for each in answers] == [1, 2, 2]
    assert answers[0].cache_status.endswith("detail=signing-keys")


DROPPED = ["/", "/a", "/a/b", "/a/b/?page=2", "POST /a/b", "/a/b/c"]


@pytest.mark.parametrize("through_command", [False, True])
@pytest.mark.parametrize(
    ("path", "ended"), [("/a/b", DROPPED[2:5]), ("/a/b/?x", DROPPED[2:5]), ("", DROPPED), ("/", DROPPED)]
)
def test_drop_removes_a_path_or_an_origin_and_nothing_else(plain, path, ended, through_command):
    url, other = plain.upstream(fresh).url, plain.upstream(fresh).url
    reader = plain.client(ttl={"POST /a/b": 600}, cache={"version": 3})
    reader.get(other + "/a/b")

    def drop():
        if through_command:
            clearing.clear(plain.nodes[2]._node, url + path, with_set_values=False)
        else:
            peerage.http.drop(url.upper() + path)

    assert ended_by(drop, reader, url, DROPPED) == ended
    assert reader.get(other + "/a/b").text == "1"


DEEP = "/a/1/2/3/4/5/6"
IN_FOLDERS = ["/a", "/a/", "/a/b?page=2", "POST /a/search", "/a/b/c", DEEP, DEEP + "/7", "/", "/ab/c", "/b/a/c"]


@pytest.mark.parametrize(
    ("folder", "ended"),
    [
        ("/*", IN_FOLDERS),
        ("/a/*", IN_FOLDERS[:7]),
        ("/%61/b/*", ["/a/b?page=2", "/a/b/c"]),
        (DEEP + "/*", IN_FOLDERS[5:7]),
        ("/a/*.json", IN_FOLDERS[:7]),
        ("/a//**", IN_FOLDERS[:7]),
        ("/*/b/*", IN_FOLDERS),
        ("/c/*", []),
    ],
)
def test_drop_removes_a_folder(plain, folder, ended):
    url = plain.upstream(fresh).url
    reader = plain.client(ttl={"POST /a/search": 600})
    drop = functools.partial(clearing.clear, plain.nodes[2]._node, url + folder, with_set_values=False)
    assert ended_by(drop, reader, url, IN_FOLDERS) == ended


@pytest.mark.parametrize("path", ["", "/a", "/a/*"])
def test_drop_disowns_a_running_fetch_and_the_results_of_functions(plain, path):
    release = threading.Event()
    upstream = plain.upstream(lambda visit: (visit.number != 1 or release.wait(DEADLINE_S), fresh(visit))[1])
    first, second = plain.clients()
    early = begin(first.get, upstream.url + "/a")
    until(upstream.count)
    peerage.http.drop(upstream.url + path)
    release.set()
    assert early.result().text == "1"
    read = plain.nodes[1].cache(f"{plain.name}-outer").cached(name="read")(lambda: second.get(upstream.url + "/a").text)
    assert [read(), read()] == ["2", "2"]
    peerage.http.drop(upstream.url + path)
    assert read() == "3"


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        (None, "a str"),
        ("api.example.com/a?key=secret", "an origin such as"),
        ("ftp://example.com", "an origin such as"),
        ("https://example.com:port", "an origin such as"),
        ("https://*.example.com", "wildcard"),
    ],
)
def test_drop_refuses_what_is_no_url(url, cause):
    with pytest.raises((TypeError, ValueError), match=cause) as raised:
        peerage.http.drop(url)
    assert "secret" not in str(raised.value)


@pytest.mark.moves_clock
def test_new_options_judge_the_stored_responses_at_once(site):
    upstream = site.upstream(lambda visit: (200, {}, "x") if visit.number == 1 else (503, {}, "down"))

    def read(worker, **options):
        response = site.client(worker, **options).get(upstream.url)
        return response.text, status_of(response).partition(";")[0]

    read(0, ttl=100, stale=100)
    peerage.testing.advance(150)
    assert read(1, ttl=100)[0] == "down"
    assert read(2, ttl=1000) == ("x", "hit")
    peerage.testing.advance(500)
    assert read(3, ttl=1000) == ("x", "hit")
    assert read(0, ttl=100, stale="1d") == ("x", "fwd=stale")
    peerage.testing.advance("20h")
    assert read(1, ttl=100, stale="1d") == ("x", "fwd=stale")
    peerage.testing.advance("5h")
    assert read(2, ttl=100, stale="1d")[0] == "down"


@pytest.mark.parametrize("directive", ["no-cache", "no-store", "max-age=0"])
@pytest.mark.parametrize(("ignored", "fetches"), [("Cache-Control", 1), ("Cache-*", 2)])
def test_only_its_whole_name_lets_the_callers_directives_be_ignored(plain, directive, ignored, fetches):
    upstream = plain.upstream(lambda visit: (200, FRESH, visit.headers["Cache-Control"]))
    client = plain.client(ignore_headers=[ignored])
    assert [client.get(upstream.url, headers={"Cache-Control": directive}).text for _ in range(2)] == [directive] * 2
    assert upstream.count() == fetches


def test_stripes_description_of_a_machine_is_ignored(plain):
    url = plain.upstream(fresh).url
    client = plain.client()
    assert [client.get(url, headers={"X-Stripe-Client-User-Agent": each}).text for each in "ab"] == ["1", "1"]
