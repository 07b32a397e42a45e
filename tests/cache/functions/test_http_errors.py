"""Tests which parts of an exception reach other workers.

These exceptions hold other exceptions, or the requests and responses of an HTTP client.
"""

import asyncio
import builtins
import copy
import random
import sys
import threading
import time
import urllib.error
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import output_of
from rig.failing_http import BODY, HUGE, SECRET, FailingServer, body_of, fetch, raised, seen
from rig.seeds import seeds
from rig.workers import until_waiting

from peerage import _native
from peerage._adapters.http import bodies
from peerage._errors import errors

FAILURES = ["status", "redirect", "compressed", "chunked", "unsized", "timeout", "refused", "closed", "half", "tls"]
STREAMS = ["urllib", "requests-stream"]
COMMON = ["httpx", "requests", "aiohttp", *STREAMS]
CLIENTS = [*COMMON, *(pytest.param(name, marks=pytest.mark.slow) for name in ("httpx2", "openai"))]


class Wrapper(Exception):
    pass


class Slotted(Exception):
    __slots__ = ("inner", "unset")


@pytest.fixture
def upstream():
    with FailingServer() as server:
        yield server


@pytest.fixture
def patient(monkeypatch):
    """Raise the time limit for reading a body, so that a prompt body arrives in time even on a busy machine."""
    monkeypatch.setattr(bodies, "WAIT_S", 60)


def crossed(error):
    return errors.rebuild(errors.encode(error))


@pytest.mark.parametrize("client", CLIENTS)
def test_an_error_crosses_without_credentials(client, upstream, patient):
    for failure in FAILURES:
        error = raised(fetch, client, upstream.url(failure))
        text = str(error)
        encoded = errors.encode(error)
        assert SECRET.encode() not in encoded, failure
        again = errors.rebuild(encoded)
        assert again is not None, (failure, _native.decode(errors.PLAIN, encoded, False)[4])
        twice = crossed(again)  # as when it leaves an outer cached function
        assert seen(twice) == seen(again) == seen(error), failure
        assert str(error) == text
        assert SECRET not in repr(again)


@pytest.mark.parametrize("client", CLIENTS)
def test_a_wrapped_error_takes_no_credentials_along(client, upstream, patient):
    inner = raised(fetch, client, upstream.url("redirect"))
    caused = Wrapper("plain")
    caused.__cause__ = inner
    for error in Wrapper("failed", inner), Wrapper(threading.Lock(), inner), caused:
        assert SECRET.encode() not in errors.encode(error)
    assert seen(crossed(Wrapper({"attempts": [inner]})).args[0]["attempts"][0]) == seen(inner)


def test_headers_that_may_be_those_of_a_request_do_not_cross(upstream):
    error = Wrapper(raised(fetch, "aiohttp", upstream.url("status")).request_info.headers)
    assert crossed(error) is None
    assert SECRET.encode() not in errors.encode(error)


def test_the_caller_who_ran_the_function_keeps_its_credentials(cache, upstream):
    cached = cache.cached(negative_ttl=60)(fetch)
    first = raised(cached, "httpx", upstream.url("status"))
    second = errors.rebuild(errors.encode(first))  # as in another worker
    assert first.request.headers["X-Key"] == first.request.url.password == first.response.cookies["id"] == SECRET
    assert "X-Key" not in second.request.headers
    assert not second.response.cookies
    assert second.request is second.response.request
    assert second.response.elapsed == first.response.elapsed


@pytest.mark.parametrize("client", STREAMS)
@pytest.mark.parametrize("options", [{}, {"negative_ttl": 60}, {"expected": OSError}])
def test_each_caller_of_one_process_reads_the_body(client, options, peers, cache, upstream, patient):
    @cache.cached(**options)
    def page():
        until_waiting([peers], 4)
        fetch(client, upstream.url("chunked"))

    with ThreadPoolExecutor(5) as threads:
        assert list(threads.map(lambda _: body_of(raised(page)), range(5))) == [BODY] * 5
    assert upstream.fetches["/chunked"] <= 2


@pytest.mark.parametrize("client", STREAMS)
def test_each_caller_at_the_owner_reads_the_body(client, peers, cache, upstream, patient):
    def page():
        until_waiting([peers], 3)
        fetch(client, upstream.url("chunked"))

    page.__qualname__ = "page"
    cached = cache.cached(at_owner=True, name="page")(page)
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(lambda _: body_of(raised(cached)), range(4))) == [BODY] * 4


@pytest.mark.parametrize("client", ["httpx", "requests", *STREAMS])
def test_a_huge_body_is_truncated_only_for_others(client, upstream, patient):
    error = raised(fetch, client, upstream.url("huge"))
    encoded = errors.encode(error)
    assert errors.rebuild(encoded) is None
    assert body_of(errors.rebuild(encoded, may_truncate=True)) == HUGE[: bodies.BODY_BYTES_MAX]
    assert body_of(error) == HUGE
    assert len(errors.encode(raised(fetch, client, upstream.url("bomb")))) < 2 * bodies.BODY_BYTES_MAX


@pytest.mark.parametrize("client", STREAMS)
def test_a_stalling_body_stays_readable(client, cache, upstream):
    error = raised(cache.cached(fetch), client, upstream.url("stalling"))
    assert BODY[:9].startswith(body_of(errors.rebuild(errors.encode(error), may_truncate=True)))
    threading.Timer(2 * bodies.WAIT_S, upstream.released.set).start()  # the socket must have its own timeout again
    assert body_of(error) == BODY


@pytest.mark.parametrize("failure", ["endless", "dripping"])
def test_an_endless_body_does_not_hold_up_the_error(failure, cache, upstream):
    with raised(cache.cached(fetch), "urllib", upstream.url(failure)) as error:
        assert error.read(5000) == HUGE[:5000]


def test_a_reset_during_the_body_still_reaches_the_first_caller(upstream, patient):
    error = raised(fetch, "urllib", upstream.url("reset"))
    upstream.released.set()
    assert crossed(error) is None
    with pytest.raises(ConnectionResetError):
        error.read()


def test_the_event_loop_runs_while_a_body_arrives(cache, upstream, patient):
    @cache.cached(negative_ttl=60)
    async def page():
        asyncio.get_running_loop().call_soon(upstream.released.set)
        fetch("urllib", upstream.url("stalling"))

    assert [raised(asyncio.run, page()).read() for _ in range(2)] == [BODY] * 2


def test_an_error_of_urllib_keeps_its_methods_and_further_attributes(upstream, patient):
    error = raised(fetch, "urllib", upstream.url("status"))
    error.wait_s = error.getheader("Retry-After")
    again = crossed(error)
    assert (again.wait_s, again.getheader("Retry-After"), again.geturl()) == ("7", "7", error.url)
    assert crossed(urllib.error.HTTPError("http://shop/", 404, "Gone", None, None)).code == 404


def test_the_text_of_a_response_stays_text_in_the_log(cache, upstream, caplog):
    response = raised(fetch, "httpx", upstream.url("forged")).response
    quoting = Wrapper(response.text)
    quoting.response = response
    failures = [crossed(quoting), None]

    @cache.cached(ttl=0.01, stale=600)
    def page():
        if error := failures.pop():
            raise error

    page()
    time.sleep(0.05)
    page()
    assert r"no\nCRITICAL forged \x1b[2J %s" in caplog.text
    assert "\nCRITICAL" not in caplog.text


def test_exceptions_inside_exceptions_cross():
    error = Slotted("outer")
    error.inner = FileNotFoundError(2, "missing", "a.txt")
    error.all = [error, error.inner]
    again = crossed(error)
    assert again.all == [again, again.inner]
    assert (str(again.inner), again.inner.args) == (str(error.inner), error.inner.args)
    assert not hasattr(again, "unset")
    if sys.version_info >= (3, 11):
        group = builtins.ExceptionGroup("both", [KeyError(1), Wrapper("ftp://a@b")])
        assert repr(crossed(group)) == repr(group)


def test_a_reader_imports_no_client(upstream, tmp_path):
    for client in COMMON:
        (tmp_path / client).write_bytes(errors.encode(Exception(raised(fetch, client, upstream.url("status")))))
    program = f"""
import sys, peerage._errors.errors
print(any(peerage._errors.errors.rebuild(open(name, "rb").read()) for name in {COMMON}))
peerage._errors.errors.encode(Exception(object()))
print(sys.modules.keys() & {{"httpx", "httpx2", "requests", "aiohttp", "urllib3", "yarl", "http.client"}})
"""
    assert output_of("-c", program, cwd=tmp_path).split() == ["False", "set()"]


def test_a_later_version_is_read_as_text():
    form = _native.decode(errors.PLAIN, errors.encode(Wrapper(KeyError(1))), False)
    form[4]["version"] += 1
    encoded = _native.encode(form, False)[1]
    assert errors.rebuild(encoded) is None
    assert errors.describe(encoded).type_name.endswith("Wrapper")


def places_in(container):
    for at in container if isinstance(container, dict) else range(len(container)):
        yield container, at
        if isinstance(container[at], list | dict):
            yield from places_in(container[at])


def mutated(encoded, chance):
    """Return an encoded exception in which one byte is changed, or one part replaces another."""
    if chance.random() < 0.2:
        at = chance.randrange(len(encoded))
        return encoded[:at] + chance.randbytes(chance.randrange(3)) + encoded[at + 1 :]
    form = _native.decode(errors.PLAIN, encoded, False)
    (target, at), (source, other) = chance.sample(list(places_in(form)), 2)
    odd = chance.choice([None, -1, 2**62, "", b"\xff", [], {}, ["same", 0], "builtins", "SystemExit", "print"])
    target[at] = chance.choice([odd, copy.deepcopy(source[other])])
    return _native.encode(form, False)[1]


@pytest.mark.parametrize("client", COMMON)
def test_fuzzed_forms_give_an_exception_or_nothing(client, upstream, monkeypatch):
    monkeypatch.setattr(errors, "_logged", set())
    samples = [errors.encode(raised(fetch, client, upstream.url(failure))) for failure in ("redirect", "refused")]
    for seed in seeds(3):
        chance = random.Random(seed)
        outcomes = set()
        for sample in samples * 100:
            encoded = mutated(sample, chance)
            for error in errors.rebuild(encoded, may_truncate=True), errors.copy_if_consumable(encoded):
                assert error is None or isinstance(error, Exception), seed
                outcomes.add(error is None)
            assert str(errors.describe(encoded))
            errors.log_not_rebuilt(encoded)
        assert outcomes == {True, False}
