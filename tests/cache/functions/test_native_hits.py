"""Ordinary hits run no Python code, and return what the Python path would return."""

import copy
import dataclasses
import gc
import itertools
import sys
import uuid
from datetime import date, datetime
from decimal import Decimal

import pytest
import random_arguments
from random_arguments import ZONES, Access, Attrs, Colour, Keyed, Level, Model, Pair, Record, Slotted, outcome
from rig.leaks import growths

import peerage
from peerage._keys.key_values import text, text_in_python
from peerage._native import key_text

ORDINARY = [
    7,
    "a b",
    1.5,
    b"a",
    Decimal("1.5"),
    uuid.UUID(int=2**100),
    date(2026, 1, 2),
    datetime(2026, 1, 2, tzinfo=ZONES[3]),
    Colour.RED,
    Level.LOW,
    Access.READ,
    Record([1], {"a": {2, 3}}),
    Slotted(1, 2),
    Attrs(1, 2),
    Pair(1, 2),
    Model(a=1, b="a"),
    Record,
    list(range(200)),
    set(range(300)),
    {n: Record(str(n)) for n in range(70)},
    "é " * 1000,
    bytes(1000),
]
TEXT = "Crème brûlée: 4 € " * 1000


def steps_of(call):
    """Return the Python functions that `call` runs once it is warm, apart from `call` itself."""
    steps = []
    for _ in range(3):
        call()
    gc.disable()
    sys.setprofile(lambda frame, event, _: event == "call" and steps.append(frame.f_code.co_name))
    try:
        call()
    finally:
        sys.setprofile(None)
        gc.enable()
    return steps[1:]


@pytest.mark.quick
def test_ordinary_hits_run_no_python(cache):
    class Shop:
        @cache.cached(ignore=("self",))
        def offers(self, value) -> list[Record]:
            return [Record(1, 2)]

    shop = Shop()
    for value in *ORDINARY, list(range(10_000)), "word " * 100_000:
        assert steps_of(lambda value=value: shop.offers(value)) == [], value
    keyed = Keyed(1, 2)
    assert steps_of(lambda: shop.offers(keyed)) == ["__cache_key__"]


@pytest.mark.quick
def test_c_and_python_write_the_same_keys():
    in_c = 0
    for value in random_arguments.arguments(2, 1500):
        assert outcome(text, value) == outcome(text_in_python, value)
        in_c += key_text(value) is not None
    assert in_c > 700


@pytest.mark.parametrize(
    "change",
    [
        lambda cls: setattr(cls, "__cache_key__", lambda self: 9),
        lambda cls: setattr(cls.__base__, "a", property(id)),
        lambda cls: setattr(cls, "__qualname__", "Other"),
        lambda cls: setattr(cls, "__module__", "other"),
        lambda cls: globals().update(Changing=Record),
    ],
)
def test_keys_follow_a_class_that_changes(change, monkeypatch):
    cls = type("Changing", (dataclasses.make_dataclass("Base", ["a"]),), {})
    monkeypatch.setitem(globals(), "Changing", cls)
    value = cls(1)
    before = [outcome(key_text, value) for _ in range(3)][-1]
    assert "Changing" in before
    change(cls)
    assert before != outcome(text, value) == outcome(text_in_python, value)


def test_keys_stay_right_with_very_many_classes_and_changes(monkeypatch):
    for n in range(1100):
        monkeypatch.setitem(globals(), f"Kind{n}", cls := type(f"Kind{n}", (Record,), {}))
        assert key_text(cls(1)) == text_in_python(cls(1))
    for n in range(100):
        cls.count = n
        assert text(cls(n)) == text_in_python(cls(n))


class Emptying(Keyed):
    def __cache_key__(self):
        self.a.clear()
        return 1 // self.b


def test_a_cache_key_may_raise_or_change_what_holds_it():
    row, record = [], Record([1])
    row += [Emptying(row, 1), [2]]
    record.a = Emptying(vars(record), 1)
    assert text(row).endswith(b"Emptying=i1)") and text(record).endswith(b"Record=m(sa,n)")
    with pytest.raises(ZeroDivisionError):
        text({1: Emptying([], 0)})


def test_a_method_of_a_cache_is_not_bound_again(cache):
    class Settings:
        get = cache.get

    cache.set("a", 1)
    assert Settings().get("a") == copy.deepcopy(cache.get)("a") == 1


def test_mutable_results_are_each_callers_own(cache):
    def make() -> list[Record | Model | Slotted]:
        return [
            Record([1], {"a", 2}),
            Model(a=[], b=frozenset("ab")),
            Slotted(1, 2),
            *(datetime(2026, 1, 1, tzinfo=zone) for pair in itertools.product(ZONES, ZONES) for zone in pair),
        ]

    cached = cache.cached(make)
    for _ in range(3):
        found = cached()
        assert found == make() and repr(found[2:]) == repr(make()[2:]) and found[1].model_fields_set == {"a", "b"}
        found[0].b.clear()
        found[0].a = found[1].b = found[2].a = None
        found[1].model_fields_set.clear()


@pytest.mark.quick
def test_long_text_is_decoded_once_and_counted(peers, cache):
    runs = itertools.count()
    page = cache.cached(name="page", tags=["t"])(lambda: f"{TEXT}{next(runs)}")
    page()
    stored = peers.stats()["cache_bytes"]
    assert page() is page() is page.lookup().value
    assert peers.stats()["cache_bytes"] >= stored + sys.getsizeof(page())
    ends = page.invalidate, page.refresh, page.invalidate_all, cache.clear, lambda: cache.invalidate_tag("t")
    for run, end in enumerate(ends, 1):
        end()
        assert [page(), page(), page()] == [f"{TEXT}{run}"] * 3
    with peerage.bypass():
        assert page() == f"{TEXT}6"
    page.invalidate()
    assert peers.stats()["cache_bytes"] < stored


def test_decoded_text_costs_no_entry_its_place():
    def fill(value):
        peers = peerage.Peers(cache_bytes=1 << 20)
        cache = peers.cache("c")
        for n in range(100):
            cache.set(str(n), value)
            assert cache.get(str(n)) == cache.get(str(n)) == value
            stats = peers.stats()
            assert stats["cache_bytes"] <= 1 << 20
            yield stats["entries"]
        peers.close()

    assert list(fill(TEXT)) == list(fill(TEXT.encode()))


def test_calls_leak_nothing(cache, calls=20_000):
    @cache.cached
    def offers(value) -> list[Record | Model]:
        return [Record({"a"}, datetime(2026, 1, 1, tzinfo=ZONES[2])), Model(a=1, b=2)]

    values = [*ORDINARY, Keyed([1], 2), Record({"a": [2**70]})]
    watched = [*values[4:], Model, Keyed, ZONES[3].key, values[5].int, vars(values[11]), values[11].b]

    def held_after(count):
        for _ in range(count // len(values)):
            for value in values:
                offers(value)
            cache.set("text", TEXT[:1000])
            cache.get("text")
        gc.collect()
        return sys.getallocatedblocks() + sum(map(sys.getrefcount, watched))

    assert any(growth < 500 for growth in growths(held_after, 1000, calls))
