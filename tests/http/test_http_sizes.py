"""A request's body and a stream of events are searched once, in memory that is a small multiple of their size."""

import gzip
import json
import random
import tracemalloc
from types import SimpleNamespace
from urllib.parse import parse_qsl, quote_plus

import pytest

from peerage.http._keys import body_fields, hidden_writes
from peerage.http._model import event_streams

COUNT = 20_000
BODIES = {
    "long string": b'{"a": "subscription"}\n{"file": "' + b"QUJD" * COUNT + b'"}\n',
    "escapes": b'{"a": "subscription"}\n{"file": "' + b"\\n" * COUNT + b'"}\n',
    "block string": b'query { mutation(text: """' + b"ab" * COUNT + b'""") }',
    "tokens": b"query { mutation " + b"ab " * COUNT + b"}",
    "form": b"&".join(b"%x=1" % number for number in range(COUNT)),
    "quoted query": b"query=" + b"%7B" * COUNT,
    "lists": b"[" + b"[]," * COUNT + b"[]]",
    "objects": b"[" + b"{}," * COUNT + b'"mutation"]',
    "numbers": b'{"mutation": [' + b"0.5," * COUNT + b"1]}",
}


def post(body, *headers):
    return SimpleNamespace(url="http://api.test/search", headers=list(headers), body=body)


def peak_of(function, *arguments):
    tracemalloc.start()
    try:
        return function(*arguments), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("shape", BODIES)
@pytest.mark.parametrize("is_packed", [False, True])
def test_the_check_of_a_post_takes_a_small_multiple_of_its_body(shape, is_packed):
    body = BODIES[shape]
    call = post(gzip.compress(body), (b"content-encoding", b"gzip")) if is_packed else post(body)
    may_write, peak = peak_of(hidden_writes.why_may_write, call)
    assert not may_write
    assert peak < 7 * len(body) + 50_000


@pytest.mark.parametrize(
    "body", [rb'{"query": "\u006dutation { a }"}', b"%5Fmethod=PUT", '{"query": "mutation { a }"}'.encode("utf-16")]
)
def test_a_write_is_found_however_its_letters_are_encoded(body):
    assert hidden_writes.why_may_write(post(body))


def test_a_form_is_read_as_the_standard_library_reads_it():
    draw = random.Random(1)
    for _ in range(200):
        pieces = ["%", "%4", "%41", "+", "&", "=", "query=", "%71uery=", quote_plus("é"), "x" * 508]
        form = "".join(draw.choices(pieces, k=12))
        expected = {name: value for name, value in parse_qsl(form) if name == "query"}
        assert body_fields.in_form(form.encode(), {"query"}) == expected


def test_each_byte_of_a_long_event_is_searched_once(monkeypatch):
    searched = []
    pattern = event_streams._BLANK_LINE

    def search(buffer, start):
        found = pattern.search(buffer, start)
        searched.append((found.end() if found else len(buffer)) - start)
        return found

    monkeypatch.setattr(event_streams, "_BLANK_LINE", SimpleNamespace(search=search))
    stream = b'data: "%s"\r\n\r\n' % (b"x" * COUNT)
    events = event_streams.Events()
    for start in range(0, len(stream), 100):
        events.feed(stream[start : start + 100])
    assert (events.parsed(), sum(searched) < 1.1 * len(stream)) == (["x" * COUNT], True)


def test_an_event_of_many_lines_takes_a_small_multiple_of_its_size():
    stream = b"data:[\n" + b"data:\n" * COUNT + b"data:%s]\n\n" % json.dumps("end").encode()
    events = event_streams.Events()
    parsed, peak = peak_of(lambda: events.feed(stream) or events.parsed())
    assert (parsed, peak < 5 * len(stream)) == ([["end"]], True)
