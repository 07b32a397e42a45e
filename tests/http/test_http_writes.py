"""A write that has succeeded, or may have arrived, invalidates its path in all workers."""

import threading

import pytest
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Site, begin, outcome


@pytest.mark.parametrize(
    ("answer", "invalidates"),
    [
        ((201, {}, ""), True),
        ((303, {}, ""), True),
        ((504, {}, ""), True),
        (None, True),
        ((409, {}, ""), True),
        ((412, {}, ""), True),
        ((403, {}, ""), False),
    ],
)
def test_which_writes_invalidate_all_variants_and_queries(site, answer, invalidates):
    upstream = site.upstream(lambda visit: answer if visit.command == "PUT" else (200, FRESH, upstream.count("PUT")))
    reader, writer = site.clients()

    def read(path):
        urls = upstream.url + path, f"{upstream.url}{path}?page=2"
        return {reader.get(url, headers={"Authorization": user}).text for url in urls for user in "ab"}

    assert read("/items") == read("/items/7") == {"0"}
    outcome(writer.request, "PUT", upstream.url + "/items?id=1", content=b"x")
    assert (read("/items"), read("/items/7")) == ({str(int(invalidates))}, {"0"})


def test_a_write_that_was_not_sent_invalidates_nothing(site):
    upstream = site.upstream(lambda visit: (200, FRESH | {"Connection": "close"}, "x"))
    client = site.client(limits={"wait": 0})
    client.get(upstream.url)
    site.throttle().pause(600)
    assert client.request("POST", upstream.url).status_code == 429
    site.throttle().resume()
    upstream.shutdown()
    upstream.server_close()
    assert isinstance(outcome(client.request, "POST", upstream.url), Exception)
    assert client.get(upstream.url).text == "x"


def test_a_fetch_that_began_before_a_write_reaches_no_later_caller(site):
    release = threading.Event()

    def answer(visit):
        if visit.number == 1:
            release.wait(DEADLINE_S)
        return 200, FRESH, visit.number

    upstream = site.upstream(answer)
    first, second = site.clients()
    early = begin(first.get, upstream.url)
    until(upstream.count)
    second.request("DELETE", upstream.url)
    assert second.get(upstream.url).text == "3"
    release.set()
    assert (early.result().text, first.get(upstream.url).text) == ("1", "3")


def test_a_write_reaches_other_versions_of_the_cache(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    old, new = (site.client(cache={"version": version}) for version in (1, 2))
    old.get(upstream.url)
    new.request("PUT", upstream.url)
    assert old.get(upstream.url).text == "3"


def test_a_write_that_is_refused_after_a_retry_invalidates(nodes):
    with Site("requests", nodes) as site:
        statuses = [200, 502, 404, 404]
        upstream = site.upstream(lambda visit: (statuses[visit.number - 1], FRESH, ""))
        client = site.client()
        client.raw.adapters["http://"].max_retries = site.module.adapters.Retry(1, status_forcelist=[502])
        got = [client.request(method, upstream.url).status_code for method in ("GET", "DELETE", "GET")]
        assert got == [200, 404, 404]


def test_a_cancelled_write_invalidates(nodes):
    with Site("httpx-async", nodes) as site:
        release = threading.Event()
        site.callback(release.set)
        upstream = site.upstream(
            lambda visit: (visit.command == "GET" or release.wait(), (200, FRESH, visit.number))[1]
        )
        reader, writer = site.clients()
        reader.get(upstream.url)
        writing = site.begin(writer.raw.post(upstream.url))
        until(lambda: upstream.count("POST"))
        writing.cancel()
        until(lambda: reader.get(upstream.url).text == "3")


@pytest.mark.parametrize("written", ["/form", "/other"])
def test_a_function_that_writes_to_a_path_which_it_has_read_is_reported(site, written, caplog):
    upstream = site.upstream(lambda visit: (200, FRESH, "x"))
    client = site.client()
    cache = site.nodes[0].cache(f"{site.name}-outer", ttl=600)

    def submit():
        client.get(upstream.url + "/form")
        client.request("POST", upstream.url + written)

    submit.__qualname__ = f"{site.name}.submit"  # the nodes are shared, and each logs a name once
    cached = cache.cached(submit)
    cached(), cached(), cached()
    lines = tuple(line for line in caplog.messages if "submit()" in line)
    assert site.nodes[0].explain(cached).uncached == lines
    if written == "/other":
        assert (upstream.count("POST"), lines) == (1, ())
    else:
        [line] = lines
        assert upstream.count("POST") == 3 and "shielded client" in line and "dependent=False" in line
        loose = cache.cached(name="loose", dependent=False)(submit)
        loose(), loose()
        assert upstream.count("POST") == 4
