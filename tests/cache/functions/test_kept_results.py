"""Hot results are kept in deserialized form, and each caller still gets its own copy.

Set PEERAGE_TEST_SEEDS=20000 and KEPT_HITS=1000000 for long runs.
"""

import asyncio
import contextlib
import gc
import importlib
import itertools
import os
import sys
import threading
import time
from datetime import timedelta, timezone
from decimal import Decimal

import pytest
import random_results
from random_results import Access, Colour, Frozen, Model, Pair, Point, Record, described, spoil
from rig.environment import IS_FREE_THREADED
from rig.leaks import growths
from rig.seeds import seeds

import peerage
from peerage._cache.isolation import own_invalidations
from peerage._native import decode, encode

pytestmark = pytest.mark.quick

HOT = 300  # after this many hits, the chance that a result is still not kept is 1 in 10**17


def rows(mark="row"):
    return [{"id": n, "name": f"{mark} {n}", "labels": [f"a{n}"]} for n in range(20)]


def heat(call):
    for _ in range(HOT):
        call()


def kept_bytes(peers):
    return peers.stats()["kept_bytes"]


def test_no_hit_shows_what_another_caller_has_changed(peers, cache):
    cached = cache.cached(random_results.result_of)
    for seed in seeds(200):
        made = cached(seed)
        expected = described(decode(*encode(made, False, cached.definition.terms.classes), False))
        for _ in range(HOT):
            if kept_bytes(peers):
                break
            spoil(cached(seed))
        if sys.version_info >= (3, 11) or "struct_time" not in repr(made):  # in 3.10, that class can be changed
            assert kept_bytes(peers) > 400, "a template, and no note"
        for _ in range(3):
            found = cached(seed)
            assert described(found) == expected, seed
            spoil(found)
        cached.invalidate(seed)


def test_a_hit_shares_what_is_immutable(cache):
    @cache.cached
    def table() -> list[Pair | Colour]:
        return [frozenset(map(str, range(50))), (Decimal(1), "text"), Pair(1, Colour.RED), Point(2, Access.READ), [[]]]

    heat(table)
    assert [a is b for a, b in zip(table(), table(), strict=True)] == [True, True, True, True, False]


def test_a_cached_property_of_a_frozen_record_is_each_callers_own(cache):
    @cache.cached
    def records() -> tuple[Frozen, ...]:
        return tuple(map(Frozen, range(20)))

    heat(records)
    records()[0].notes.append("mine")
    assert records()[0].notes == []


def test_a_model_is_built_as_its_own_setstate_would(cache):
    class Extended(Model):
        def __getstate__(self):
            return {**super().__getstate__(), "more": 1}

    class Noting(Model):
        def __setstate__(self, state):
            super().__setstate__(state)
            self._private.append("restored")

    def models():
        return [Model(a=1, extra=2), Extended(a=1), Noting(a=1)]

    models.__annotations__["return"] = list[Model | Extended | Noting]
    cached, expected = cache.cached(models), models()
    expected[2]._private.append("restored")
    cached()
    assert all(cached() == expected and cached()[0].model_fields_set == {"a", "extra"} for _ in range(100))


def test_every_way_to_read_uses_the_kept_state(peers):
    plain, varying = peers.cache("plain"), peers.cache("varying", vary=lambda: "de")
    many = plain.cached_many(name="many")(lambda ids: dict.fromkeys(ids, rows()))
    single = plain.cached(name="one")(rows)
    for key in "abcd":
        plain.set(key, rows())
    varying.set("a", rows())
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        for read in (
            lambda: plain.get("a"),
            lambda: plain.get_many(["b"])["b"],
            lambda: plain.lookup("c").value,
            lambda: loop.run_until_complete(plain.aget_many(["d"]))["d"],
            lambda: varying.get("a"),
            lambda: many([1])[1],
            lambda: single.lookup().value,
        ):
            heat(read)
            assert read() == rows() and read()[0] is not read()[0] and read()[0]["name"] is read()[0]["name"]


def test_a_stale_hit_uses_the_kept_state(cache):
    results = [rows()]
    cached = cache.cached(name="f", ttl=0.01, stale=1000)(lambda: results.pop())
    cached()
    time.sleep(0.05)
    heat(cached)
    assert cached.lookup().stale and cached()[0]["name"] is cached()[0]["name"]


def test_small_values_and_pickles_are_not_kept(peers, cache):
    pickled = peers.cache("pickled", pickle=True)
    cache.set("small", {"a": [1, 2]})
    pickled.set("rows", rows())
    heat(lambda: (cache.get("small"), pickled.get("rows")))
    assert kept_bytes(peers) == 0


def test_few_results_that_are_hit_once_are_kept(peers, cache):
    """This also holds for results that replace a hot result."""
    cache.set("a", rows())
    heat(lambda: cache.get("a"))
    kept = 0
    for _ in range(800):
        cache.set("a", rows())
        cache.get("a")
        kept += kept_bytes(peers) > 0
    assert 30 < kept < 200


@pytest.mark.parametrize("mark", ["short", "long" * 50])
def test_a_value_that_is_replaced_while_it_is_unpacked_is_not_kept(cache, monkeypatch, mark):
    @cache.cached
    def records() -> list[Record]:
        return [Record(f"{mark} {n}", 0) for n in range(8)]

    def replace(record, state):
        vars(record).update(state)
        cache.set(records.key(), ["new"] * 40)

    monkeypatch.setattr(Record, "__setstate__", replace, raising=False)
    for _ in range(100):
        records.refresh()
        assert records()[0].a == f"{mark} 0"
        assert records() == ["new"] * 40


def test_every_end_of_an_entry_ends_its_kept_state(peers, cache):
    runs = itertools.count()
    cached = cache.cached(name="f", tags=["t"])(lambda: rows(next(runs)))
    ends = cached.invalidate, cached.refresh, cached.invalidate_all, cache.clear, lambda: cache.invalidate_tag("t")
    for run, end in enumerate(ends, 1):
        heat(cached)
        end()
        assert [cached(), cached()] == [rows(run)] * 2
    cached.invalidate()
    assert kept_bytes(peers) == 0


def test_kept_state_expires_with_its_entry(cache):
    cache.set("a", rows(), ttl=0.1)
    heat(lambda: cache.get("a"))
    time.sleep(0.15)
    assert cache.get("a") is None and cache.get_many(["a"]) == {}


def test_no_thread_gets_a_value_from_before_a_write(cache):
    written, wrong, is_over = [0], [], threading.Event()

    def read():
        while not is_over.is_set():
            least = written[0]
            if (found := cache.get("a")[0]) < least:
                wrong.append((found, least))

    cache.set("a", [0, rows()])
    readers = [threading.Thread(target=read) for _ in range(3)]
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        for reader in readers:
            reader.start()
        for number in range(1, 200):
            cache.set("a", [number, rows("long" * 20 * (number % 2))])
            written[0] = number
    finally:
        is_over.set()
        for reader in readers:
            reader.join()
        sys.setswitchinterval(interval)
    assert wrong == []


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_has_none_of_its_parents_results(cache):
    cached = cache.cached(name="f")(lambda: rows(os.getpid()))
    heat(cached)
    if (child := os.fork()) == 0:
        try:
            heat(cached)
            os._exit(cached() != rows(os.getpid()))
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0 and cached() == rows(os.getpid())


def test_a_hit_has_the_classes_of_a_reloaded_module(cache, tmp_path, monkeypatch):
    (tmp_path / "reloaded_colours.py").write_text("import enum\nColour = enum.Enum('Colour', 'RED')\n")
    monkeypatch.syspath_prepend(tmp_path)
    module = importlib.import_module("reloaded_colours")
    cached = cache.cached(name="f")(lambda: [module.Colour.RED] * 10)
    heat(cached)
    importlib.reload(module)
    assert cached()[0] is module.Colour.RED and cached.cache_info().load == 1


@pytest.mark.skipif(IS_FREE_THREADED, reason="nothing is hidden from the collector there")
def test_the_collector_does_not_visit_kept_results(peers, cache):
    @cache.cached
    def models(n) -> list[Model | Pair]:
        return [Model(a=[Pair(n, frozenset("ab"))]) for _ in range(100)]

    def tracked():
        gc.collect()
        return len(gc.get_objects())

    heat(lambda: models(-1))
    before = tracked()
    for n in range(10):
        while models.lookup(n).value[0].a[0] is not models(n)[0].a[0]:
            pass
    assert tracked() - before < 100 and kept_bytes(peers) > 500_000


def test_a_value_without_a_template_is_unpacked_at_each_hit(peers, cache):
    class Name(str): ...

    def zones():
        return [timezone(timedelta(0), Name("home"))] * 20

    zones.__annotations__["return"] = list[Name]
    cached = cache.cached(zones)
    heat(cached)
    assert type(cached()[0].tzname(None)) is Name and cached.cache_info().load == 1 and 0 < kept_bytes(peers) < 200


def test_a_copy_is_collected_in_a_cycle(cache):
    cache.set("a", rows())
    heat(lambda: cache.get("a"))
    found = cache.get("a")
    assert all(map(gc.is_tracked, (found, found[0], found[0]["labels"])))


def test_hits_leak_nothing():
    peers = peerage.Peers(cache_bytes=1 << 20)  # too small for all the hot results
    cached = peers.cache().cached(random_results.result_of)

    def held_after(hits):
        for n in range(hits):
            cached(n % 100)
        cached.invalidate_all()
        for n in range(100):
            cached.invalidate(n)
        cached(0)
        # A caller remembers its last 10,000 invalidations, if an earlier test has needed that.
        own_invalidations.mine.set(None)
        # Python's type attribute cache keeps a few thousand names alive.
        (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()
        gc.collect()
        return sys.getallocatedblocks() + sum(map(sys.getrefcount, (Record, Model, Pair, Colour.RED, random_results)))

    assert any(growth < 300 for growth in growths(held_after, 5000, int(os.environ.get("KEPT_HITS", "10000"))))
    peers.close()
