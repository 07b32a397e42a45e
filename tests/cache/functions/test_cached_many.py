"""`cached_many` in one process. fleet/test_loads.py has several."""

import asyncio
import collections
import contextlib
import contextvars
import dataclasses
import inspect
import itertools
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import DEADLINE_S, until
from rig.workers import until_waiting

import peerage
import peerage.testing

pytestmark = pytest.mark.quick


@dataclasses.dataclass
class User:
    number: int
    shop: int


class Table:
    """Calls a plain or an async function of ids. `answer(ids)` is its body, and `runs` has the ids of each run."""

    def __init__(self, cache, is_async, options):
        self.runs, self.is_async = [], is_async
        self.answer = lambda ids: {pk: f"row {pk}" for pk in ids if pk != 404}

        def rows(ids, shop=1):
            self.runs.append(list(ids))
            return self.answer(ids)

        async def arows(ids, shop=1):
            return rows(ids)

        self.function = cache.cached_many(**options)(arows if is_async else rows)

    def __call__(self, *args, **kwargs):
        result = self.function(*args, **kwargs)
        return asyncio.run(result) if self.is_async else result

    def invalidate(self, *args, **kwargs):
        if self.is_async:
            return asyncio.run(self.function.ainvalidate(*args, **kwargs))
        return self.function.invalidate(*args, **kwargs)

    def raises(self, error):
        def answer(ids):
            raise error

        self.answer = answer


@pytest.fixture(params=[False, True], ids=["plain", "async"])
def table(request, cache):
    return lambda cache=cache, **options: Table(cache, request.param, options)


def test_it_runs_with_the_missing_ids_and_keeps_the_callers_order(table):
    rows = table()
    assert list(rows([3, 404, 1, 3]).items()) == [(3, "row 3"), (1, "row 1")]
    assert list(rows(iter([2, 1, 404, 5, 3]))) == [2, 1, 5, 3]
    assert list(rows(shop=1, ids=(5, 1))) == [5, 1]
    assert rows([]) == {}
    rows([1], 2)
    assert rows.runs == [[3, 404, 1], [2, 5], [1]]
    assert (rows.function.cache_info().local, rows.function.cache_info().load) == (5, 6)
    assert inspect.iscoroutinefunction(rows.function) == rows.is_async


def test_empty_values_are_present_and_ids_that_nobody_asked_for_are_dropped(table):
    rows = table()
    rows.answer = lambda ids: ids.clear() or collections.defaultdict(list, {1: None, 2: (), 9: "extra"})
    assert rows([1, 2, 3]) == rows([1, 2, 3]) == {1: None, 2: ()}
    rows([9])
    assert rows.runs == [[1, 2, 3], [9]]


@pytest.mark.parametrize("vary", [(), lambda: "de"], ids=["fixed", "varying"])
@pytest.mark.parametrize("pk", [2, "a/b=c", "long" * 400, (1, "x")], ids=["int", "text", "hashed", "tuple"])
def test_each_kind_of_invalidation_reaches_one_id(table, peers, vary, pk):
    cache = peers.cache("v", vary=vary)
    rows = table(cache, tags=["row:{ids}"], channel="of:{ids}")
    rows([1, pk], shop=7)
    for invalidate in (
        lambda: rows.invalidate([pk], shop=7),
        lambda: cache.invalidate_tag(f"row:{pk}"),
        lambda: cache.invalidate_channel(f"of:{pk}"),
        lambda: rows.invalidate([]),
        rows.function.invalidate_all,
    ):
        invalidate()
        rows([1, pk], 7)
    assert rows.runs == [[1, pk], [pk], [pk], [pk], [1, pk]]


def test_an_id_that_is_invalidated_during_the_run_is_not_stored(table):
    rows = table()
    rows.answer = lambda ids: rows.function.invalidate([2]) and dict.fromkeys(ids)
    rows([1, 2])
    rows([1, 2])
    assert rows.runs == [[1, 2], [2]]


def test_methods_and_annotated_classes(cache):
    class Shop:
        @cache.cached_many(ignore=["self"])
        def users(self, ids: list[int], shop: int) -> dict[int, User]:
            return {pk: User(pk, shop) for pk in ids}

        @cache.cached_many(ignore=["cls"])
        @classmethod
        def names(cls, *, ids):
            return dict.fromkeys(ids, cls.__name__)

    Shop().users([1, 2], 7)
    Shop().users.invalidate([2], 7)
    assert Shop().users([1, 2], 7) == {1: User(1, 7), 2: User(2, 7)}
    assert Shop.users.cache_info().local == 1
    assert Shop.names(ids=[1]) == {1: "Shop"}


def test_it_shares_nothing_with_a_cached_function_of_its_name(table, cache):
    cache.cached(name="rows")(lambda ids, shop=1: ("one", "row"))(1)
    assert table(name="rows")([1]) == {1: "row 1"}


@pytest.mark.parametrize("ids", ["123", b"123", bytearray(b"1"), 7, None, [[1]], [object()]])
def test_what_is_no_list_of_ids_is_refused(table, ids):
    rows = table()
    for use in rows, rows.invalidate:
        with pytest.raises(TypeError, match="'ids'"):
            use(ids)
    assert not rows.runs


@pytest.mark.parametrize("result", [None, ["a"], peerage.Loaded({1: "a"})])
def test_a_result_that_is_no_mapping_is_refused_and_stores_nothing(table, peers, result):
    rows = table(negative_ttl=60)
    rows.answer = lambda ids: result
    with pytest.raises(TypeError, match="must return a mapping"):
        rows([1, 2])
    assert peers.stats()["entries"] == 0
    rows.answer = dict.fromkeys
    assert rows([1]) == {1: None}


def test_what_it_cannot_support_is_refused_at_decoration(cache, peers):
    for name, value in {"at_owner": True, "around": dict, "early": 1, "nonsense": 1}.items():
        with pytest.raises(TypeError, match=name):
            cache.cached_many(**{name: value})
    with pytest.raises(TypeError, match="early"):
        peers.cache("e", ttl=60, early=5).cached_many()
    for function in (lambda: {}), (lambda *ids: {}), (lambda self: {}):
        with pytest.raises(TypeError, match="list of ids"):
            cache.cached_many(function)
    with pytest.raises(ValueError, match="can't be ignored"):
        cache.cached_many(ignore=["ids"])(lambda ids: {})


@pytest.mark.parametrize("name", [5, b"rows"])
def test_a_name_that_is_no_text_is_refused_as_by_cached(cache, name):
    with pytest.raises(TypeError) as of_cached:
        cache.cached(name=name)(lambda pk: pk)
    with pytest.raises(TypeError) as of_many:
        cache.cached_many(name=name)(lambda ids: {})
    assert str(of_many.value) == str(of_cached.value)


def test_ids_of_another_type_in_the_result_are_found_by_their_text(table):
    rows = table()
    rows.answer = lambda ids: {int(pk): pk for pk in ids if pk != "8"}
    assert rows(["7", "8"]) == rows(["7", "8"]) == {"7": "7"}


def test_only_values_that_are_not_shared_run_again(table):
    rows, lock = table(), threading.Lock()
    rows.answer = lambda ids: {1: peerage.Loaded("a", ttl=60), 2: peerage.Loaded("b", shared=False), 3: lock}
    assert rows([1, 2, 3]) == rows([1, 2, 3]) == {1: "a", 2: "b", 3: lock}
    assert rows.runs == [[1, 2, 3], [2, 3]]


@pytest.mark.parametrize(("negative_ttl", "runs"), [(0, 2), (60, 1)])
def test_an_error_is_kept_only_for_its_negative_ttl(table, negative_ttl, runs):
    rows = table(negative_ttl=negative_ttl)
    rows.raises(OSError("down"))
    for _ in range(2):
        with pytest.raises(OSError, match="down"):
            rows([1, 2])
    assert len(rows.runs) == runs


def test_a_stop_iteration_keeps_its_class(cache):
    with pytest.raises(StopIteration):
        cache.cached_many(lambda ids: next(iter(())))([1])


def test_stale_results_hide_a_failure_if_each_id_has_one_but_no_expected_exception(table):
    rows = table(ttl=0.01, stale=600, expected=LookupError)
    rows([1, 404])
    time.sleep(0.03)
    rows.raises(OSError())
    assert rows([1, 404]) == {1: "row 1"}
    for ids, error in ([1, 2], OSError), ([1, 404], KeyError), ([1], OSError):
        rows.raises(error())
        with pytest.raises(error):
            rows(ids)


def test_an_expected_exception_of_a_list_is_not_kept_for_its_ids(table):
    rows = table(negative_ttl=60, expected=KeyError)
    rows.answer = lambda ids: {pk: {1: "a"}[pk] for pk in ids}
    with pytest.raises(KeyError):
        rows([1, 2])
    assert rows([1]) == {1: "a"}


def test_bypass_verify_and_a_closed_node(table, peers):
    rows = table()
    rows([1])
    with peerage.bypass():
        assert list(rows([1, 2])) == [1, 2]
    with peerage.testing.verify():
        rows([1, 2])
        assert rows.runs == [[1], [1, 2], [2], [1]]
        rows.answer = dict.fromkeys
        with pytest.raises(AssertionError, match="row 1"):
            rows([1])
    peers.close()
    assert rows([1, 3]) == {1: "row 1", 3: None}


def test_a_long_list_runs_in_parts(table):
    rows = table()
    assert list(rows(range(1000, 11_005))) == list(range(1000, 11_005))
    assert list(map(len, rows.runs)) == [10_000, 5]


@pytest.mark.parametrize("fails", [False, True])
def test_a_caller_runs_its_own_ids_before_it_waits_and_takes_over_after_a_failure(table, peers, fails):
    rows, gate = table(load_timeout=3600), threading.Event()

    def answer(ids):
        if 1 in ids and gate.wait(DEADLINE_S) and fails:
            raise OSError
        return dict.fromkeys(ids)

    rows.answer = answer
    with ThreadPoolExecutor() as pool:
        first = pool.submit(rows, [1, 2, 3])
        until(lambda: rows.runs)
        second = pool.submit(rows, [3, 4, 2])
        until_waiting([peers], 6)  # it has claimed both twice, and waits
        assert rows.runs == [[1, 2, 3], [4]]
        gate.set()
        assert list(second.result()) == [3, 4, 2]
    assert isinstance(first.exception(), OSError) == fails
    assert sorted(pk for run in rows.runs[2:] for pk in run) == [2, 3] * fails


@pytest.mark.parametrize("option", ["timeout", "load_timeout"])
def test_a_run_that_hangs_holds_nobody_beyond_the_timeouts(table, option):
    rows, gate = table(**{option: 0.05}), threading.Event()
    rows.answer = lambda ids: (1 not in ids or gate.wait(DEADLINE_S)) and dict.fromkeys(ids)
    with ThreadPoolExecutor() as pool:
        pool.submit(rows, [1, 2])
        until(lambda: rows.runs)
        error = pool.submit(rows, [2]).exception()
        gate.set()
    assert isinstance(error, peerage.LoadTimeout) if option == "timeout" else error is None


def test_a_long_list_behind_a_run_that_hangs_is_run_in_one_go(table):
    rows, may_end = table(load_timeout=1), threading.Event()
    rows.answer = lambda ids: (len(rows.runs) > 1 or may_end.wait(DEADLINE_S)) and dict.fromkeys(ids, len(rows.runs))
    with ThreadPoolExecutor(1) as thread:
        thread.submit(rows, range(5000))
        until(lambda: rows.runs)
        found = rows(range(5000))
        runs = len(rows.runs)
        assert (len(found), rows(range(5000)), len(rows.runs)) == (5000, found, runs)
        may_end.set()
    assert runs <= 3  # a batch waits for 1,024 ids at a time


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("is_list", [True, False])
def test_an_exception_at_any_step_of_a_miss_leaves_no_load_behind(cache, is_list):
    """A signal's handler may raise at any call of a function, and when one of C returns."""
    single = cache.cached(name="one", timeout=5)(lambda shop: 1)
    many = cache.cached_many(name="many", timeout=5)(lambda ids, shop: dict.fromkeys(ids))
    call = (lambda shop: many([1, 2, 3], shop)) if is_list else single

    def interrupt(frame, event, _):
        is_ours = frame.f_globals.get("__name__", "").startswith("peerage.")
        if event in ("call", "c_return") and is_ours and next(events) == step:
            raise KeyboardInterrupt

    call(-1)
    with ThreadPoolExecutor(1) as other:
        for step in itertools.count():
            events = itertools.count()
            with contextlib.suppress(KeyboardInterrupt):
                sys.setprofile(interrupt)
                contextvars.copy_context().run(call, step)
            sys.setprofile(None)
            assert other.submit(call, step).result()
            if next(events) <= step:
                break
    assert step > 30


def test_a_run_may_ask_for_ids_that_it_holds(cache):
    @cache.cached_many(load_timeout=3600)
    async def depths(ids):
        above = await depths([number - 1 for number in ids if number])
        return {number: above[number - 1] + 1 if number else 0 for number in ids}

    assert asyncio.run(depths([1, 2, 3])) == {1: 1, 2: 2, 3: 3}


def test_two_runs_that_need_each_others_ids_end(table):
    posts, users, barrier = table(load_timeout=3600), table(load_timeout=3600), threading.Barrier(2)

    def asks(other):
        def answer(ids):
            if 1 in ids:
                barrier.wait(DEADLINE_S)
                pool.submit(contextvars.copy_context().run, other, [2]).result()
            return dict.fromkeys(ids)

        return answer

    posts.answer, users.answer = asks(users), asks(posts)
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(lambda rows: list(rows([1, 2])), (posts, users))) == [[1, 2]] * 2


def test_options_count_beside_the_function(cache):
    rows = {1: "old"}
    users = cache.cached_many(lambda ids: rows, name="users", tags=["user:{ids}"])
    assert users([1]) == {1: "old"}
    rows[1] = "new"
    cache.invalidate_tag("user:1")
    assert users([1]) == {1: "new"}
