"""Below a decorator with its own defaults, each spelling of a call has its own key. All are invalidated together."""

import asyncio
import functools
import itertools
import logging

import pydantic
import pytest

from peerage._monitoring.typed_keys import make_key

pytestmark = pytest.mark.quick

CZECH = {"language": "cs"}


def by_setdefault(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        kwargs.setdefault("language", "cs")
        return function(*args, **kwargs)

    return call


def by_own_default(function):
    @functools.wraps(function)
    def call(pk, language="cs", page=1):
        return function(pk, language, page)

    return call


def by_merging(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, **{**CZECH, **kwargs})

    return call


def by_helper(function):
    def complete(given):
        given.update(CZECH | given)

    @functools.wraps(function)
    def call(*args, **kwargs):
        complete(kwargs)
        return function(*args, **kwargs)

    return call


def by_partial(function):
    return functools.update_wrapper(functools.partial(function, **CZECH), function)


def by_lambda(function):
    return functools.wraps(function)(lambda *args, **kwargs: function(*args, **CZECH | kwargs))


def logged(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        logging.getLogger("shop").debug(f"{function.__name__} %s {kwargs}", args)
        return function(*args, **kwargs)

    return call


def title_in(pk, language="en", page=1):
    return language


FILLING = [by_setdefault, by_merging, by_helper, by_partial, by_lambda, lambda inner: logged(by_merging(inner))]


@pytest.mark.parametrize("wrap", [*FILLING, by_own_default])
def test_the_default_of_a_decorator_is_not_that_of_the_function(cache, wrap):
    title = cache.cached(wrap(title_in))
    assert [title(7), title(7, language="en"), title(7, page=1), title.lookup(7).tier] == ["cs", "en", "cs", "local"]


def test_a_decorator_may_have_its_default_under_another_name(cache):
    @cache.cached
    @functools.wraps(title_in)
    def title(pk, lang="cs"):
        return title_in(pk, lang)

    assert [title(7), title(7, "en")] == ["cs", "en"]


@pytest.mark.parametrize("wrap", [lambda inner: inner, logged, functools.cache, pydantic.validate_call])
def test_below_a_decorator_that_only_passes_on_all_spellings_share_a_result(cache, wrap):
    title = cache.cached(wrap(title_in))
    assert title.key(7) == title.key(7, "en") == title.key(page=1, pk=7)


SPELLINGS = [{}, {"language": "en"}, {"page": 1}, {"language": "en", "page": 1}]


@pytest.mark.parametrize("options", [{}, {"channel": "titles"}])
@pytest.mark.parametrize("pk", [7, "long" * 100, "hashed" * 300], ids=["short", "long", "hashed"])
@pytest.mark.parametrize("spelling", SPELLINGS)
def test_an_invalidation_reaches_each_spelling_and_nothing_else(cache, options, pk, spelling):
    title = cache.cached(**options)(by_merging(title_in))
    cache.set("motd", "stays", **options)
    for invalidate in title.invalidate, lambda *args, **kwargs: asyncio.run(title.ainvalidate(*args, **kwargs)):
        for kwargs in (*SPELLINGS, {"page": 2}):
            title(pk, **kwargs)
        assert invalidate(pk, **spelling).existed
        assert [title.lookup(pk, **kwargs).tier for kwargs in (*SPELLINGS, {"page": 2})] == ["load"] * 4 + ["local"]
    assert cache.get("motd", **options) == "stays"


@pytest.mark.parametrize("options", [{}, {"channel": "all"}])
def test_a_call_with_many_defaults_is_invalidated_too(cache, options):
    wide = eval(f"lambda language='en', {', '.join(f'p{at}=0' for at in range(40))}: 1", globals())
    cached = cache.cached(name="wide", **options)(by_merging(wide))
    cached(p3=0, p39=0), cached(p1=1, p2=0)
    cache.set("motd", "stays", **options)
    for renew, spelling in itertools.product((cached.invalidate, cached.refresh), ({}, {"p20": 0})):
        renew(**spelling)
        assert cached.lookup(**spelling).tier == ("load" if renew is cached.invalidate else "local")
        assert cached.lookup(p3=0, p39=0).tier == "load"
    assert (cache.get("motd", **options), cached.lookup(p1=1, p2=0).tier) == ("stays", "local")


@pytest.mark.parametrize("options", [{}, {"channel": "titles"}])
@pytest.mark.parametrize(
    "renew",
    [
        lambda cache, title: cache.delete(title.key(7)),
        lambda cache, title: cache.delete_many([title.key(7)]),
        lambda cache, title: asyncio.run(cache.adelete(title.key(7))),
        lambda cache, title: title.refresh(7),
        lambda cache, title: cache.set(title.key(7), "new"),
        lambda cache, title: asyncio.run(cache.aset_many({title.key(7): "new"})),
    ],
)
@pytest.mark.parametrize("vary", [(), str])
def test_a_write_or_refresh_of_one_spelling_reaches_all(peers, options, renew, vary):
    cache = peers.cache("c", ttl=60, vary=vary)
    title = cache.cached(**options)(by_merging(title_in))
    title(7, page=1), title(8)
    renew(cache, title)
    assert title.lookup(7, page=1).tier == "load"
    assert title.lookup(8).tier == "local" or (vary and options)  # with both, the whole channel is deleted


@pytest.mark.parametrize("filled", [{}, {"page": 1}])
def test_the_owner_leaves_out_what_a_decorator_supplies(cache, filled):
    @functools.wraps(title_in)
    def title(*args, **kwargs):
        return title_in(*args, language="cs", **kwargs)

    signature = cache.cached(title).definition.signature
    args, kwargs = signature.arguments(signature.write(7, **filled))
    assert title(*args, **kwargs) == "cs"


@pytest.mark.parametrize("call", [(7,), (7, "en"), (7, "en", 2), (7, "de")])
def test_the_owner_passes_no_keyword_to_a_decorator_that_takes_none(cache, call):
    @functools.wraps(title_in)
    def title(*args):
        return title_in(*args)

    signature = cache.cached(title).definition.signature
    args, kwargs = signature.arguments(signature.write(*call))
    assert title(*args, **kwargs) == title(*call)


def test_c_and_python_write_the_same_spellings(cache):
    title = cache.cached(by_merging(title_in))
    for kwargs in (*SPELLINGS, {"page": True}, {"page": 1.0}, {"page": 10}, {"language": ""}):
        assert title.key(7, **kwargs) == title.definition.signature.write(7, **kwargs)


def test_a_typed_key_skips_the_parameter_that_a_decorator_supplies(peers):
    def stock(db, code: str): ...

    @peers.cache().cached(name="stock")
    @functools.wraps(stock)
    def supplied(*args):
        return stock(None, *args)

    assert make_key(peers._node, ["stock", "123"]) == supplied.key("123")
