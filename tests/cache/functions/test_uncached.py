"""A function that gets nothing from the cache says why: in the log, a statistic, the dashboard and `explain`."""

import collections
import dataclasses
import functools
import os
import pickle
import time
from collections import defaultdict
from decimal import Decimal

import pytest
from rig import PATIENT_S

import peerage.testing
from peerage._monitoring import explain
from peerage._monitoring.fleet import Fleet

quick = pytest.mark.quick


class Plain: ...


@dataclasses.dataclass
class Point:
    x: int = 0


def size(data):
    return len(data)


@quick
@pytest.mark.parametrize(
    "make, reason",
    [
        (lambda: bytes(17 << 20), "more than 32 MiB"),
        (lambda: [0] * 1_100_000, "1,048,576 values"),
        (lambda: [collections.defaultdict(lambda: 0)], "Pass dict(...)"),
        (lambda: functools.reduce(lambda inner, _: [inner], range(900), []), "too deep"),
    ],
)
def test_an_argument_that_the_first_releases_took_runs_uncached(cache, peers, caplog, make, reason):
    cached, data = cache.cached(tags=["all"])(size), make()
    assert [cached(data), cached(data=data), cached.refresh(data)] == [len(data)] * 3
    cached.invalidate(data)
    [line] = caplog.messages
    assert "size() runs uncached" in line and reason in line
    assert (peers.stats()["entries"], peers.stats()["uncached_functions"]) == (0, 1)
    assert pickle.loads(pickle.dumps(peers.explain(cached, data))).uncached == (line,)


@quick
def test_a_default_without_a_key_still_hits(cache):
    cached = cache.cached(lambda counts=collections.defaultdict(lambda: 0): os.urandom(8))  # noqa: B008
    assert cached() == cached()


def plain() -> list[Plain]:
    return [Plain()]


def point():
    return Point()


def hidden() -> "Undefined":  # noqa: F821
    return Point()


@quick
@pytest.mark.parametrize(
    "function, cure",
    [(plain, "return plain values"), (point, "annotation that names its class"), (hidden, "not defined at run time")],
)
def test_a_result_that_is_not_shared_names_a_cure_that_works(cache, caplog, function, cure):
    cached, pickled = cache.cached(function), cache.cached(name="pickled", pickle=True)(function)
    tiers = [function.lookup().tier for function in (cached, cached, pickled, pickled)]
    assert tiers == ["load", "load", "load", "local"]
    [line] = caplog.messages
    assert cure in line and "pickle=True" in line


@quick
@pytest.mark.parametrize("factory, named", [(Decimal, "Decimal"), (lambda: 0, "<lambda>"), (Point, "Point")])
def test_the_factory_of_a_defaultdict_is_named_as_the_obstacle(cache, caplog, factory, named):
    cache.cached(name="totals")(lambda: [defaultdict(factory)])()
    assert f"a defaultdict whose factory is {named} can't be shared" in caplog.text


@quick
def test_a_tag_that_can_not_be_filled_is_named_by_the_error(cache):
    class Detached:
        __cache_key__ = int

        @property
        def shop(self):
            raise LookupError("no session")

    with pytest.raises(LookupError, match="no session") as raised:
        cache.cached(name="label", tags=["shop:{product.shop.pk}"])(lambda product: 1)(Detached())
    assert "{product.shop.pk}" in raised.value.__notes__[0]


@quick
def test_a_function_that_never_hits_is_reported(cache, caplog):
    missing, hitting = (cache.cached(name=name)(lambda at: 1) for name in ("missing", "hitting"))
    for at in range(1500):
        missing(time.time_ns()), hitting(at), hitting(0)
    [line] = caplog.messages
    assert line.startswith("missing() has run 1,024 times without a hit") and "ignore=" in line


@quick
@pytest.mark.parametrize("calls, lines", [(1, 1), (2, 0)])
def test_a_function_that_is_decorated_for_each_call_is_reported(cache, caplog, calls, lines):
    def view(shop):
        offers = cache.cached(lambda: shop)
        return [offers() for _ in range(calls)]

    for _ in range(40):
        view("north")
    assert caplog.text.count("is decorated again and again") == lines


def test_other_workers_learn_the_reason():
    with peerage.testing.fleet(2, timeout=PATIENT_S) as (first, other):
        cached = [peers.cache().cached(plain) for peers in (first, other)]
        cached[0]()
        [row] = Fleet(other._node).snapshot()["uncached"]
        assert row["name"].endswith(".plain") and "pickle=True" in row["why"]
        assert row["why"] in other.explain(cached[1]).would
        assert explain.find(other._node, [row["name"], "too", "many"]).uncached == (row["why"],)
        assert other.explain(other.cache().key("k")).uncached == ()


def test_explain_says_that_a_loader_runs_because_its_vary_has_no_key(peers, caplog):
    cache = peers.cache("c", vary=lambda: collections.defaultdict(lambda: 1))
    assert [cache.get_or_load("key", lambda number=number: number) for number in range(2)] == [0, 1]
    assert len(caplog.messages) == 1
    assert "because of what its vary returns: the factory of a defaultdict" in peers.explain(cache.key("key")).would
