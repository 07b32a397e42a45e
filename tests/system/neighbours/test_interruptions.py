"""An exception that a signal handler raises inside peerage reaches the application, and leaves the cache consistent."""

import functools
import signal
import sqlite3
import time
from pathlib import Path

import psycopg
import pytest
from rig import output_of, until
from rig.seeds import seeds

import peerage._databases  # this import adds its libraries to those that a hook calls
from peerage._base.interruptions import expected, ignoring


class TimeLimit(Exception):
    pass


@pytest.mark.parametrize("orm", ["django", "sqlalchemy"])
def test_the_caller_gets_a_time_limit_at_any_moment_and_no_old_result_stays(stock_env, orm):
    *faults, count = output_of(
        Path(__file__).with_name("interrupted_worker.py"), orm, *seeds(25), env=stock_env, timeout=3600
    ).splitlines()
    assert not faults, "\n".join(faults)
    assert int(count) > 0


ONE_ERROR = """
import sys, peerage, stock_shop
from unittest import mock
shop, runs = stock_shop.SHOPS[sys.argv[1]](), []
read = peerage.cache().cached(ttl="1h", tables=True, name="read")(lambda shelf: runs.append(shelf) or shop.read(shelf))
read(1), read(2), runs.clear()
with mock.patch("peerage._databases.slices.connection.ConnectionSlices.take_change", side_effect=TypeError):
    shop.add(1)
read(1), read(2), shop.add(1)
print(read(1), read(2), runs)
"""


@pytest.mark.parametrize("orm", ["django", "sqlalchemy"])
def test_an_error_in_a_hook_makes_only_its_own_statement_count_for_whole_tables(stock_env, orm):
    assert output_of("-c", ONE_ERROR, orm, env=stock_env, cwd=Path(__file__).parent) == "2 0 [1, 2, 1]\n"


def with_any_arguments(*_):
    raise TimeoutError


def without_its_arguments(number, frame):
    del number, frame
    raise TimeoutError


class Penalty:
    def __call__(self, number, frame):
        signal.signal(number, signal.SIG_IGN)
        with_any_arguments()


@pytest.fixture
def handle(stack):
    stack.callback(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
    return functools.partial(signal.signal, signal.SIGUSR1)


@pytest.mark.quick
@pytest.mark.parametrize("classes", [(), (Exception,), (OSError,)])
@pytest.mark.parametrize(
    "handler", [with_any_arguments, without_its_arguments, Penalty(), functools.partial(with_any_arguments, "job")]
)
def test_no_class_is_expected_from_a_signal_handler(handle, handler, classes):
    handle(handler)
    with pytest.raises(TimeoutError), ignoring(*classes):
        signal.raise_signal(signal.SIGUSR1)
    with ignoring(*classes):
        with_any_arguments()


@pytest.mark.quick
@pytest.mark.parametrize(
    ("kind", "is_expected"),
    [
        (AttributeError, True),
        (sqlite3.Error, True),
        (psycopg.errors.QueryCanceled, True),
        (peerage.Error, True),
        (type("MySQLError", (Exception,), {"__module__": "asyncmy.errors"}), True),
        (TimeLimit, False),
        (Exception, False),
        (KeyboardInterrupt, False),
    ],
)
def test_a_hook_expects_only_the_errors_of_what_it_calls(kind, is_expected):
    try:
        raise kind
    except kind:
        assert bool(expected()) == is_expected


@pytest.mark.quick
def test_stale_hides_a_timeout_of_the_function_but_none_that_comes_while_its_result_is_stored(handle):
    class SlowToPickle:
        def __reduce__(self):
            signal.raise_signal(signal.SIGUSR1)

    handle(with_any_arguments)
    steps = [SlowToPickle, lambda: signal.raise_signal(signal.SIGUSR1), lambda: "old"]
    with peerage.Peers(enable_peers=False) as peers:

        @peers.cache("limits", pickle=True).cached(ttl=0.01, stale="1h")
        def report():
            return steps.pop()()

        assert report() == "old"
        time.sleep(0.05)
        assert report() == "old"
        with pytest.raises(TimeoutError):
            until(lambda: report() != "old", 10)
