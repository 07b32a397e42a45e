"""`upstream` covers the sessions of curl_cffi, whose requests libcurl sends. test_no_harm_seeded.py tests them too."""

import asyncio
import gzip
import io
import json
import shutil
import threading

import pytest
from curl_callers import CURL_LIBRARIES, CurlProcess, seen_of
from rig import DEADLINE_S, output_of, until
from rig.shielded import FRESH, begin, outcome, status_of
from test_http_certificates import naming_upstream, pems  # noqa: F401

import peerage.http
import peerage.testing

curl_cffi = pytest.importorskip("curl_cffi")
Option = curl_cffi.CurlOpt


@pytest.fixture(autouse=True)
def without_proxies(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")


@pytest.fixture(params=CURL_LIBRARIES)
def process(request, nodes):
    with CurlProcess(request.param, nodes) as made:
        yield made


def echo(visit):
    return 200, FRESH, json.dumps([visit.path, visit.client_address[0], sorted(visit.headers.items())])


def counting(visit):
    return 200, FRESH, visit.number


def test_a_hit_looks_like_the_response_and_leaves_nothing_in_the_handle(process):
    def answer(visit):
        if visit.path == "/packed":
            return 200, FRESH | {"Content-Encoding": "gzip"}, gzip.compress(b"text")
        return (301, FRESH | {"Location": "/new"}, "") if visit.path == "/moved" else echo(visit)

    server = process.named(answer)
    caller = process.caller(allow_redirects=False)
    for path in "", "/moved":
        miss, hit = (caller.get(server.url + path, headers={"X-Secret": "1"}) for _ in range(2))
        assert status_of(hit).startswith("hit") and seen_of(hit) == seen_of(miss)
        assert (hit.url, hit.redirect_url) == (miss.url, miss.redirect_url)
    assert "Secret" not in caller.get(server.url + "/next").text
    assert [caller.get(server.url + "/packed").text for _ in range(2)] == ["text", "text"] and server.count() == 4


USERS = {
    "header": lambda user: {"headers": {"X-Api-Key": user}},
    "empty header": lambda user: {"headers": {f"X-{user}": ""}},
    "cookie": lambda user: {"cookies": {"session": user}},
    "password": lambda user: {"auth": ("ann", user)},
    "referer": lambda user: {"referer": f"https://{user}.example/"},
    "interface": lambda user: {"interface": {"ann": "127.0.0.2", "bob": "127.0.0.3"}[user]},
    "browser": lambda user: {"impersonate": {"ann": "chrome110", "bob": "safari15_5"}[user]},
}


@pytest.mark.parametrize("difference", USERS)
def test_equal_requests_share_a_response_and_users_do_not(process, difference):
    server = process.named(echo)
    texts = [process.caller().get(server.url, **USERS[difference](user)).text for user in ("ann", "bob") * 2]
    assert texts[:2] == texts[2:] and texts[0] != texts[1] and server.count() == 2


def test_a_key_has_only_the_cookies_that_may_be_sent_and_their_scopes(process):
    server = process.named(echo)

    def cookie_sent(name, **scope):
        caller = process.caller()
        caller.raw.cookies.set(name, "1", **scope)
        return dict(caller.get(server.url + "/a/b").json()[2]).get("Cookie")

    assert process.caller().get(server.url + "/a/b").ok
    assert cookie_sent("other", domain="shop.example") is cookie_sent("AWSALB", domain="127.0.0.1") is None
    assert server.count() == 1
    assert [cookie_sent("session", domain="127.0.0.1", path=path) for path in ("/c", "/a")] == [None, "session=1"]


def test_a_hit_brings_back_no_cookie_of_the_handles_last_transfer(process):
    server = process.named(lambda visit: (200, {"Set-Cookie": "session=1"} if visit.path == "/login" else FRESH, ""))
    caller = process.caller()
    caller.get(server.url)
    caller.get(server.url + "/login")
    assert dict(caller.raw.cookies) == {"session": "1"}
    caller.raw.cookies.clear()
    assert status_of(caller.get(server.url)).startswith("hit") and not caller.raw.cookies


def test_a_certificate_is_keyed_by_its_content_and_a_connection_may_keep_an_earlier_one(process, pems, tmp_path):  # noqa: F811
    server = naming_upstream(process, pems, connection="keep-alive")
    process.enter_context(peerage.http.upstream(server.url, process.nodes[0].cache(process.name)))
    path = str(tmp_path / "client.pem")
    shutil.copy(pems["ann"], path)
    first = process.caller(verify=pems["server"], cert=path)
    assert first.get(server.url).text == process.caller(verify=pems["server"], cert=pems["ann"]).get(server.url).text
    assert server.count() == 1
    shutil.copy(pems["carl"], path)
    first.get(server.url)
    assert process.caller(verify=pems["server"], cert=path).get(server.url).text == "carl"
    assert outcome(process.caller(verify=pems["carl"], cert=path).get, server.url).code == 60


def test_a_handle_that_has_had_an_unknown_option_is_throttled_but_never_cached(process, caplog):
    server = process.named(lambda visit: (429, {"Retry-After": "60"}, "") if visit.number > 3 else counting(visit))
    process.caller().get(server.url)
    caller = process.caller(curl_options={Option.USERPWD: "ann:secret"})
    assert status_of(caller.get(server.url)) == "fwd=bypass; detail=transport"
    caller.raw.curl_options.clear()
    assert [caller.get(server.url).status_code for _ in range(3)] == [200, 429, 429] and server.count() == 4
    assert "the option USERPWD" in caplog.text and "secret" not in caplog.text


def test_a_write_invalidates_also_if_it_is_redirected_or_breaks_off(process):
    def answer(visit):
        if visit.path == "/items/broken":
            return b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut"
        return (303, {"Location": "/done"}, "") if visit.command == "POST" else counting(visit)

    server = process.named(answer)
    caller = process.caller()
    for method, path in ("PUT", "/items/1"), ("POST", "/items"), ("PUT", "/items/broken"):
        before = caller.get(server.url + "/items").text
        assert caller.get(server.url + "/items").text == before
        outcome(caller.request, method, server.url + path, data=b"new")
        assert caller.get(server.url + "/items").text != before


def test_a_streamed_write_invalidates(process):
    server = process.named(counting)
    caller = process.caller()
    before = caller.get(server.url + "/items").text
    assert caller.get(server.url + "/items").text == before
    caller.request("PUT", server.url + "/items/1", data=b"new", content_callback=len)
    assert server.count("PUT") == 1 and caller.get(server.url + "/items").text != before


def test_a_write_with_stream_invalidates_at_its_first_part_and_at_its_end(process):
    gate = threading.Event()

    def answer(visit):
        if visit.command == "GET":
            return counting(visit)
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na")
        gate.wait(DEADLINE_S)
        visit.wfile.write(b"b")
        return None

    process.callback(gate.set)
    server = process.named(answer)
    writer, reader = process.caller(), process.caller()

    def read_twice():
        (text,) = {reader.get(server.url + "/items").text for _ in range(2)}
        return text

    before = read_twice()
    response = writer.request("PUT", server.url + "/items/1", data=b"new", stream=True)
    meanwhile = read_twice()
    gate.set()
    assert (process.wait(response.acontent()) if process.is_async else b"".join(response.iter_content())) == b"ab"
    assert len({before, meanwhile, read_twice()}) == 3


@pytest.mark.parametrize("cycles", range(1, 6))
def test_a_streamed_write_can_be_cancelled_at_any_moment(nodes, cycles):
    if not hasattr(curl_cffi.requests.Response, "_set_stream"):
        pytest.skip("this version of curl_cffi does not abort the stream of a cancelled request")
    gate = threading.Event()

    def answer(visit):
        if visit.command == "POST":
            gate.wait(2 * DEADLINE_S)
        return 200, {}, visit.command

    async def cancel_early(session, url):
        writing = asyncio.ensure_future(session.post(url, data=b"new", stream=True))
        for _ in range(cycles):
            await asyncio.sleep(0)
        writing.cancel()
        await asyncio.wait([writing], timeout=DEADLINE_S / 2)
        return writing.cancelled()

    with CurlProcess("curl_cffi-async", nodes) as process:
        server = process.named(answer)
        caller = process.caller(max_clients=1, timeout=None)
        process.callback(gate.set)
        assert process.wait(cancel_early(caller.raw, server.url))
        assert caller.get(server.url).text == "GET"


@pytest.mark.parametrize("method", [b"GET", b"POST"])
def test_a_handle_that_is_removed_at_once_sends_nothing_and_can_be_added_again(nodes, method):
    async def add_twice(url):
        multi, handle = curl_cffi.AsyncCurl(), curl_cffi.Curl()
        futures = []
        for path in "/removed", "/kept":
            if futures:
                multi.remove_handle(handle)
            handle.reset()
            handle.setopt(Option.COOKIELIST, b"ALL")
            handle.setopt(Option.URL, url + path)
            handle.setopt(Option.CUSTOMREQUEST, method)
            handle.setopt(Option.HEADERDATA, io.BytesIO())
            handle.setopt(Option.WRITEDATA, io.BytesIO())
            futures.append(multi.add_handle(handle))
        await asyncio.wait(futures)
        await multi.close()
        return futures[0].cancelled(), futures[1].exception()

    with CurlProcess("curl_cffi-async", nodes) as process:
        server = process.named(counting)
        assert process.wait(add_twice(server.url)) == (True, None)
        assert [path for _, path, *_ in server.visits] == ["/kept"]


def test_a_redirect_is_not_stored_and_our_conditions_never_reach_the_caller(process):
    def answer(visit):
        if visit.path == "/" and visit.number > 1:
            return 301, FRESH | {"Location": "/new"}, ""
        return 304 if visit.headers["If-None-Match"] else 200, {"ETag": '"1"'}, visit.path

    server = process.named(answer)
    caller = process.caller()
    responses = [caller.get(server.url) for _ in range(3)]
    assert [(each.status_code, each.text) for each in responses] == [(200, "/"), (200, "/new"), (200, "/new")]
    assert responses[2].url == server.url + "/new" and "stored" not in status_of(responses[2])


def test_a_useless_304_is_followed_by_the_same_request_without_conditions(process):
    def answer(visit):
        return 304 if visit.headers["If-None-Match"] else 200, {"ETag": f'"{int(visit.number > 2)}"'}, visit.number

    server = process.named(answer)
    caller = process.caller(headers={"X-Own": "1"}, impersonate="chrome110")
    assert [caller.get(server.url).text for _ in range(3)] == ["1", "1", "4"]
    assert server.visits[3][2].items() == server.visits[0][2].items()


@pytest.mark.moves_clock
@pytest.mark.parametrize("failure", [(503, {}, "down"), None, b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut"])
def test_a_stale_response_hides_a_failure(process, failure):
    server = process.named(lambda visit: failure if visit.number > 1 else (200, {}, "good"), ttl="1m", stale="1h")
    caller = process.caller()
    caller.get(server.url)
    peerage.testing.advance("2m")
    response = caller.get(server.url)
    assert (response.status_code, response.text) == (200, "good") and "stale-if-error" in status_of(response)


def held(gate):
    return lambda visit: gate.wait(DEADLINE_S) and counting(visit)


def test_callers_share_one_fetch_and_a_waiter_keeps_its_timeout(process):
    server = process.named(held(gate := threading.Event()))
    first = begin(process.caller().get, server.url)
    until(server.count)
    assert outcome(process.caller().get, server.url, timeout=0.2).code == 28
    with process.awaiting(1):
        second = begin(process.caller().get, server.url)
    gate.set()
    assert (first.result().text, second.result().text, server.count()) == ("1", "1", 1)


def test_the_option_timeout_ends_a_silent_fetch(process):
    server = process.named(held(gate := threading.Event()), timeout=1)
    process.callback(gate.set)
    assert outcome(process.caller(timeout=None).get, server.url).code == 28


@pytest.mark.parametrize("end", ["cancel", "close"])
def test_an_abandoned_transfer_frees_its_slot_and_stores_nothing(nodes, end):
    gate = threading.Event()

    def answer(visit):
        if visit.number > 1:
            return counting(visit)
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\n\r\nhalf")
        gate.wait(DEADLINE_S)
        return None

    with CurlProcess("curl_cffi-async", nodes) as process:
        process.callback(gate.set)
        server = process.named(answer, throttle={"concurrency": 1})
        caller = process.caller()
        running = process.begin(caller.raw.get(server.url))
        until(server.count)
        running.cancel() if end == "cancel" else process.wait(caller.raw.close())
        assert process.caller().get(server.url).text == "2"


def test_streams_and_bare_handles_pass_untouched_and_shield_takes_no_session(nodes):
    gate = threading.Event()

    def answer(visit):
        if visit.number != 2:
            return counting(visit)
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nContent-Length: 2\r\n\r\n2")
        gate.wait(DEADLINE_S)  # curl_cffi 0.7.4 hangs if a stream ends before its request has returned
        visit.wfile.write(b"!")
        return None

    with CurlProcess("curl_cffi", nodes) as process:
        server = process.named(answer)
        caller = process.caller()
        caller.get(server.url)
        stream = caller.get(server.url, stream=True)
        gate.set()
        assert b"".join(stream.iter_content()) == b"2!" and "Cache-Status" not in stream.headers
        parts = []
        caller.get(server.url, content_callback=lambda part: parts.append(part) or len(part))
        handle = curl_cffi.Curl()
        handle.setopt(Option.URL, server.url)
        handle.setopt(Option.WRITEFUNCTION, lambda part: parts.append(part) or len(part))
        handle.perform()
        assert parts == [b"3", b"4"] and status_of(caller.get(server.url)).startswith("hit")
        with pytest.raises(TypeError, match="upstream"):
            peerage.http.shield(caller.raw, nodes[0].cache(process.name))


def test_a_transfer_in_the_threads_of_gevent_is_not_cached(nodes):
    pytest.importorskip("gevent")
    with CurlProcess("curl_cffi", nodes) as process:
        server = process.named(counting)
        caller = process.caller(thread="gevent")
        assert [caller.get(server.url).text for _ in range(2)] == ["1", "2"]


OBSERVED = """
import asyncio, sys
from curl_cffi import requests

async def main():
    async with requests.AsyncSession() as session:
        await session.get(sys.argv[1] + "/feeds")

requests.get(sys.argv[1] + "/feeds")
asyncio.run(main())
try:
    requests.get(sys.argv[1] + "/down")
except requests.RequestsError:
    pass
"""


def test_its_requests_are_observed(nodes, peer_env, worker):
    worker()("start")
    with CurlProcess("curl_cffi", nodes) as process:
        server = process.upstream(lambda visit: None if visit.path == "/down" else counting(visit))
        output_of("-c", OBSERVED, server.url, env=peer_env(PEER_UPSTREAMS="observe", no_proxy="*"))
    routes = json.loads(output_of("-m", "peerage", "upstreams", "--json", env=peer_env()))["routes"]
    found = {row["path"]: (row["requests"], row["repeats"], row["failures"]) for row in routes}
    assert found == {"/feeds": (2, 1, 0), "/down": (1, 0, 1)}
