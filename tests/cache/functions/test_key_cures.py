"""A diagnosis advises each fix where it fits, and the fix then brings hits. slices/ tests the fixes for tables."""

import contextlib
import dataclasses
import itertools
import re
from pathlib import Path

import pytest

import peerage
import peerage.testing
from peerage._monitoring.diagnosis import cures, gain, inquiry
from peerage._monitoring.diagnosis.rows import Subject, empty_row

pytestmark = pytest.mark.quick

CALLS = 120
numbers = itertools.count()


@dataclasses.dataclass
class Visitor:
    pk: int
    seen: int


class KeyedVisitor(Visitor):
    def __cache_key__(self):
        return self.pk


def search(query=None, now=None):
    return ["found"]


def fail():
    raise LookupError


def row_of(peers, name):
    return inquiry.ask_fleet(peers._node, name)[0]


@pytest.fixture
def tried(peers):
    """Return a function that caches a function, passes it to `call` with rising numbers, and returns its usage row."""

    def run(call=lambda f, n: f(), function=search, *, peers=peers, vary=(), **options):
        name = f"f{next(numbers)}"
        cache = peers.cache(f"of {name}", ttl="1h", vary=vary, transactions=True)
        cached = cache.cached(name=name, **options)(function)
        for n in range(CALLS):
            with contextlib.suppress(LookupError):
                call(cached, n)
        return row_of(peers, name)

    return run


def check(cure, before, *afterwards):
    assert cure in before["says"]
    assert afterwards
    for row in afterwards:
        assert row["hits"] >= max(CALLS / 2, before["hits"] + 1)


def test_no_cure_lacks_a_test():
    tests = "".join(path.read_text() for path in Path(__file__).parents[2].rglob("test_*.py"))
    assert set(re.findall(r"\bcures\.([A-Z][A-Z_]+)", tests)) == {name for name in vars(cures) if name.isupper()}


@pytest.mark.parametrize("module", ["sentences", "gain", "lock_misses", "verdicts"])
def test_no_option_is_advised_outside_of_the_list_of_cures(module):
    source = Path(cures.__file__).with_name(f"{module}.py").read_text()
    assert re.findall(r"`\w+=(?:True|False)?`", source) == []


def test_an_argument_that_keeps_changing(tried):
    before = tried(lambda f, n: f("a", n))
    check(cures.ROUND, before, tried(lambda f, n: f("a", n // 60)))
    check(cures.IGNORE, before, tried(lambda f, n: f("a", n), ignore=["now"]))


def test_an_object_with_a_timestamp(tried):
    before = tried(lambda f, n: f(Visitor(1, n)))
    check(cures.PASS_PARTS, before, tried(lambda f, n: f(Visitor(1, n).pk)))
    check(cures.OWN_KEY, before, tried(lambda f, n: f(KeyedVisitor(1, n))))


def test_a_dict_with_one_item_that_keeps_changing(tried):
    class Forwarded:
        def __init__(self, headers):
            self.headers = headers

        def __cache_key__(self):
            return {name: value for name, value in self.headers.items() if name != "request-id"}

    before = tried(lambda f, n: f({"accept": "text/html", "request-id": n}))
    check(cures.WRAPPER, before, tried(lambda f, n: f(Forwarded({"accept": "text/html", "request-id": n}))))


def test_a_vary_that_keeps_changing(tried):
    check(cures.CHECK_VARY, tried(vary=numbers.__next__), tried(vary=int))


def test_new_keys_without_samples(peers, tried, monkeypatch):
    monkeypatch.setattr("peerage._monitoring.diagnosis.observer.Observer.count_run", lambda _: False)
    check(cures.CHECK_ARGUMENTS, tried(lambda f, n: f("a", n)), tried(lambda f, n: f("a", n), ignore=["now"]))


def test_plain_keys_with_a_time(peers):
    timed = peers.cache("timed")
    steady = peers.cache("steady")
    for n in range(CALLS):
        timed.get_or_load(f"offers at {n}", search)
        steady.get_or_load("offers", search)
    check(cures.STEADY_KEYS, row_of(peers, "timed"), row_of(peers, "steady"))


@pytest.mark.moves_clock
def test_a_short_ttl(tried):
    def call(f, n):
        f()
        peerage.testing.advance(10)

    check(cures.MUCH_LONGER_TTL.format("ttl"), tried(call, ttl=1), tried(call, ttl=600))
    check(cures.TWICE_THE_TTL.format("ttl"), tried(call, ttl=9), tried(call, ttl=18))


def test_too_little_memory(stack, tried):
    def in_turn(f, n):
        for pk in range(30):
            f(pk)

    small = peerage.Peers(cache_bytes=1 << 20)
    stack.callback(small.close)
    check(
        cures.MORE_MEMORY,
        tried(in_turn, lambda pk: bytes(100_000), peers=small),
        tried(in_turn, lambda pk: bytes(100_000)),
        tried(in_turn, lambda pk: bytes(100), peers=small),
    )
    check(cures.STORE_LESS, tried(function=lambda: bytes(2 << 20), peers=small), tried(peers=small))


def test_wide_invalidations(tried):
    before = tried(lambda f, n: (f("a"), f.invalidate_all()))
    check(cures.NARROW_TAGS, before, tried(lambda f, n: (f("a"), f.invalidate("b"))))


def test_a_result_that_cannot_be_shared(tried):
    check(cures.PLAIN_VALUES, tried(function=lambda: object()), tried(function=lambda: {"pk": 1}))


@pytest.mark.parametrize(
    ("cure", "options"), [(cures.REMEMBER_ERROR, {}), (cures.STORE_LESS, {"expected": LookupError})]
)
def test_an_exception(tried, cure, options):
    assert cure in tried(function=fail, **options)["says"]
    assert tried(function=fail, negative_ttl="1h", **options)["runs"] == 1


def test_a_transaction_that_has_written(tried, stack):
    engine = pytest.importorskip("sqlalchemy").create_engine("sqlite://")
    stack.callback(engine.dispose)

    def count():
        return db.exec_driver_sql("select count(*) from t").scalar()

    def inside(f, n):
        db.exec_driver_sql("insert into t values (1)")
        f()
        db.rollback()

    def after_commit(f, n):
        db.exec_driver_sql("insert into t values (1)")
        db.commit()
        f()

    with engine.connect() as db:
        db.exec_driver_sql("create table t (n int)")
        db.commit()
        check(cures.AFTER_COMMIT, tried(inside, count), tried(after_commit, count))


def test_a_function_below_a_cached_caller(peers, cache, tried):
    inner = cache.cached(name="inner")(search)

    def call(f, n):
        for _ in range(5):
            f(n)

    with_inner = tried(call, lambda n: inner(n))
    without = tried(call, lambda n: search(n))
    check(cures.REMOVE_INNER, row_of(peers, "inner"), without)
    assert without["hits"] == with_inner["hits"]


def test_each_cure_of_a_costly_hit_spares_the_costly_step(cache, tried):
    def advice(part):
        counts = {"hits": 9, "runs": 1, "computed": 1, "timed": 1, part: 1.0}
        return {"hits": 0, "says": gain.describe_costly_hit(empty_row(Subject("c", "f", "function")) | counts)}

    results = []
    shared = tried(lambda f, n: results.append(f()), lambda: list(range(1000)), readonly=True)
    check(cures.READONLY, advice("copy_seconds"), shared)
    assert results[-1] is results[-2]
    check(cures.SMALLER_ARGUMENTS, advice("key_seconds"), tried(lambda f, n: f(1)))
    step = cache.cached(search)
    check(cures.LARGER_STEP, advice("fetch_seconds"), tried(function=lambda: [step(pk) for pk in range(3)]))
    assert step.definition.usage.totals().lookups == 3


def test_workers_with_other_code():
    def with_parameters(name, *parameters):
        for peers, parameter in zip(workers, parameters, strict=True):
            module = {"__name__": __name__}
            exec(f"def {name}({parameter}): return {parameter}", module)
            cached = peers.cache("c", ttl="1h").cached(module[name])
            for pk in range(CALLS):
                cached(pk)
        return row_of(workers[0], f"{__name__}.{name}")

    with peerage.testing.fleet(2, timeout=2) as workers:
        check(cures.SAME_CODE, with_parameters("mixed", "pk", "sku"), with_parameters("same", "sku", "sku"))
