"""Tests what the throttle of a shielded client counts, and when it pauses."""

import threading

import pytest
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Site, begin, outcome, status_of

from peerage import _native
from peerage.http import shield


def by_path(visit):
    if visit.path == "/lost":
        return None
    return int(visit.path[1:4]), {"Retry-After": "600"} if visit.path.endswith("after") else {}, "x"


@pytest.mark.quick
def test_only_the_upstreams_faults_open_the_breaker_and_a_refusal_is_a_response(site):
    upstream = site.upstream(by_path)
    first, second = site.clients(limits={"failures": 2, "rest": 600, "expected": Exception})
    for status in (404, 401, 429) * 2:
        assert first.get(f"{upstream.url}/{status}").status_code == status
        site.throttle().resume()
    first.request("POST", upstream.url + "/500")
    outcome(first.get, upstream.url + "/lost")
    refused = second.get(upstream.url + "/200")
    assert (refused.status_code, status_of(refused), upstream.count()) == (503, "detail=breaker", 7)
    assert 500 < int(refused.headers["Retry-After"]) <= 600
    first.get(upstream.url + "/200")
    (row,) = site.nodes[0]._node.figures.usage_rows(upstream.url)
    assert "ThrottledError" not in str(row["failure"])


@pytest.mark.parametrize("header", ["Authorization", "X-Api-Key", "Cookie"])
def test_a_429_pauses_only_its_credentials_and_an_operator_can_end_that(site, header):
    upstream = site.upstream(by_path)
    first, second = site.clients(limits={})

    def is_paused(user):
        response = second.get(upstream.url + "/429-after", headers={header: user} if user else {})
        return status_of(response) == "detail=paused"

    first.get(upstream.url + "/429-after", headers={header: "id=ann"})
    rows = _native.throttle_rows(site.nodes[0]._node.native)
    (name,) = [row["name"] for row in rows if row["paused_seconds"] and row["name"].startswith(site.name + "#")]
    assert [is_paused(user) for user in ("id=ann", "id=bob", None)] == [True, False, False]
    site.nodes[0].throttle(name).resume()
    assert [is_paused(user) for user in ("id=ann", "id=bob")] == [False, True]


@pytest.mark.parametrize("headers", [{}, {"Authorization": "ann"}])
def test_a_503_with_retry_after_pauses_all_credentials(site, headers):
    upstream = site.upstream(by_path)
    first, second = site.clients(limits={})
    first.get(upstream.url + "/200-after")
    assert first.get(upstream.url + "/503-after", headers=headers).text == "x"
    assert status_of(second.get(upstream.url + "/200", headers={"Authorization": "bob"})) == "detail=paused"


def test_a_pause_stops_requests_of_its_credentials_that_are_in_the_queue(site):
    release = threading.Event()
    upstream = site.upstream(lambda visit: (release.wait(DEADLINE_S), by_path(visit))[1])
    first, second = site.clients(limits={"concurrency": 1, "wait": DEADLINE_S})
    futures = [begin(first.get, upstream.url + "/429-after", headers={"Authorization": "ann"})]
    until(upstream.count)
    futures.append(begin(second.get, upstream.url + "/429-after?page=2", headers={"Authorization": "ann"}))
    until(lambda: site.throttle(1).stats()["waiting"])
    threading.Timer(0.05, release.set).start()
    assert ([future.result().status_code for future in futures], upstream.count()) == ([429, 429], 1)


def test_an_unreadable_retry_after_pauses_and_stays_out_of_the_log(site, caplog):
    upstream = site.upstream(lambda visit: (503, {"Retry-After": "hidden-text"}, ""))
    site.client(limits={"rest": 600}).get(upstream.url)
    assert site.throttle().stats()["paused_seconds"] > 500
    assert not [each for each in caplog.records if each.name == "peerage" and "hidden" in each.getMessage()]


def test_a_function_chooses_the_throttle_by_the_origin_also_without_a_cache(site):
    limited, free = (site.upstream(lambda visit: (200, FRESH, visit.number)) for _ in range(2))
    site.throttle().pause(600)
    client = site.bare()
    shield(client.raw, throttle={limited.url: site.throttle()}.get)
    assert client.get(limited.url.replace("//", "//ann:secret@") + "/path?query").status_code == 429
    assert [client.get(free.url).text for _ in range(2)] == ["1", "2"]


def test_an_open_stream_holds_its_slot(site):
    release = threading.Event()
    site.callback(release.set)

    def answer(visit):
        visit.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        release.wait(DEADLINE_S)

    upstream = site.upstream(answer)
    client = site.client(ttl=600, limits={"concurrency": 1, "wait": 0})
    responses = [client.open(upstream.url) for _ in range(2)]
    assert [response.status_code for response in responses] == [200, 503]
    site.wait(responses[0].aclose() if site.is_async else responses[0].close())
    until(lambda: not site.throttle().stats()["running"])


def test_a_full_pool_and_a_cancellation_count_as_neither_success_nor_failure(nodes):
    with Site("httpx-async", nodes) as site:
        release = threading.Event()
        site.callback(release.set)
        upstream = site.upstream(lambda visit: (visit.path != "/hang" or release.wait(), (500, {}, ""))[1])
        bare = site.bare(limits=site.module.Limits(max_connections=1))
        client = site.client(bare=bare, limits={"failures": 2, "rest": 600})
        client.get(upstream.url)
        hanging = site.begin(client.raw.get(upstream.url + "/hang", timeout=None))
        until(lambda: upstream.count() == 2)
        assert isinstance(outcome(client.get, upstream.url, timeout=0.05), site.module.PoolTimeout)
        hanging.cancel()
        until(lambda: not site.throttle().stats()["running"])
        assert [client.get(upstream.url).status_code for _ in range(2)] == [500, 503]
