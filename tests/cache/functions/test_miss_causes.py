"""One process diagnoses why a function misses, however the function is called, is invalidated or fails to store."""

import asyncio
import dataclasses
import gc
import itertools
import json
import random
import time

import pytest
from rig import until

import peerage
from peerage._monitoring.diagnosis import inquiry, sentences, verdicts
from peerage._monitoring.diagnosis.rows import Subject, empty_row
from peerage._monitoring.fleet import Fleet

pytestmark = pytest.mark.quick


def own_rows(peers):
    return json.loads(peers._node.answer("usage"))


def row_of(peers, name="f"):
    [row] = inquiry.ask_fleet(peers._node, name)
    return row


def counted(row):
    return {cause: count for cause, count in row["misses"].items() if count}


def search(query, *, page=1, now=None, db=None):
    return query


def anything(*words, **filters):
    return 1


@dataclasses.dataclass
class Product:
    pk: int
    seen_at: int

    def price(self, currency):
        return self.pk


@pytest.mark.parametrize(
    "function, options, call, named",
    [
        (search, {}, lambda f, n: f(now=n, query=f"a/{n % 3}"), ["now"]),
        (search, {"ignore": ["db"]}, lambda f, n: f("a", db=n, page=n), ["page"]),
        (search, {"template": "{now}-{query}", "ignore": ["db", "page"]}, lambda f, n: f("a", now=n), ["now"]),
        (search, {}, lambda f, n: f("a" * 2000, now=n), ["now"]),  # its key is hashed
        (search, {}, lambda f, n: f(str(n), now=n), ["query", "now"]),
        (anything, {}, lambda f, n: f("a", at=n), ["filters"]),
        (Product.price, {}, lambda f, n: f(Product(n % 3, n), "EUR"), ["self"]),
    ],
)
def test_the_argument_that_never_repeats_is_named(peers, cache, function, options, call, named):
    options = dict(options)
    cached = cache.cached(options.pop("template", None), name="f", **options)(function)
    for n in range(99):
        call(cached, n)
    assert row_of(peers)["why"] is None
    call(cached, 99)
    row = row_of(peers)
    assert (row["why"], row["new_arguments"]) == ("new", named)
    assert "not repeated in 100 runs" in row["says"] and "still filling looks the same" in row["says"]
    assert ("`ignore=`" in row["says"]) == (named not in (["self"], ["filters"])), "an object must not be ignored whole"


def test_an_argument_that_has_had_hits_is_not_said_to_have_never_repeated(peers, cache):
    cached = cache.cached(name="f")(search)
    for n in [*range(250), *range(20)]:
        cached(n)
    assert "`query` has kept changing" in row_of(peers)["says"]


def test_vary_is_suspected_if_all_arguments_repeat(peers):
    cached = peers.cache("c", vary=itertools.count().__next__).cached(name="f")(search)
    for n in range(100):
        cached(str(n % 3))
    assert row_of(peers)["new_arguments"] == [] and "Check `vary=`" in row_of(peers)["says"]


def test_a_rounded_time_is_named_although_it_has_hits(peers, cache):
    cached, draw = cache.cached(name="f")(search), random.Random(1)
    for n in range(600):
        cached(draw.choice("abcde"), now=n // 8)
    row = row_of(peers)
    assert row["hits"] > 200 and row["new_arguments"] == ["now"] and "has kept changing" in row["says"]


@pytest.mark.parametrize("keys", [150, 400])
def test_a_cache_that_warms_up_is_not_blamed_for_a_few_invalidations(peers, cache, keys):
    cached, draw = cache.cached(name="f")(search), random.Random(keys)
    for n in range(3000):
        cached(draw.randrange(keys))
        if n % 10 == 0:
            cached.invalidate(draw.randrange(keys))
        assert n % 20 or row_of(peers)["why"] is None
    assert row_of(peers)["misses"]["invalidated"] > 100


def test_the_verdict_on_a_cold_cache_ends_when_its_keys_repeat(peers, cache):
    cached = cache.cached(name="f")(search)
    for expected in "new", None:
        for pk in range(300):
            cached(pk)
        assert row_of(peers)["why"] == expected


@pytest.mark.parametrize(
    "invalidate",
    [
        lambda cache, f: f.invalidate("a"),
        lambda cache, f: cache.invalidate_tag("of a"),
        lambda cache, f: cache.clear(),
        lambda cache, f: f.invalidate_all(),
        lambda cache, f: cache.delete(f.key("a")),
        lambda cache, f: cache.invalidate_channel("a"),
    ],
)
@pytest.mark.parametrize("during_run", [False, True])
def test_each_invalidation_is_counted(peers, cache, invalidate, during_run):
    @cache.cached(name="f", tags=["of {query}"], channel="{query}")
    def cached(query):
        return during_run and bool(invalidate(cache, cached))

    for _ in range(21):
        cached("a")
        invalidate(cache, cached)
    assert (row_of(peers)["why"], counted(row_of(peers))) == ("invalidated", {"new": 1, "invalidated": 20})


@pytest.mark.parametrize(
    "repeats, depth, inner_hits, why",
    [(5, 1, False, "absorbed"), (5, 3, False, "absorbed"), (1, 1, False, "invalidated"), (5, 1, True, "invalidated")],
)
def test_a_function_is_absorbed_only_if_it_has_no_hits_and_a_caller_has(peers, cache, repeats, depth, inner_hits, why):
    inner = cache.cached(name="f", tags=["all"])(search)
    caller = (lambda query: inner(query) + inner(query)) if inner_hits else inner
    for level in range(depth):
        caller = cache.cached(name=f"level {level}", tags=["all"], ignore=["below"])(
            lambda query, below=caller: below(query)
        )
    for _ in range(30):
        for _ in range(repeats):
            caller("a")
        cache.invalidate_tag("all")
    row = row_of(peers)
    assert row["why"] == why and (f"called by `level {depth - 1}`" in row["says"]) == (why == "absorbed")


def test_a_task_that_outlives_a_run_is_not_below_it(peers, cache):
    inner, tasks = cache.cached(name="f", tags=["all"])(search), []

    async def later():
        inner("a")

    @cache.cached(name="caller", tags=["all"])
    async def caller():
        tasks.append(asyncio.create_task(later()))

    async def main():
        for _ in range(30):
            for _ in range(5):
                await caller()
            await tasks.pop()
            cache.invalidate_tag("all")

    asyncio.run(main())
    assert row_of(peers)["why"] == "invalidated"


def costs_of(run, key, copy, **counts):
    """Return the verdict on 100 requests with these costs in microseconds."""
    row = (
        empty_row(Subject("c", "f", "function"))
        | {
            "requests": 100,
            "hits": 90,
            "runs": 10,
            "computed": 10,
            "seconds": 10e-6 * run,
            "timed": 50,
            "key_seconds": 50e-6 * key,
            "copy_seconds": 50e-6 * copy,
        }
        | counts
    )
    row["misses"]["invalidated"] = row["computed"]
    return verdicts.merge([[row]])[0]


def test_keys_and_copies_are_taken_from_the_time_saved():
    assert costs_of(100, 20, 30)["saved_seconds"] == pytest.approx((90 * 100 - 100 * 50) * 1e-6)
    assert [costs_of(*costs)["why"] for costs in [(100, 20, 30), (1, 2, 2), (100, 100, 100)]] == [None, None, "costly"]
    says = costs_of(100, 20, 300)["says"]
    assert "a hit takes 320 µs, most of it for copying the result, and a run only 100 µs" in says
    assert costs_of(300_000, 20, 0, hits=0)["saved_seconds"] < 0
    both = costs_of(10, 300, 0, hits=0, runs=100, computed=100)
    assert both["why"] == "invalidated" and "Caching loses time" in both["says"] and both["saved_seconds"] < 0


def test_timing_asks_the_application_for_nothing_and_ends_by_itself(peers):
    asked = itertools.count()
    cached = peers.cache("c", vary=lambda: next(asked) * 0).cached(name="f")(search)
    cached("a")
    before = next(asked)
    for _ in range(1000):
        cached("a")
    assert next(asked) == before + 1001
    for _ in range(20):  # a few more calls are timed in each statistics interval
        timings = cached.timings()
        cached("a")
        if cached.timings() == timings:
            break
    assert cached.timings() == timings and all(map(len, timings))


def test_a_function_may_have_attributes_that_are_named_like_the_methods_for_timing(peers):
    def profiled(): ...

    profiled.timings, profiled.time_hits = [], True
    cached = peers.cache("c").cached(name="f")(profiled)
    cached()
    assert row_of(peers)["runs"] == 1 and cached.timings is profiled.timings


@pytest.mark.parametrize("decorator", ["cached", "cached_many"])
def test_an_async_function_with_vary_is_timed_too(peers, decorator):
    async def price(ids):
        return dict.fromkeys(ids, 1)

    async def main():
        for _ in range(100):
            await cached((1, 2))

    cached = getattr(peers.cache("c", vary=int), decorator)(name="f")(price)
    asyncio.run(main())
    [row] = [row for row in own_rows(peers) if row["name"] == "f"]
    assert row["key_seconds"] > 0 and row["copy_seconds"] > 0


def test_a_further_reason_needs_only_a_note_and_a_sentence(peers, cache, monkeypatch):
    monkeypatch.setitem(sentences.UNSHARED, "moon", "happen at full moon.")
    cached = cache.cached(name="f")(lambda: peerage.Loaded(1, shared=False))
    for _ in range(30):
        cached(), cached.definition.usage.note("moon")
    assert row_of(peers)["says"] == "Most runs happen at full moon."


def test_a_function_that_answers_404_is_told_of_expected(peers, cache):
    cached = cache.cached(name="f")(fail)
    for _ in range(30):
        with pytest.raises(LookupError):
            cached(1)
    fleet = Fleet(peers._node)
    until(lambda: fleet.snapshot()["verdict"][0] == "bad")
    assert "expected=" in fleet.snapshot()["verdict"][1] and "`expected=`" in row_of(peers)["says"]


def fail(pk):
    raise LookupError


@pytest.mark.parametrize(
    "function, options, why, words",
    [
        (fail, {}, "not_stored", "raise an exception"),
        (fail, {"expected": LookupError}, "not_stored", "expected exception"),
        (fail, {"negative_ttl": 60}, None, ""),
        (lambda pk: bytes(2 << 20), {}, "not_stored", "too big"),
        (lambda pk: peerage.Loaded(1, ttl=0), {}, "not_stored", "`ttl=0`"),
        (lambda pk: peerage.Loaded(1, shared=False), {}, "not_shared", "can't be shared"),
        (lambda pk: object(), {}, "not_shared", "can't be shared"),
    ],
)
def test_a_run_that_leaves_no_result_is_explained(stack, function, options, why, words):
    peers = peerage.Peers(cache_bytes=1 << 20)
    stack.callback(peers.close)
    cached = peers.cache("c").cached(name="f", **options)(function)
    for n in range(150):
        try:
            cached(n % 5)
        except LookupError:
            assert function is fail
    assert row_of(peers)["why"] == why and words in row_of(peers)["says"]


def test_a_transaction_that_holds_results_back_is_named(peers, tmp_path):
    sqlalchemy = pytest.importorskip("sqlalchemy")
    cache = peers.cache("c", transactions=True)
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db")
    with engine.begin() as db:
        db.exec_driver_sql("create table t (n int)")

    def count(ids, db):
        return dict.fromkeys(ids, db.exec_driver_sql("select count(*) from t").scalar())

    functions = {
        name: decorate(name=name, ignore=["db"])(count)
        for name, decorate in [("undone", cache.cached), ("listed", cache.cached_many), ("committed", cache.cached)]
    }
    for _ in range(30):
        for name, function in functions.items():
            with engine.connect() as db:
                db.exec_driver_sql("insert into t values (1)")
                function((1, 2), db)
                db.commit() if name == "committed" else db.rollback()
    engine.dispose()
    for name in "undone", "listed":
        assert row_of(peers, name)["why"] == "not_shared" and "inside a transaction" in row_of(peers, name)["says"]
    assert counted(row_of(peers, "committed")) == {"new": 1}


def test_a_refresh_a_bypass_and_a_lookup_are_no_misses(peers, cache):
    cached = cache.cached(name="f")(search)
    for pk in range(150):
        cached.refresh(pk), cache.get(cached.key(-pk - 1))
        with peerage.bypass():
            cached(pk)
    assert (row_of(peers)["why"], counted(row_of(peers))) == (None, {})


def test_an_expiry_is_counted_and_a_longer_ttl_is_estimated(peers, cache):
    cached = cache.cached(name="f", ttl="1ms")(search)
    for _ in range(2):
        for pk in range(25):
            cached(pk)
        time.sleep(0.01)
    assert "only a much longer ttl" in row_of(peers)["says"]
    row = empty_row(Subject("c", "f", "function")) | {"requests": 200, "hits": 100, "computed": 100, "just_expired": 63}
    row["misses"]["expired"] = 100  # on average, each key is requested once per ttl, at random times
    [merged] = verdicts.merge([[row]])
    assert merged["says"] == "Most runs follow an expiry. Twice the ttl would save about 33% of them."


def test_decoded_text_counts_for_its_function(peers, cache):
    cached = cache.cached(name="f")(lambda pk: "é" * 100_000)
    for pk in [*range(20)] * 3:
        cached(pk)
    assert row_of(peers)["bytes"] == pytest.approx(peers.stats()["cache_bytes"], rel=0.01)
    cached.invalidate_all(), cache.clear()
    for pk in range(20):
        cached.invalidate(pk)
    assert row_of(peers)["bytes"] == 0


def test_counts_outlive_a_function_and_its_copies_share_a_row(peers, cache):
    for factor in range(3):
        cached = cache.cached(lambda pk, factor=factor: pk * factor)
        cached(1), cached(1)
        peers._node.figures._ledger.save([cached.definition.usage])  # as happens in each statistics interval
    del cached
    gc.collect()
    for _ in range(2):
        [row] = [row for row in own_rows(peers) if row["kind"] == "function"]
        assert (row["hits"], row["runs"], row["entries"]) == (3, 3, 3) and row["name"].endswith("<lambda>")
        peers._node.figures._ledger.save([])


@pytest.mark.slow
def test_thousands_of_names_give_a_short_answer_that_adds_up(peers):
    caches = [peers.cache(f"cache {number}") for number in range(2000)]
    for cache in caches:
        cache.get_or_load("key", int)
    rows = own_rows(peers)
    # The statistics also include a history, which is longer on a busy machine.
    assert len(rows) == 201 and len(peers._node.answer("figures")) < 150_000
    assert len(peers._node.native.tallies()) == 1001
    assert [sum(row[field] for row in rows) for field in ("entries", "runs")] == [2000, 2000]
    assert sum(row["bytes"] for row in rows) == pytest.approx(peers.stats()["cache_bytes"], rel=0.01)
    assert row_of(peers, "cache 900")["entries"] == 1


def test_no_argument_result_or_key_is_shown_and_names_are_printable(peers, cache):
    cached = cache.cached(name="f\x1b[2J")(search)
    for n in range(100):
        cached(f"private {n}"), cache.get(f"private {n}"), cache.set(f"private: {n}", "private")
    shown = Fleet(peers._node).snapshot()["usage"]
    assert "private" not in json.dumps(shown) + peers._node.answer("usage").decode()
    assert {(row["name"], row["why"]) for row in shown} >= {("f%1B[2J", "new"), ("", "new")}


def test_a_function_is_found_by_its_qualified_name_too(peers, cache):
    cache.cached(name="f", version=2)(search)("a")
    assert row_of(peers, f"{__name__}.search") == row_of(peers, "f")
    assert inquiry.ask_fleet(peers._node, "x" * 2000) == inquiry.ask_fleet(peers._node, "\0") == []
