"""Pinned ranges are cached, and no reader gets a truncated or mixed file.

native/tests/http/test_ranges.c tests each rule.
"""

import pytest
from every_client import LIBRARIES, Process
from rig.shielded import Site, status_of

import peerage.http
import peerage.testing

OLD, NEW = "old" * 100, "newer" * 100


class File:
    """An upstream with one file. Like Starlette, it ignores `If-Match`."""

    def __init__(self):
        self.text = OLD
        self.is_down = False

    def __call__(self, visit):
        headers = {"ETag": f'"{len(self.text)}"'}
        if self.is_down:
            return 503, {}, ""
        if not visit.headers["Range"]:
            return 304 if visit.headers["If-None-Match"] == headers["ETag"] else 200, headers, self.text
        first, last = map(int, visit.headers["Range"].removeprefix("bytes=").split("-"))
        return 206, headers | {"Content-Range": f"bytes {first}-{last}/{len(self.text)}"}, self.text[first : last + 1]


def pinned(first, last, text=OLD):
    return {"Range": f"bytes={first}-{last}", "If-Match": f'"{len(text)}"'}


@pytest.fixture(params=LIBRARIES)
def process(request, nodes):
    with Process(request.param, nodes) as made:
        yield made


@pytest.fixture
def plain(nodes):
    with Site("requests", nodes) as made:
        yield made


def test_pinned_ranges_are_hits_until_one_meets_another_version(process):
    server = process.named(file := File(), ttl="1m", throttle={"concurrency": 1, "wait": 0})
    caller = process.caller()

    def read(*part):
        return caller.get(server.url, headers=pinned(*part))

    assert [read(first, first + 2)[::2] for first in (0, 1, 0, 1)] == [(206, "old"), (206, "ldo")] * 2
    assert server.count() == 2
    file.text = NEW
    assert read(2, 4) == (412, "fwd=uri-miss; detail=other-version", "")
    assert read(0, 2).status == 412
    assert read(0, 2, NEW)[::2] == (206, "new")


def test_a_cached_head_cuts_no_file(process):
    server = process.named(file := File(), ttl="1m")
    caller = process.caller()
    assert [caller.request("HEAD", server.url).status for _ in range(2)] == [200, 200] and server.count("HEAD") == 1
    file.text = NEW
    assert caller.get(server.url, headers={"Range": "bytes=0-299"}) == (412, "fwd=bypass; detail=other-version", "")
    assert [caller.request("HEAD", server.url).status for _ in range(2)] == [200, 200] and server.count("HEAD") == 3
    assert caller.get(server.url, headers={"Range": "bytes=0-499"})[::2] == (206, NEW)


def test_a_head_is_refuted_also_after_its_path_was_invalidated(plain):
    url = plain.upstream(file := File()).url
    reader, writer = plain.clients(ttl="1m")
    for client in writer, reader:
        client.request("HEAD", url)
    file.text = NEW
    peerage.http.drop(url)
    assert reader.get(url, headers={"Range": "bytes=0-299"}).status_code == 412


def test_a_range_after_the_programs_own_write_is_answered(process):
    server = process.named(file := File(), ttl="1m")
    caller = process.caller()
    assert [caller.request("HEAD", server.url).status for _ in range(2)] == [200, 200] and server.count("HEAD") == 1
    file.text = NEW
    caller.request("PUT", server.url)
    assert caller.get(server.url, headers={"Range": "bytes=0-4"})[::2] == (206, "newer")


@pytest.mark.moves_clock
def test_heads_and_pinned_ranges_outlast_an_outage_in_another_worker(plain):
    url = plain.upstream(file := File()).url
    first, second = plain.clients(ttl="1m", stale="1h")
    first.get(url, headers={"Range": "bytes=0-2"})
    first.request("HEAD", url)
    first.get(url, headers=pinned(0, 2))
    peerage.testing.advance("2m")
    file.is_down = True
    head, part = second.request("HEAD", url), second.get(url, headers=pinned(0, 2))
    assert (head.headers["Content-Length"], part.status_code, part.text) == ("300", 206, "old")
    assert "stale-if-error" in status_of(head) and "stale-if-error" in status_of(part)


def test_the_log_never_advises_to_ignore_a_range(plain, caplog):
    url = plain.upstream(File()).url
    client = plain.client(ttl="1m")
    for first in range(30):
        assert status_of(client.get(url, headers=pinned(first, 99))).endswith("stored")
    assert "ignore_headers" not in caplog.text
