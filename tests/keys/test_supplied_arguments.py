"""A call runs uncached if a decorator below `cached` supplies an argument that `ignore` does not name."""

import asyncio
import contextvars
import functools
import inspect
import math

import pytest
import wrapt

pytestmark = pytest.mark.quick

current = contextvars.ContextVar("user")
USERS = ["ann", "bob"] * 2


def by_keyword(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, user=current.get(), **kwargs)

    return call


def by_position(function):
    @functools.wraps(function)
    def call(page):
        return function(page, current.get())

    return call


def by_item(function, name="user"):
    @functools.wraps(function)
    def call(*args, **kwargs):
        if name not in kwargs:
            kwargs[name] = current.get()
        return function(*args, **kwargs)

    return call


def by_setdefault(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        found = current.get()
        kwargs.setdefault("user", found)
        return function(*args, **kwargs)

    return call


def by_merging(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        merged = dict(user=current.get()) | kwargs  # noqa: C408
        return function(*args, **merged)

    return call


def by_providers(function):
    providers = {"user": current.get}

    @functools.wraps(function)
    def call(*args, **kwargs):
        kwargs.update({name: provide() for name, provide in providers.items()})
        return function(*args, **kwargs)

    return call


def by_own_parameter(function):
    @functools.wraps(function)
    def call(page, user=None):
        user = user or current.get()
        return function(page, user)

    return call


def by_fallback(function):
    @functools.wraps(function)
    def call(page, user=None):
        return function(page, user or current.get())

    return call


def by_binding(function):
    signature = inspect.signature(function)

    @functools.wraps(function)
    def call(*args, **kwargs):
        bound = signature.bind_partial(*args, **kwargs)
        bound.arguments["user"] = current.get()
        return function(*bound.args, **bound.kwargs)

    return call


class Provide:
    __module__ = "dependency_injector.wiring"


def by_markers(function):
    def resolve(kwargs):
        return {"user": current.get(), **kwargs}

    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, **resolve(kwargs))

    return call


def marked(page, user=Provide(), limit=10):  # noqa: B008
    return user


def by_signature(function):
    call = functools.wraps(function)(lambda page: function(page, current.get()))
    call.__signature__ = inspect.signature(lambda page: None)
    return call


def by_lambda(function):
    return functools.wraps(function)(lambda *args: function(*args, current.get()))


def by_appending(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, current.get(), **kwargs)

    return call


def without_wraps(function):
    def call(*args, **kwargs):
        return function(*args, user=current.get(), **kwargs)

    return call


def appending_without_wraps(function):
    def call(*args):
        return function(*args, current.get())

    return call


def passing_without_wraps(function):
    def call(*args, **kwargs):
        return function(*args, **kwargs)

    return call


@wrapt.decorator
def by_wrapt(wrapped, instance, args, kwargs):
    return wrapped(*args, user=current.get(), **kwargs)


@wrapt.decorator
def prepending_by_wrapt(wrapped, instance, args, kwargs):
    return wrapped(current.get(), *args, **kwargs)


@wrapt.decorator
def passing_by_wrapt(wrapped, instance, args, kwargs):
    return wrapped(*args, **kwargs)


class Passing:
    def __init__(self, function):
        functools.update_wrapper(self, function)
        self.function, self.provide = function, current.get

    def __call__(self, *args, **kwargs):
        return self.function(*args, **kwargs)


class ByClass(Passing):
    def __call__(self, *args, **kwargs):
        return self.function(*args, user=self.provide(), **kwargs)


def normalizing(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        kwargs = {name: repr(value) for name, value in kwargs.items()}
        user = kwargs.pop("user", "nobody")
        return function(*args, user=str(user), **kwargs)

    return call


def optional(page, user=None):
    return user


def required(page, user):
    return user


def leading(user, page=1):
    return user


def limited(page, user=None, limit=10):
    return user


def variable(page, **more):
    return more["user"]


SUPPLIERS = by_keyword, by_position, by_item, by_setdefault, by_merging, by_providers, by_signature
SUPPLIERS += by_appending, without_wraps, appending_without_wraps, by_wrapt, ByClass, by_binding
CASES = [
    *((supply, function) for supply in SUPPLIERS for function in (optional, required)),
    *((supply, variable) for supply in (by_keyword, by_item, by_setdefault, by_merging)),
    (by_own_parameter, optional),
    (by_fallback, optional),
    (by_markers, marked),
    (by_lambda, required),
    (by_appending, limited),
    (prepending_by_wrapt, leading),
    (passing_without_wraps, by_keyword(optional)),
    (passing_without_wraps, without_wraps(optional)),
    (Passing, by_appending(optional)),
]


def visits(function):
    return [current.set(user) and function() for user in USERS]


@pytest.mark.parametrize(("supply", "function"), CASES)
def test_each_caller_gets_their_own_result_until_the_advice_is_followed(peers, supply, function, caplog):
    orders = peers.cache("c").cached(supply(function))
    assert visits(lambda: orders(1)) == USERS
    [line] = caplog.messages
    assert "a decorator supplies its argument 'user'" in line and line.endswith('ignore=["user"]')
    assert line in peers.explain(orders.key(1)).uncached
    shared = peers.cache("d").cached(ignore=["user"])(supply(function))
    assert visits(lambda: shared(1)) == ["ann"] * 4


@pytest.mark.parametrize("dependent", [None, False])
def test_that_holds_for_each_kind_of_call_and_for_its_callers(cache, dependent):
    def many(pages, user=None):
        return dict.fromkeys(pages, user)

    async def later(page, user=None):
        return user

    @functools.wraps(later)
    async def supplying(*args, **kwargs):
        return await later(*args, **kwargs, user=current.get())

    of_list, awaited = cache.cached_many(by_keyword(many)), cache.cached(supplying)
    for number, call in enumerate([lambda: of_list([1])[1], lambda: asyncio.run(awaited(1))]):
        assert visits(call) == visits(cache.cached(name=f"outer{number}", dependent=dependent)(call)) == USERS


@pytest.mark.parametrize("wrap", [passing_without_wraps, passing_by_wrapt, Passing])
def test_a_decorator_that_adds_nothing_costs_no_hits(cache, wrap):
    orders = cache.cached(wrap(optional))
    assert [orders.lookup(1).tier for _ in range(2)] == ["load", "local"]


def test_a_function_that_passes_its_options_to_a_helper_is_no_decorator(cache):
    from os.path import relpath

    def fetch(client, path, **options):
        return path

    @cache.cached
    def with_sibling(path, **options):
        return fetch(current, path, **options)

    @cache.cached
    def with_import(path, **options):
        return relpath(USERS[0] + path, **options)

    for function in with_sibling, with_import:
        assert [function.lookup("/a").tier for _ in range(2)] == ["load", "local"]


def test_a_wrapper_that_converts_an_argument_of_its_caller_costs_no_hits(cache):
    @functools.wraps(optional)
    def converting(page, *args):
        return optional(math.floor(page), *args)

    assert [cache.cached(name="a")(converting).lookup(1).tier for _ in range(2)] == ["load", "local"]


def test_an_ignored_argument_in_front_does_not_hide_the_one_of_the_caller(cache):
    page_of = cache.cached(ignore=["user"])(prepending_by_wrapt(lambda user, page=1: page))
    assert visits(lambda: [page_of(2), page_of(3), page_of()]) == [[2, 3, 1]] * 4


def test_an_argument_that_comes_from_the_caller_costs_no_hits(cache):
    passed, normalized = cache.cached(name="a")(by_item(optional)), cache.cached(name="b")(normalizing(optional))
    assert [passed.lookup(1, user="ann").tier for _ in range(2)] == ["load", "local"]
    assert [normalized.lookup(1).tier for _ in range(2)] == ["load", "local"]
