"""Codes that work once, kept by the workers, Redis, Valkey or PostgreSQL."""

import asyncio
import datetime
import os
import secrets
import threading
import time

import peerage
import pytest
from peerage import _native
from peerage._cache import asking, cache
from rig import joined, until
from rig.arbiters import SERVERS
from threads import run_together

AT_ONCE = 20
KILLS_APART_S = float(os.environ.get("PEERAGE_TEST_KILLS_APART", "3"))


@pytest.fixture(params=["workers", *SERVERS])
def peers(request, servers, label, secret):
    url = None if request.param == "workers" else servers(request.param).url
    made = peerage.Peers(enable_peers=False, arbiter=url, label=label, secret=secret)
    yield made
    made.close(0)


def test_a_code_works_once(peers):
    codes = peers.once("login", ttl="10m")
    value = {"user": 7, "at": datetime.date(2026, 12, 23), "list": [1, "ä", None]}
    code = codes.put(value)
    assert len(code) == 22 and codes.put(value) != code
    assert peers.once("other", ttl=60).take(code) is None
    assert codes.take(code) == value
    assert codes.take(code) is None and codes.take(code, "gone") == "gone" and codes.take("no such code") is None


def test_a_code_of_ones_own_replaces_its_value(peers):
    codes = peers.once("sms", ttl=60)
    assert codes.put(1, code="7:482913") == "7:482913"
    codes.put(2, code="7:482913")
    assert codes.take("7:482913") == 2 and codes.take("7:482913") is None


@pytest.mark.parametrize("second_take_at", range(4))
@pytest.mark.parametrize("put_ends_at", range(4))
@pytest.mark.parametrize("put_begins_at", range(4))
def test_a_put_between_the_steps_of_takes_gives_its_value_once(put_begins_at, put_ends_at, second_take_at, monkeypatch):
    """The two writes of a `put`, and a second `take`, come before chosen steps of the first `take`."""
    with peerage.Peers(enable_peers=False) as peers:
        codes, writes, got, steps = peers.once("sms", ttl=60), [], [], []
        codes.put("old", code="7")
        with monkeypatch.context() as patch:
            patch.setattr(cache, "change", lambda *args: writes.append(args) or asking.Outcome())
            codes.put("new", code="7")
        change = asking.change
        events = [
            (put_begins_at, lambda: change(*writes[0])),
            (max(put_begins_at, put_ends_at), lambda: change(*writes[1])),
            (second_take_at, lambda: got.append(codes.take("7"))),
        ]

        def run_events(step):
            while due := [event for event in events if event[0] <= step]:
                events.remove(due[0])
                due[0][1]()

        def after_events(function):
            def step(*args, **kwargs):
                run_events(len(steps))
                steps.append(function)
                return function(*args, **kwargs)

            return step

        for module, name in (cache, "lookup"), (cache, "change"), (cache, "invalidate"), (asking, "change"):
            monkeypatch.setattr(module, name, after_events(getattr(module, name)))
        got.append(codes.take("7"))
        run_events(4)
        got.append(codes.take("7"))
    assert got.count("new") == 1 and got.count("old") <= 1


def test_a_value_of_any_allowed_size_is_taken_once():
    with peerage.Peers(enable_peers=False) as peers:
        codes = peers.once("files", ttl=60)
        for size in 0, *range(_native.WHOLE_BYTES_MAX - 12, _native.WHOLE_BYTES_MAX + 1), _native.VALUE_BYTES_MAX - 16:
            codes.put(bytes(size), code="7")
            assert len(codes.take("7")) == size and codes.take("7") is None


def test_one_caller_is_the_first(peers):
    forms = peers.once("forms", ttl=60)
    assert sorted(run_together(lambda: forms.first("submit:17"), 8)) == [False] * 7 + [True]
    assert forms.first("submit:18")


def test_a_code_ends_with_its_time(peers):
    codes, lasting = peers.once("short", ttl="1s"), peers.once("lasting", ttl="60s")
    code = codes.put("x")
    assert codes.first("y") and lasting.first("y")
    time.sleep(1.1)
    assert codes.take(code) is None and codes.first("y") and not lasting.first("y")


def test_codes_work_on_an_event_loop(peers):
    async def work():
        codes = peers.once("login", ttl=60)
        code = await codes.aput("x")
        assert sorted(map(str, await asyncio.gather(*(codes.atake(code) for _ in range(6))))) == ["None"] * 5 + ["x"]
        assert await codes.afirst("a") and not await codes.afirst("a")

    asyncio.run(work())


def test_the_arbiter_shows_neither_codes_nor_values(servers, secret, label):
    server = servers("redis")
    peers = peerage.Peers(arbiter=server.url, label=label, secret=secret)
    code = peers.once("login", ttl=60).put("the value")
    [key] = server.keys(f"*{label}*")
    assert code.encode() not in key and b"value" not in server("GET", key)
    other = peerage.Peers(arbiter=server.url, label=label, secret=secrets.token_hex(32))
    assert other.once("login", ttl=60).take(code) is None


def test_codes_at_an_arbiter_need_a_secret(servers):
    with pytest.raises(peerage.SettingError, match="PEER_SECRET: got nothing"):
        peerage.Peers(arbiter=servers("redis").url).once("login", ttl=60).put(1)


def test_an_arbiter_that_is_away_is_an_error(secret, base_port):
    codes = peerage.Peers(arbiter=f"redis://127.0.0.1:{base_port}", secret=secret).once("login", ttl=60)
    with pytest.raises(peerage.UnreachableError, match="the arbiter does not answer"):
        codes.take("x")


@pytest.mark.parametrize("keeper", ["workers", *SERVERS])
def test_no_code_is_taken_twice_while_workers_are_killed(keeper, fleet, servers):
    """If the workers keep the codes, two of them have each, and it is lost if both die at once. So the second one is
    killed when the others have copied what the first one had. PEERAGE_TEST_CODES sets the number of codes."""
    count = int(os.environ.get("PEERAGE_TEST_CODES", "600"))
    workers = fleet(5, **({} if keeper == "workers" else {"PEER_ARBITER": servers(keeper).url}))
    taken, lock = {}, threading.Lock()

    def take(taker, codes):
        for i in range(0, len(codes), AT_ONCE):
            time.sleep(3 * KILLS_APART_S * AT_ONCE / count)     # so it goes on while both are killed
            some = codes[i:i + AT_ONCE]
            try:
                got = taker("take_codes", some)
            except (EOFError, OSError, ValueError):     # it was killed
                return
            with lock:
                for code, value in zip(some, got, strict=True):
                    if value is not None:
                        taken.setdefault(code, []).append(value)

    codes = [code for _ in range(count // 100) for code in workers[0]("put_codes", 100)]
    takers = [threading.Thread(target=take, args=(workers[i % 5], codes)) for i in range(6)]
    for thread in takers:
        thread.start()
    alive = list(workers)
    for victim in workers[1:3]:
        time.sleep(KILLS_APART_S)
        joined(alive)
        until(lambda: not any(one("stats")["rebalancing"] for one in alive))
        victim.process.kill()
        alive.remove(victim)
    for thread in takers:
        thread.join(100)
    assert {len(values) for values in taken.values()} == {1}
    # What a killed worker took is lost, and what its owner did not confirm before it died.
    assert count - len(taken) <= 3 * AT_ONCE
