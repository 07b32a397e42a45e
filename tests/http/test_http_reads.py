"""Tests request coalescing, revalidation, stale responses and waiters, on several nodes."""

import gzip
import random
import threading
import time
import zlib

import pytest
from rig import DEADLINE_S, until
from rig.seeds import one_seed
from rig.shielded import FRESH, Site, begin, outcome, status_of

import peerage
from peerage.http._caching import coalescing
from peerage.http._caching.store import REDIS_UP
from peerage.http._model.calls import Call

BRIEF_S = 0.3


def expire():
    time.sleep(BRIEF_S + 0.05)


def held(release, answer):
    """Return a handler that waits for the event `release` before it answers."""
    return lambda visit: (release.wait(DEADLINE_S), answer(visit))[1]


@pytest.mark.quick
def test_callers_in_all_workers_share_one_fetch_and_then_hit(site):
    release = threading.Event()
    body = gzip.compress(b"feed")
    upstream = site.upstream(held(release, lambda visit: (200, FRESH | {"Content-Encoding": "gzip"}, body)))
    clients = site.clients(6)
    with site.awaiting(5):
        futures = [begin(client.get, upstream.url) for client in clients]
    release.set()
    responses = [future.result() for future in futures] + [clients[1].get(upstream.url)]
    assert [response.text for response in responses] == ["feed"] * 7
    assert upstream.count() == 1
    assert sum(status_of(response) == "fwd=uri-miss; stored" for response in responses) == 1
    assert status_of(responses[-1]).startswith("hit; ttl=59")
    assert int(responses[-1].headers["Age"]) < 10


def test_after_an_unshareable_response_nobody_waits_until_the_next_shareable_one(site):
    all_there = threading.Barrier(4)

    def answer(visit):
        if 1 < visit.number <= 5:
            all_there.wait(DEADLINE_S)
        return 200, FRESH if visit.number > 5 else {}, visit.number

    upstream = site.upstream(answer)
    clients = site.clients(4)
    assert status_of(clients[0].get(upstream.url)) == "fwd=uri-miss; detail=no-lifetime"
    assert {future.result().text for future in [begin(client.get, upstream.url) for client in clients]} == set("2345")
    assert [client.get(upstream.url).text for client in clients] == ["6"] * 4


def test_all_wait_for_one_conditional_request_without_a_stale_window(site):
    release = threading.Event()

    def answer(visit):
        if visit.headers["If-None-Match"] != '"1"':
            return 200, {"Cache-Control": "max-age=2", "Age": "1", "ETag": '"1"', "X-Round": "1"}, "body"
        release.wait(DEADLINE_S)
        return 304, FRESH | {"X-Round": "2", "Set-Cookie": "AWSALB=1"}, ""

    upstream = site.upstream(answer)
    clients = site.clients(6)
    clients[0].get(upstream.url)
    time.sleep(1.05)
    with site.awaiting(5):
        futures = [begin(client.get, upstream.url) for client in clients]
    release.set()
    assert {(each.result().text, each.result().headers["X-Round"]) for each in futures} == {("body", "2")}
    assert upstream.count() == 2
    assert sum(bool(client.raw.cookies.get("AWSALB")) for client in clients) == 1


def test_others_get_the_stale_response_while_one_caller_revalidates(site):
    release = threading.Event()
    upstream = site.upstream(lambda visit: (visit.number == 1 or release.wait(DEADLINE_S), (200, {}, visit.number))[1])
    first, *others = site.clients(3, ttl=BRIEF_S, stale=600)
    first.get(upstream.url)
    expire()
    revalidating = begin(first.get, upstream.url)
    until(lambda: upstream.count() == 2)
    stale = [client.get(upstream.url) for client in others]
    release.set()
    assert [(response.text, status_of(response)[:10]) for response in stale] == [("1", "hit; ttl=-")] * 2
    assert revalidating.result().text == "2"


@pytest.mark.parametrize("way", ["close", "with"])
def test_closing_a_client_waits_for_its_background_revalidation(site, way):
    release = threading.Event()
    upstream = site.upstream(lambda visit: (visit.number == 1 or release.wait(DEADLINE_S), (200, {}, visit.number))[1])
    client, other = site.clients(ttl=BRIEF_S, stale=600, background=True)
    client.get(upstream.url)
    expire()
    assert [client.get(upstream.url).text for _ in range(3)] == ["1"] * 3
    until(lambda: upstream.count() == 2)
    leave = client.raw.__aexit__ if site.is_async else client.raw.__exit__
    closing = begin(client.close if way == "close" else lambda: site.wait(leave(None, None, None)))
    time.sleep(0.1)
    assert not closing.done()
    release.set()
    assert closing.result() is None
    assert other.get(upstream.url, headers={"Cache-Control": "max-age=600"}).text == "2"


@pytest.mark.parametrize(
    "failure", [(500, {}, "x"), (429, {}, "x"), None, b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx"]
)
def test_a_stale_response_hides_a_failure_until_an_answer_ends_it(site, failure, caplog):
    answers = [(200, {}, "old"), failure, failure, (403, {}, "no"), (500, {}, "down")]
    upstream = site.upstream(lambda visit: answers[visit.number - 1])
    first, second = site.clients(ttl=BRIEF_S, stale=600)
    url = upstream.url + "/hidden-path?hidden-query"
    first.get(url)
    expire()

    def fetch_by(client):
        """Repeat a request until it is sent. The owner may not know yet that the last revalidation has failed."""
        before = upstream.count()
        while upstream.count() == before:
            response = client.get(url)
        return response

    responses = [fetch_by(client) for client in (second, first, first, second)]
    assert [response.text for response in responses] == ["old", "old", "no", "down"]
    assert status_of(responses[0]).startswith("fwd=stale; detail=stale-if-error; ttl=-")
    ours = "\n".join(record.getMessage() for record in caplog.records if record.name == "peerage")
    assert f"A request to {upstream.url} has failed" in ours
    assert "hidden-" not in ours


def test_a_write_during_a_failing_revalidation_ends_the_stale_response(site):
    release = threading.Event()

    def answer(visit):
        if visit.command == "POST" or visit.number == 1:
            return 200, {}, "old"
        release.wait(DEADLINE_S)
        return 500, {}, "down"

    upstream = site.upstream(answer)
    reader, writer = site.clients(ttl=BRIEF_S, stale=600)
    reader.get(upstream.url)
    expire()
    reading = begin(reader.get, upstream.url)
    until(lambda: upstream.count() == 2)
    writer.request("POST", upstream.url)
    release.set()
    assert reading.result().text == "down"


@pytest.mark.parametrize("failure", [(503, {"Set-Cookie": "id=1"}, "x" * 30_000), None])
def test_one_waiter_tries_again_and_the_others_share_its_failure(site, failure):
    release = threading.Event()
    upstream = site.upstream(held(release, lambda visit: failure))
    clients = site.clients(6)
    # So all later loads are loads of the response.
    clients[0].get(upstream.url, headers={"Cache-Control": "only-if-cached"})
    with site.awaiting(5):
        futures = []
        for client in clients:
            futures.append(begin(client.get, upstream.url, timeout=DEADLINE_S))
            time.sleep(coalescing.PROGRESS_EVERY_S / 2)  # the caller that retries has less time left than later callers
    release.set()
    got = [future.result() for future in futures]
    assert upstream.count() <= 3
    if failure is None:
        assert {type(each) for each in got} == {type(outcome(site.bare().get, upstream.url))}
    else:
        assert {(each.status_code, len(each.text)) for each in got} == {(503, 30_000)}
        assert sum("Set-Cookie" in each.headers for each in got) == upstream.count()


def test_a_waiter_times_out_as_its_library_does_and_sends_nothing(site):
    release = threading.Event()
    upstream = site.upstream(held(release, lambda visit: (200, FRESH, "x")))
    first, second = site.clients()
    fetching = begin(first.get, upstream.url)
    until(upstream.count)
    with pytest.raises(site.module.ReadTimeout) as raised:
        second.get(upstream.url, timeout=0.2)
    release.set()
    assert str(raised.value.request.url).startswith(upstream.url)
    assert (fetching.result().text, upstream.count()) == ("x", 1)


def test_a_waiter_without_a_timeout_fetches_for_itself_at_last(site, monkeypatch):
    monkeypatch.setattr(Call, "unlimited_wait_s", 0.2)
    release = threading.Event()
    upstream = site.upstream(
        lambda visit: (visit.number > 1 or release.wait(DEADLINE_S), (200, FRESH, visit.number))[1]
    )
    first, second = site.clients()
    fetching = begin(first.get, upstream.url)
    until(upstream.count)
    assert second.get(upstream.url, timeout=None).text == "2"
    release.set()
    assert fetching.result().text == "1"


@pytest.mark.parametrize("sent", [b"", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na"], ids=["head", "body"])
def test_a_waiter_who_takes_a_hanging_fetch_over_has_only_the_rest_of_its_timeout(site, sent):
    def hang(visit):
        visit.wfile.write(sent)
        release.wait(DEADLINE_S)

    release = threading.Event()
    site.callback(release.set)
    upstream = site.upstream(hang)
    first, second = site.clients()
    begin(first.get, upstream.url, timeout=1.5)
    until(upstream.count)
    began = time.monotonic()
    error = site.module.ConnectionError if sent and site.library == "requests" else site.module.ReadTimeout
    assert isinstance(outcome(second.get, upstream.url, timeout=2), error)
    assert time.monotonic() - began < 3.2


def test_waiters_whose_time_is_over_send_no_requests_of_their_own(site):
    release = threading.Event()
    site.callback(release.set)
    upstream = site.upstream(lambda visit: release.wait(DEADLINE_S) and None)
    clients = site.clients(8)
    first = begin(clients[0].get, upstream.url, timeout=2)
    until(upstream.count)
    futures = [first, *(begin(client.get, upstream.url, timeout=2) for client in clients[1:])]
    assert all(isinstance(future.result(), site.module.ReadTimeout) for future in futures)
    assert upstream.count() <= 4  # the first fetch, its retry, and any waiter that a busy machine has started late


def test_waiters_with_time_left_share_one_further_fetch(site):
    release = threading.Event()
    site.callback(release.set)
    upstream = site.upstream(lambda visit: release.wait(DEADLINE_S) and None)
    futures = []
    for client in [site.client() for _ in range(10)]:  # within one worker, the first waiter takes over a fetch
        futures.append(begin(client.get, upstream.url, timeout=2.5))
        time.sleep(0.2)
    assert all(isinstance(future.result(), site.module.ReadTimeout) for future in futures)
    assert upstream.count() <= 6  # three requests, unless a busy machine has changed the order of the waiters


def test_a_waiter_with_time_left_does_not_share_the_timeout_of_a_shortened_fetch(site):
    release = threading.Event()
    site.callback(release.set)
    upstream = site.upstream(
        lambda visit: (200, FRESH, "x") if visit.headers["X-Request-Id"] == "2" else release.wait(DEADLINE_S) and None
    )
    futures = []
    for number, client in enumerate([site.client() for _ in range(3)]):
        futures.append(begin(client.get, upstream.url, headers={"X-Request-Id": str(number)}, timeout=3))
        time.sleep(1.3)
    got = [future.result() for future in futures]
    assert isinstance(got[0], site.module.ReadTimeout) and got[2].text == "x"


def test_a_304_has_no_body_even_if_it_says_that_it_is_chunked(site):
    def answer(visit):
        if visit.headers["If-None-Match"]:
            return 304, {"Transfer-Encoding": "chunked"}, ""
        return 200, {"ETag": '"1"'}, "body"

    upstream = site.upstream(answer)
    client = site.client()
    assert [client.get(upstream.url, timeout=5).text for _ in range(3)] == ["body"] * 3


def test_a_condition_may_be_a_filter_if_the_response_has_no_validator(site):
    upstream = site.upstream(lambda visit: (200, {}, "changed" if visit.headers["If-Modified-Since"] else "all"))
    client = site.client(ttl=600)
    since = {"If-Modified-Since": "2026-01-01"}
    asked = since | {"Cache-Control": "no-cache"}, {}, since
    assert [client.get(upstream.url, headers=headers).text for headers in asked] == ["changed", "all", "changed"]


def test_only_if_cached_is_never_sent(site):
    upstream = site.upstream(lambda visit: (200, {}, ""))
    response = site.client(ttl=0).get(upstream.url, headers={"Cache-Control": "only-if-cached"})
    assert (response.status_code, upstream.count()) == (504, 0)


def test_a_patient_waiter_does_not_get_the_timeouts_of_others(site):
    upstream = site.upstream(lambda visit: (time.sleep(2.5), (200, FRESH, "x"))[1])
    clients = site.clients(3)
    impatient = [begin(clients[0].get, upstream.url, timeout=1)]
    until(upstream.count)
    time.sleep(0.3)
    impatient.append(begin(clients[1].get, upstream.url, timeout=1))
    time.sleep(0.1)
    assert clients[2].get(upstream.url).text == "x"
    assert all(isinstance(each.result(), site.module.ReadTimeout) for each in impatient)


@pytest.mark.parametrize("framing", [b"Content-Length: 30\r\n\r\n", b"Transfer-Encoding: chunked\r\n\r\n1e\r\n"])
def test_a_slow_but_steady_body_fails_no_waiter(site, framing):
    def answer(visit):
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\n" + framing)
        for _ in range(30):
            time.sleep(0.1)
            visit.wfile.write(b"x")
        return b"\r\n0\r\n\r\n" if b"chunked" in framing else None

    upstream = site.upstream(answer)
    futures = [begin(client.get, upstream.url, timeout=1.5) for client in site.clients(4)]
    assert [future.result().text for future in futures] == ["x" * 30] * 4
    assert upstream.count() == 1


@pytest.mark.parametrize("new", [(200, FRESH, "new"), (403, {}, "new")])
def test_a_new_response_replaces_the_copies_in_all_workers(site, new):
    upstream = site.upstream(lambda visit: (200, FRESH, "old") if visit.number == 1 else new)
    clients = site.clients(4)
    assert [client.get(upstream.url).text for client in clients] == ["old"] * 4
    clients[0].get(upstream.url, headers={"Cache-Control": "no-cache"})
    assert [client.get(upstream.url).text for client in reversed(clients)] == ["new"] * 4
    assert upstream.count() == (2 if new[0] == 200 else 6)


def test_a_fetch_that_waits_for_nobody_does_not_undo_a_refresh(site):
    release = threading.Event()

    def answer(visit):
        if visit.number == 2:
            release.wait(DEADLINE_S)
        return 403 if visit.number == 1 else 200, FRESH if visit.number > 1 else {}, visit.number

    upstream = site.upstream(answer)
    first, second = site.clients()
    first.get(upstream.url)
    slow = begin(first.get, upstream.url)
    until(lambda: upstream.count() == 2)
    second.get(upstream.url, headers={"Cache-Control": "no-cache"})
    release.set()
    assert (slow.result().text, first.get(upstream.url).text) == ("2", "3")


def test_the_directives_and_conditions_of_a_request(site):
    upstream = site.upstream(lambda visit: (200, FRESH | {"ETag": f'"{visit.number}"'}, visit.number))
    first, second = site.clients()

    def ask(client, **headers):
        response = client.get(upstream.url, headers={name.replace("_", "-"): text for name, text in headers.items()})
        return response.status_code, response.text

    assert ask(first, Cache_Control="only-if-cached") == (504, "")
    assert [ask(first), ask(second), ask(second, If_None_Match='"1"')] == [(200, "1"), (200, "1"), (304, "")]
    assert [ask(first, Cache_Control="no-store"), ask(first, Range="bytes=0-")] == [(200, "2"), (200, "3")]
    assert [ask(second), ask(first, Cache_Control="no-cache"), ask(second)] == [(200, "1"), (200, "4"), (200, "4")]
    assert [ask(first, Cache_Control="min-fresh=900"), ask(first, Cache_Control="max-age=0")] == [
        (200, "5"),
        (200, "6"),
    ]
    with peerage.bypass():
        assert ask(first) == (200, "7")
    assert ask(first) == (200, "6")
    assert first.request("HEAD", upstream.url).headers["ETag"] == '"8"'


def test_a_response_without_a_lifetime_is_revalidated_by_each_caller(site):
    def answer(visit):
        return 304 if visit.headers["If-None-Match"] else 200, {"Cache-Control": "no-cache", "ETag": '"1"'}, "body"

    upstream = site.upstream(answer)
    assert [client.get(upstream.url).text for client in site.clients(3, stale=600)] == ["body"] * 3
    assert [headers["If-None-Match"] for _, _, headers in upstream.visits] == [None, '"1"', '"1"']


CHUNKED = b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nTransfer-Encoding: chunked\r\n%s\r\n%s0\r\n\r\n"


@pytest.mark.parametrize(
    ("path", "kind", "chunks", "detail"),
    [
        ("/named", b"", 3, "stored"),
        ("/other", b"", 3, "stored"),
        ("/named", b"Content-Type: Text/Event-Stream\r\n", 3, "detail=stream"),
        ("/named", b"", 300, "detail=too-large"),
    ],
)
def test_a_stream_without_a_length_is_read_ahead_unless_it_has_events(site, path, kind, chunks, detail):
    upstream = site.upstream(lambda visit: CHUNKED % (kind, b"a\r\n0123456789\r\n" * chunks))
    client = site.client(ttl={"/named": 600, "*": 600}, max_body=100)
    response = client.open(upstream.url + path)
    assert (status_of(response), client.read(response)) == (f"fwd=uri-miss; {detail}", b"0123456789" * chunks)


@pytest.mark.parametrize("ending", [b"", gzip.compress(b"more"), b"\0"], ids=["whole", "two members", "padded"])
def test_a_hit_of_gzip_has_the_content_of_a_bare_client_whether_it_streams_or_not(site, ending):
    packed = gzip.compress(random.Random(0).randbytes(100_000)) + ending
    upstream = site.upstream(lambda visit: (200, FRESH | {"Content-Encoding": "gzip"}, packed))
    client = site.client()
    contents = {each.get(upstream.url).content for each in (site.bare(), client, client, client)}
    streamed = client.open(upstream.url)
    assert (contents, streamed.headers["Content-Encoding"], upstream.count()) == ({client.read(streamed)}, "gzip", 2)


def test_two_gzip_bodies_with_one_checksum_stay_apart_through_revalidations(site):
    def with_checksum(seed):
        """Bytes that end in their own CRC-32 all have the same CRC-32."""
        text = random.Random(seed).randbytes(10_000)
        return text + zlib.crc32(text).to_bytes(4, "little")

    def answer(visit):
        headers = {"Cache-Control": "max-age=600", "ETag": '"1"', "Content-Encoding": "gzip"}
        return (304, headers, b"") if visit.headers["If-None-Match"] else (200, headers, packed[visit.path])

    packed = {path: gzip.compress(with_checksum(path)) for path in ("/ann", "/bob")}
    assert packed["/ann"][-8:] == packed["/bob"][-8:]
    upstream, client = site.upstream(answer), site.client()
    for headers in {}, {}, {"Cache-Control": "no-cache"}, {}:
        for path in packed:
            assert client.get(upstream.url + path, headers=headers).content == with_checksum(path)
    assert upstream.count() == 4


def test_a_session_follows_each_change_of_its_environment(nodes, monkeypatch):
    with Site("requests", nodes) as site:
        direct, proxy = (site.upstream(lambda visit, name=name: (200, FRESH, name)) for name in ("direct", "proxy"))
        client = site.client()
        client.raw.trust_env = True
        got = []
        for excluded in "*", "other.test", "127.0.0.1":
            monkeypatch.setenv("http_proxy", proxy.url)
            monkeypatch.setenv("no_proxy", excluded)
            got += [client.get(direct.url).text for _ in range(2)]
        assert got == ["direct"] * 2 + ["proxy"] * 2 + ["direct"] * 2


def test_a_body_that_needs_pieces_is_shared(site):
    body = random.Random(0).randbytes(9 << 20)
    upstream = site.upstream(lambda visit: (200, FRESH, body))
    assert [client.get(upstream.url).content == body for client in site.clients(3, max_body=10 << 20)] == [True] * 3
    assert upstream.count() == 1


def test_it_works_inside_cached_functions_and_keeps_tenants_apart(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    tenant = ["ann"]
    client = site.client(cache={"vary": lambda: tenant[0]})

    @site.nodes[0].cache(f"{site.name}-outer", ttl=600).cached(dependent=True)
    def page(number):
        return client.get(upstream.url).text

    assert [page(1), page(2), page(1)] == ["1"] * 3
    tenant[0] = "bob"
    assert client.get(upstream.url).text == "2"
    client.request("POST", upstream.url)
    tenant[0] = "ann"
    assert client.get(upstream.url).text == "4"
    site.nodes[1].cache(site.name).clear()
    assert client.get(upstream.url).text == "5"


def test_processes_that_share_only_redis_share_each_revalidation(redis):
    nodes = [peerage.Peers(redis_url=redis.url, secret="ab" * 32, label="only-redis") for _ in range(3)]
    with Site("httpx", nodes) as site:
        for node in nodes:
            site.callback(node.close)
            node.start()
            until(lambda: node.stats()["redis_state"] == REDIS_UP)
        upstream = site.upstream(lambda visit: (200, {}, upstream.count()))
        clients = site.clients(3, ttl=1, stale=600)

        def texts():
            return [(client.get(upstream.url).text, time.sleep(0.05))[0] for client in clients]

        assert texts() == ["1"] * 3
        time.sleep(1)
        assert texts() == ["2"] * 3
        clients[0].request("POST", upstream.url)
        assert clients[0].get(upstream.url).text == "3"
        time.sleep(1.1)
        texts()
        time.sleep(1.1)
        assert len(set(texts())) == 1


STATUS_LINES = [b"200 OK", b"200", b"204 No Content", b"301 Moved", b"404 \xff", b"429 Slow", b"503 Busy", b"999 Odd"]
FIELDS = {
    b"Cache-Control": [b"max-age=600", b"max-age=600", b"max-age=" + b"9" * 400, b'max-age="', b"no-cache", b"\xff"],
    b"ETag": [b'"1"', b"\xff\xfe", b"a\x01b", b"", b"\xa0x", b"a\r\n b", b"x\x85"],
    b"Last-Modified": [b"yesterday", b"\x7f"],
    b"Content-Length": [b"3", b"3", b"0", b"99", b"-1", b"3, 3", b"x"],
    b"Content-Encoding": [b"gzip", b"identity"],
    b"Transfer-Encoding": [b"chunked", b"identity"],
    b"Retry-After": [b"0", b"-5", b"\xff", b"Thu, 01 Jan 0000 00:00:00 GMT"],
    b"Location": [b"//[", b"/\xff", b""],
    b"Age": [b"-1", b"9" * 400],
    b"Date": [b"Fri, 99 Jan 0000 99:99:99 GMT"],
    b"Cache-Status": [b"edge; hit; \xff"],
    b"Set-Cookie": [b"AWSALB=\xff", b"="],
    b"Connection": [b"content-length, etag"],
}
BODIES = [b"abc", b"", b"3\r\nabc\r\n0\r\n\r\n", b"3\r\nab", gzip.compress(b"abc")]


def test_no_response_makes_the_client_differ_from_a_bare_one(site):
    draw = random.Random(one_seed())
    raws = []
    upstream = site.upstream(lambda visit: raws[int(visit.path[1:])])
    bare = site.bare()
    client = site.client(limits={"rest": 0.01, "wait": DEADLINE_S})

    def seen(by, method, url):
        got = outcome(by.request, method, url, headers={"Connection": "close"})
        by.raw.cookies.clear()
        site.throttle().resume()  # a 429 that names no time causes a pause of one second
        return type(got) if isinstance(got, Exception) else (got.status_code, got.content)

    for number in range(150):
        fields = [b"%s: %s\r\n" % (name, draw.choice(FIELDS[name])) for name in FIELDS if draw.random() < 0.3]
        head = b"HTTP/1.1 %s\r\nConnection: close\r\n%s\r\n" % (draw.choice(STATUS_LINES), b"".join(fields))
        raws.append(head + draw.choice(BODIES))
        method = draw.choice(["GET", "GET", "GET", "HEAD", "POST"])
        url = f"{upstream.url}/{number}"
        right = seen(bare, method, url)
        assert [seen(client, method, url) for _ in range(2)] == [right] * 2, (method, raws[-1])


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("headers", [{"Cache-Control": "max-age=60"}, {"ETag": '"1"'}], ids=["fresh", "revalidated"])
def test_a_function_keeps_its_own_lifetime_and_ends_with_a_write_to_what_it_has_read(site, headers, is_warm):
    upstream = site.upstream(lambda visit: (200, headers, visit.number))
    client = site.client()
    url = upstream.url + "/page"
    page = site.nodes[0].cache(f"{site.name}-outer", ttl=3600).cached(name="page")(lambda: client.get(url).text)
    if is_warm:
        client.get(url)
    first = page()
    assert (page(), page.lookup().ttl_ms > 600_000) == (first, True)
    client.request("PUT", upstream.url + "/other")
    assert page() == first
    client.request("PUT", url)
    assert page() != first
