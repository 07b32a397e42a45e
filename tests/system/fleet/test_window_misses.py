"""Workers of one host see in each other's memory that a key is missing, or that an `add` would find a value.
native/tests/cache/test_windows.c has the rules."""

import collections
import sys

import pytest
from rig import settled, started, until
from rig.cluster import stalled
from rig.logins import Logins
from rig.windows import PROGRAM, assert_asks, key_of, until_in_window

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="windows need Linux")
COMMAND = [sys.executable, "-c", PROGRAM]


@pytest.fixture
def workers(worker):
    """workers(count, **changes) -> started workers of window_worker.py, which may not have settled yet."""
    return lambda count, **changes: started([worker(COMMAND, **changes) for _ in range(count)])


def until_answered(reader, wanted, keys_count, *call):
    """Repeat a call until windows answer all its keys. Each answer must be the wanted one."""

    def is_from_windows():
        found, *counts = reader(*call)
        assert found == wanted
        return counts == [keys_count, 0]

    until(is_from_windows, what=f"windows never answered {call}")


def test_every_read_sees_a_missing_key_in_windows_and_every_write_that_follows(workers):
    owner, backup, reader = fleet = settled(workers(3))
    key, other = key_of(owner, backup), key_of(backup, owner)
    for caller in reader, backup:
        until_in_window(caller, key, None)
        until_answered(caller, None, 1, "aread", "aget", key)
    until_answered(reader, {}, 2, "read", "get_many", [key, other])
    until_answered(reader, {}, 2, "aread", "aget_many", [key, other])

    writes = [("set", 1, {}), ("add", 2, {}), ("set", 3, {"tags": ["ann"]}), ("set", "x" * 20_000, {})]
    for writer in fleet:
        for verb, value, options in writes:
            until_in_window(reader, key, None)
            writer("call", "sessions", verb, key, value, **options)
            assert [each("read", "get_many", [key, other])[0] for each in fleet] == [{key: value}] * 3
            writer("call", "sessions", "delete", key)
        until_in_window(reader, key, None)
        assert writer("load", "sessions", key, "loaded")[0] == "loaded"
        assert [each("read", "get", key)[0] for each in fleet] == ["loaded"] * 3
        writer("call", "sessions", "delete", key)


def test_an_add_fails_in_windows_until_the_value_is_gone(workers):
    owner, backup, reader = settled(workers(3))
    key = key_of(owner, backup)
    for end in ["delete", key], ["clear"], ["delete_many", [key, "another"]]:
        assert reader("read", "add", key, "first")[:2] == [True, 0]
        until_answered(reader, False, 1, "read", "add", key, "second")
        until_answered(backup, False, 1, "aread", "aadd", key, "second")
        assert reader("read", "get", key)[0] == "first"
        owner("call", "sessions", *end)
        # The backup must apply a clear before the next add, whose record the clear would take out of its window.
        assert backup("read", "get", key)[0] is None

    assert reader("call", "sessions", "add", key, "tagged", tags=["ann"])
    assert reader("read", "add", key, "second")[:2] == [False, 0]
    owner("call", "sessions", "invalidate_tag", "ann")
    assert reader("call", "sessions", "add", key, "brief")
    owner("call", "sessions", "touch", key, ttl=0.05)
    until(lambda: reader("call", "sessions", "add", key, "last"))
    assert owner("read", "get", key)[0] == "last"


def test_a_value_in_pieces_is_not_missing_and_makes_an_add_fail(workers):
    owner, backup, reader = settled(workers(3))
    key = key_of(owner, backup)
    until_in_window(reader, key, None)
    owner("set_large", key, 9 << 20)
    assert reader("length_of", key) == 9 << 20
    until_answered(reader, False, 1, "read", "add", key, "small")
    owner("call", "sessions", "delete", key)
    until_in_window(reader, key, None)


def test_a_guest_asks_for_a_missing_key(workers):
    owner, backup = settled(workers(2))
    (guest,) = workers(1, PEER_ROLE="guest")
    until(lambda: len(guest("members")) == 3)
    key = key_of(owner, backup)
    assert_asks(guest, key, None)
    until_in_window(backup, key, None)
    guest("call", "sessions", "set", key, "in")
    assert backup("read", "get", key)[0] == "in"


def test_with_redis_a_missing_key_is_asked_for(workers, redis):
    owner, backup, reader = settled(workers(3, REDIS_URL=redis.url))
    key = key_of(owner, backup)
    reader("call", "sessions", "set", key, "in")
    until_in_window(reader, key, "in")
    reader("call", "sessions", "delete", key)
    assert_asks(reader, key, None)


def test_misses_from_windows_have_the_causes_that_the_owner_would_count(workers):
    owner, backup, reader = fleet = settled(workers(3))
    new, deleted = key_of(owner, backup), key_of(backup, owner)
    owner("call", "sessions", "set", deleted, "in")
    owner("call", "sessions", "delete", deleted)
    counted = collections.Counter()
    for key, cause in (new, "new"), (deleted, "invalidated"):
        before = reader("stats")["misses"]
        until_in_window(reader, key, None)
        counted[cause] = reader("stats")["misses"] - before
    assert +collections.Counter(fleet[0]("causes")) == counted


def test_no_miss_is_false_and_no_add_wrong_through_a_kill_a_reload_a_recovery_and_a_stop(workers, tmp_path):
    settings = {"PEER_STATE_DIR": str(tmp_path / "state"), "PEER_TIMEOUT": "1"}
    logins, fleet = Logins(seed=1), settled(workers(4, **settings))
    logins.churn(fleet, 15)
    fleet.pop().end()
    logins.churn(fleet, 15)

    old, fleet = fleet, workers(3, **settings)
    settled(old + fleet)
    closing = [each.ask("close") for each in old]
    logins.churn(fleet, 15)
    for closed in closing:
        closed.result(60)

    for each in settled(fleet):
        each.process.kill()
    for each in fleet:
        each.end()
    fleet = workers(3, **settings)
    logins.read_all(fleet)
    logins.churn(fleet, 15)

    owner, backup, reader = settled(fleet)
    key = key_of(owner, backup)
    until_in_window(reader, key, None)
    with stalled([owner]):
        backup("call", "sessions", "set", key, "in")
        assert reader("read", "get", key)[:2] == ["in", 0]
    assert logins.wrong == []


@pytest.mark.quick
def test_the_check_of_logins_reports_its_own_losses_but_not_the_clears_of_other_clients(workers):
    fleet = settled(workers(2))
    logins = Logins(seed=1, count=1)
    logins.churn(fleet, 1, ["set"])
    for cache in "pages", "sessions":  # the random clients of scripts/window_faults.py clear these
        fleet[0]("call", cache, "clear")
    logins.read_all(fleet)
    assert logins.wrong == []

    fleet[0]("call", "logins", "clear")
    logins.read_all(fleet)
    assert len(logins.wrong) == len(fleet)
