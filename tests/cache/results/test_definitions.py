"""Tests what is part of a function's definition, and which calls an invalidation covers. All run in one process."""

import asyncio
import decimal
import functools
import itertools
import sys
import types
import uuid

import pytest

import peerage
from peerage.integrations.responses import ResponseCache

pytestmark = pytest.mark.quick

SOURCE = """
from __future__ import annotations
import dataclasses, typing
TTL, TAGS, CHANNEL, KEY = 60, ["a"], None, None

@dataclasses.dataclass
class Address:
    town: str

@cache.cached(KEY, ttl=TTL, tags=TAGS, channel=CHANNEL, **OPTIONS)  # first
def f(a, b=object()) -> list[User] | Undefined[int]:
    return "body"

@dataclasses.dataclass
class User:
    address: typing.Annotated[Address | None, object()]
"""


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Imports source code as a new worker would."""
    numbers, made = itertools.count(), []

    def load(source, release=None, has_file=True, **options):
        module = types.ModuleType("shop")
        module.path = tmp_path / f"{next(numbers)}.py"
        if has_file:
            module.path.write_text(source)
        made.append(peerage.Peers(release=release))
        module.cache, module.OPTIONS = made[-1].cache("c"), options
        monkeypatch.setitem(sys.modules, "shop", module)
        exec(compile(source, module.path, "exec"), vars(module))
        return module

    yield load
    for peers in made:
        peers.close()


def digest(module):
    assert module.f.key(1, 2).definition is not None
    return module.f.key(1, 2).definition


@pytest.mark.parametrize(
    "old, new, counts_for",
    [
        ('"body"', '"other"', 1),
        ("# first", "# second", 1),
        ("f(a,", "f(c,", 2),
        ("= 60", "= None", 2),
        ('["a"]', '["b"]', 2),
        ("], None,", '], "x",', 2),
        ("None, None", 'None, "{b}/{a}"', 2),
        ("town: str", "town: int", 2),
        ("town: str", "town: str; zip: str", 2),
        ("= 60", "= 61", 0),
        ("Address | None", "typing.Union[None, Address]", 0),
        ("import dataclasses", "\n\nimport dataclasses", 0),
    ],
)
def test_an_edit_counts_as_the_table_says(load, old, new, counts_for):
    assert old in SOURCE
    for row, options in enumerate([{}, {"version": 1}, {"name": "f"}]):
        assert (digest(load(SOURCE, **options)) != digest(load(SOURCE.replace(old, new), **options))) == (
            row < counts_for
        )


@pytest.mark.parametrize("options", [{}, {"version": 1}, {"name": "f"}])
def test_the_release_counts_for_every_function(load, options):
    assert len({digest(load(SOURCE, release, **options)) for release in (None, "a", "b", "a")}) == 3


def test_workers_agree_on_a_function_whose_options_are_computed_for_each_request(load):
    source = """
def request(user):
    @cache.cached(tags=[f"user:{user}"], ttl=user % 2 or None)
    def f(user):
        return "body"
    return f.key(user).definition
"""
    first, other, edited = load(source), load(source), load(source.replace("body", "other"))
    first.request(1), other.request(2), edited.request(1)
    assert first.request(4) == first.request(4) == other.request(3) != edited.request(4)


def test_a_default_factory_that_raises_stops_no_invalidation(cache):
    default = pytest.importorskip("pydantic").Field(default_factory=lambda: {}["request"])
    f = cache.cached(name="f")(lambda user=default: 1)
    assert f() and f.refresh() and f.invalidate().existed


def test_the_source_is_read_at_decoration(load):
    module = load(SOURCE)
    module.path.write_text(SOURCE.replace('"body"', '"of the next deploy"'))
    assert digest(module) == digest(load(SOURCE))


def test_without_source_the_rest_counts(load):
    first, edited, renamed = (
        digest(load(text, has_file=False))
        for text in (SOURCE, SOURCE.replace("body", "other"), SOURCE.replace("f(a,", "f(c,"))
    )
    assert first == edited != renamed


def test_a_result_with_seven_tags_is_not_cached_and_is_logged(load, caplog):
    f = load(SOURCE.replace('["a"]', 'list("abcdefg")'), "a release").f
    assert [f.lookup(1).tier, f.lookup(1).tier, f.lookup(2).tier] == ["load"] * 3
    assert caplog.text.count("no room to record its code") == 1


def test_a_stored_result_with_seven_tags_is_foreign(load):
    """Release 0.12.0 stored such results without a code fingerprint."""
    shop = load(SOURCE)
    shop.cache.set(shop.f.key(1), "of other code", tags=list("abcdefg"))
    assert shop.f(1) == "body"


@pytest.mark.parametrize(
    "write",
    [
        lambda c, key: c.set(key, "set"),
        lambda c, key: c.add(key, "set"),
        lambda c, key: c.set_many({key: "set"}),
        lambda c, key: asyncio.run(c.aset(key, "set")),
        lambda c, key: c.get_or_load(key, lambda: "set"),
        lambda c, key: type(c)(c._node, "another", None, (), True, {}).set(key, "set"),
    ],
)
def test_a_value_under_a_calls_key_takes_the_functions_stamp_and_tags(load, write):
    shop = load(SOURCE, "a release")
    write(shop.cache, shop.f.key(1))
    assert shop.f(1) == "set"
    shop.cache.invalidate_tag("a")
    assert shop.f(1) == "body"


@pytest.mark.slow
def test_an_overflow_of_marks_neither_drops_stamped_results_nor_revives_cleared_ones(cache):
    kept, cleared = (cache.cached(name=name)(lambda: 1) for name in ("kept", "cleared"))
    kept(), cleared(), cleared.invalidate_all()
    for number in range(66_000):
        cache.invalidate_tag(str(number))
    assert [kept.lookup().tier, cleared.lookup().tier] == ["local", "load"]


def test_invalidate_all_reaches_every_object_long_keys_and_a_running_load(cache):
    class Shop(str):
        __slots__ = ()

        @cache.cached(name="offers")
        def offers(self, clears=False):
            return clears and bool(self.offers.invalidate_all())

    shops, neighbour = [Shop("a"), Shop("b" * 2000)], cache.cached(name="offers2")(lambda: 1)
    neighbour(), cache.set("offers", 1)
    for clear in shops[0].offers.invalidate_all, lambda: asyncio.run(Shop.offers.ainvalidate_all()):
        assert [shop.offers.lookup().tier for shop in shops * 2] == ["load", "load", "local", "local"]
        clear()
    assert [shops[0].offers.lookup(True).tier for _ in range(2)] == ["load", "load"]
    assert neighbour.lookup().tier == "local" and cache.get("offers") == 1


@pytest.mark.parametrize("vary", [(), lambda: "en"])
def test_only_invalidate_leaves_its_caches_version(peers, vary):
    caches = [peers.cache("c", version=version, vary=vary) for version in (None, 1, 2)]
    functions = [cache.cached(name="f", tags=["t"])(lambda text: 1) for cache in caches]
    text = "long" * 500
    assert [f.lookup(text).tier for f in functions] == ["load"] * 3
    caches[2].delete(functions[2].key(text)), caches[2].invalidate_tag("t"), caches[2].clear()
    assert [f.lookup(text).tier for f in functions] == ["local", "local", "load"]
    for function in functions:
        function.invalidate(text)
        assert [f.lookup(text).tier for f in functions] == ["load"] * 3


@pytest.mark.parametrize(
    "hint, value, other",
    [
        (int, 7, "7"),
        ("int | None", 7, "7"),
        (int | str, 7, "7"),
        (float, 7.5, "7.5"),
        (uuid.UUID, uuid.UUID(int=10), str(uuid.UUID(int=10))),
        ("Decimal", decimal.Decimal("1.50"), "1.50"),
    ],
)
def test_an_invalidation_covers_an_annotated_id_and_its_text(cache, caplog, hint, value, other):
    @cache.cached
    def f(pk: hint, page: int):
        return pk

    @cache.cached_many
    def many(ids: list[int]):
        return dict.fromkeys(ids, 1)

    for called, named in (value, other), (other, value):
        f(called, 1), f(called, 2)
        f.invalidate(named, page="1")
        assert [f.lookup(called, page).tier for page in (1, 2)] == ["load", "local"]
    many([7, 8])
    many.invalidate(["7"])
    many([7, 8])
    assert many.cache_info().local == 1 and not caplog.messages


def test_an_omitted_default_without_a_key_is_logged_once(cache, caplog):
    f = cache.cached(name="f")(lambda shop, user=sys.stdout: 1)
    f(1), f.invalidate(1, "ann")
    assert not caplog.text
    f.invalidate(1), f.invalidate(2)
    assert caplog.text.count("without 'user', whose default has no key") == 1


def test_invalidate_also_deletes_the_call_with_a_declared_default(cache, caplog):
    field = pytest.importorskip("pydantic").Field
    first, empty, required = field(1), field(default_factory=list), field()
    f = cache.cached(name="f")(lambda shop=required, page=first, sizes=empty: 1)
    calls = [(1,), (1, 1, []), (1, 2, [])]
    assert [f(*call) for call in calls] and f.invalidate(shop=1).existed and not caplog.text
    assert [f.lookup(*call).tier for call in calls] == ["load", "load", "local"]
    f.invalidate()
    assert [f.lookup(*call).tier for call in calls] == ["load"] * 3 and not caplog.text


@pytest.mark.parametrize("function", [lambda db, page=1: 1, lambda db, /, page=1: 1])
def test_ignored_arguments_may_be_left_out_if_the_others_are_named(cache, function):
    posts = cache.cached(name="posts", ignore=["db"])(function)
    assert posts.key(page=2) == posts.key(None, 2) and posts.key(2) == posts.key(None, 1)
    assert posts(None, 2) and posts.invalidate(page=2).existed
    with pytest.raises(TypeError, match="db"):
        posts.refresh(page=2)


def retried(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@pytest.mark.parametrize("binding", [lambda function: function, classmethod])
@pytest.mark.parametrize("args, kwargs", [((7, 2), {}), ((7,), {"page": 2}), ((), {"user": 7, "page": 2})])
def test_a_method_below_another_decorator_is_invalidated(cache, caplog, binding, args, kwargs):
    runs = itertools.count()

    class Service:
        @binding
        @retried
        @cache.cached(name="orders", ignore=["self"])
        def orders(self, user: int, page: int = 1):
            return next(runs)

    service = Service()
    assert [service.orders(7, 2), service.orders(7, 1)] == [0, 1]
    assert service.orders.invalidate(*args, **kwargs).existed
    assert [service.orders(7, 2), service.orders(7, 1)] == [2, 1] and not caplog.text


@pytest.mark.parametrize("use", ["refresh", "key", "lookup"])
def test_a_method_that_lacks_the_object_in_its_key_is_logged_once(cache, caplog, use):
    class Service:
        def __cache_key__(self):
            return "shop"

        @retried
        @cache.cached
        def orders(self, user, page=1):
            return user

    service = type("Child", (Service,), {})()
    assert service.orders(7, 2) and service.orders.invalidate(service, 7, 2).existed and not caplog.text
    with pytest.raises(TypeError, match="user"):
        getattr(service.orders, use)(7)
    assert "stands above `cached`" in caplog.text
    getattr(service.orders, use)(8, 2)
    assert caplog.text.count("Service for 'self', so another call may be meant") == 1
    service.orders(7, 2)
    service.orders.invalidate(7, 2)
    assert type(service).orders.lookup(service, 7, 2).tier == "load"


def test_an_invalidation_does_not_fail_for_a_tag(cache):
    class Shop:
        def __cache_key__(self):
            return 1

        def __format__(self, spec):
            return self.name

    assert not cache.cached(name="f", tags=["{shop}"])(lambda shop: 1).invalidate(Shop()).existed


def test_a_refresh_leaves_the_other_versions_of_its_process(peers):
    functions = [peers.cache("c", version=version).cached(name="f")(lambda: 1) for version in (None, 1, 2)]
    assert [f.refresh() for f in functions] and [f.lookup().tier for f in functions] == ["local"] * 3


@pytest.mark.parametrize("call", [lambda c, f: c.get_or_set("k", f), lambda c, f: asyncio.run(c.aget_or_set("k", f))])
def test_get_or_set_replaces_a_value_that_it_cannot_decode(peers, cache, call):
    peers.cache("c", pickle=True).set("k", types.SimpleNamespace())
    numbers = itertools.count()
    assert [call(cache, numbers.__next__) for _ in range(3)] == [0, 0, 0]


def test_a_response_belongs_to_its_release_and_a_set_value_beside_it_does_not(peers, cache):
    runs = []

    async def app(scope, receive, send):
        runs.append(1)
        headers = [(b"cache-control", b"max-age=600"), (b"content-length", b"0")]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": b""})

    cached = ResponseCache(app, cache)
    cache.set("http", "kept")
    for release in "aabb":
        peers._node.stamps.renew(release, is_shared=False)
        scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []}
        asyncio.run(cached(scope, None, lambda message: asyncio.sleep(0)))
    assert len(runs) == 2 and cache.get("http") == "kept"
