"""Tests the rules of docs/data/tenants.md, in one process."""

import asyncio
import contextlib
import contextvars
import functools
import hashlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import django_site  # noqa: F401
import pytest
from asgiref.local import Local
from asgiref.sync import ThreadSensitiveContext, async_to_sync, sync_to_async
from django.core.cache import cache as django_cache
from django.db import connection, transaction
from django.http import HttpResponse
from django.test import RequestFactory, override_settings
from django.utils import timezone, translation

import peerage.testing
from peerage._adapters.django import request_thread
from peerage._base.warn_once import warn_once
from peerage._keys.vary.thread_free import is_thread_free
from peerage.integrations.django import PeerageCache, cache_page, cached, cached_many

pytestmark = pytest.mark.quick

BACKEND = "peerage.integrations.django.PeerageCache"
local, variable = threading.local(), contextvars.ContextVar("tenant", default="public")


def schema():
    """Return the tenant as django-tenants keeps it. An event loop's connection differs from the request thread's."""
    return getattr(connection, "schema_name", "public")


@contextlib.contextmanager
def schema_context(name):
    before, connection.schema_name = schema(), name
    try:
        yield
    finally:
        connection.schema_name = before


def keyed_by(tenant, **others):
    return override_settings(
        CACHES={"default": {"BACKEND": BACKEND, "KEY_FUNCTION": lambda key, *_: f"{tenant()}:{key}"}, **others}
    )


def in_request(view, tenant=None):
    """Run an async view as Django's ASGI handler does, after a sync middleware has set the tenant."""

    async def handle():
        async with ThreadSensitiveContext():
            if tenant:
                await sync_to_async(setattr)(connection, "schema_name", tenant)
            return await view()

    return contextvars.Context().run(asyncio.run, handle())


@pytest.fixture(autouse=True)
def clean(monkeypatch):
    peerage.testing.clean()
    warn_once.cache_clear()
    monkeypatch.delattr(connection, "schema_name", raising=False)  # an earlier test may have left one
    monkeypatch.setattr(request_thread, "STEPS", 600)  # a thread that only waits for the CPU must not count as busy
    yield
    with contextlib.suppress(AttributeError):
        del connection.schema_name  # later tests of pages would treat it as their tenant


@pytest.fixture
def impatient(monkeypatch):
    monkeypatch.setattr(request_thread, "STEPS", 1)


async def stored_for():
    """Return the tenant under which `aset` stores a value."""
    await django_cache.aclear()
    await django_cache.aset("k", 1)
    [key] = django_cache._cache.keys()
    return key.removesuffix(":k")


async def while_the_thread_waits(work):
    """Run `work` while the request's thread waits for it, as when a sync view hands work to the server's loop."""
    loop = asyncio.get_running_loop()
    return await sync_to_async(lambda: asyncio.run_coroutine_threadsafe(work(), loop).result())()


# -- where an async verb makes its key -----------------------------------------------------------


@pytest.mark.parametrize("on_thread", [None, "south"])
def test_a_tenant_that_async_code_sets_counts(on_thread):
    async def view():
        with schema_context("north"):
            return await stored_for()

    with keyed_by(schema):
        assert in_request(view, on_thread) == "north"


@pytest.mark.parametrize("tenant", [lambda: local.tenant, lambda: getattr(local, "tenant", "public")])
def test_a_thread_local_of_the_loop_counts_only_if_the_thread_has_none(tenant):
    async def view():
        local.tenant = "north"
        first = await stored_for()
        await sync_to_async(setattr)(local, "tenant", "south")
        return first, await stored_for()

    with keyed_by(tenant), ThreadPoolExecutor(1) as new:
        assert new.submit(in_request, view).result() == ("north", "south")


def test_each_call_asks_again_although_thread_and_loop_have_agreed():
    async def view():
        found = [await stored_for()]
        for name in "north", "south", "public":
            await sync_to_async(setattr)(connection, "schema_name", name)
            found.append(await stored_for())
        return found

    with keyed_by(schema):
        assert in_request(view) == ["public", "north", "south", "public"]


def test_a_key_with_a_context_variable_and_a_connection_has_both():
    async def view():
        variable.set("cs")
        return await stored_for()

    with keyed_by(lambda: f"{schema()}.{variable.get()}"):
        assert in_request(view, "north") == "north.cs"


def test_a_loop_that_a_sync_view_starts_does_not_wait_for_its_own_thread():
    with keyed_by(variable.get):
        view = sync_to_async(lambda: variable.set("north") and asyncio.run(stored_for()))
        assert in_request(view, "public") == "north"


def test_a_verb_uses_the_loop_s_key_if_the_thread_waits_for_it(impatient, caplog):
    async def view():
        variable.set("north")
        return await while_the_thread_waits(stored_for)

    with keyed_by(variable.get):
        assert in_request(view) == "north"
    assert "PEERAGE_KEYS_NEED_THREAD" in caplog.text


def test_a_verb_waits_for_a_busy_thread_that_has_had_a_tenant(monkeypatch):
    async def view():
        await stored_for()
        monkeypatch.setattr(request_thread, "STEPS", 1)
        return (await asyncio.gather(sync_to_async(time.sleep)(3 * request_thread.STEP_S), stored_for()))[1]

    with keyed_by(schema):
        assert in_request(view, "north") == "north"


def test_a_tenant_that_the_loop_knows_needs_no_thread_that_waits(monkeypatch):
    async def work():
        with schema_context("south"):
            return await stored_for()

    async def view():
        assert await stored_for() == "north"
        monkeypatch.setattr(request_thread, "STEPS", 1)
        return await while_the_thread_waits(work)

    with keyed_by(schema):
        assert in_request(view, "north") == "south"


def test_a_verb_that_waits_for_the_thread_can_be_cancelled_and_the_log_says_why_it_waited(caplog):
    async def work():
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(django_cache.aget("k"), 0.01)

    request_thread._announce.cache_clear()
    with keyed_by(variable.get), caplog.at_level("INFO", "peerage"):
        in_request(lambda: while_the_thread_waits(work))
    said = [record.levelname for record in caplog.records if "PEERAGE_KEYS_NEED_THREAD" in record.message]
    assert said == ["INFO", "WARNING"]


class Lowering(PeerageCache):
    def make_key(self, key, version=None):
        return super().make_key(key.lower(), version)


@pytest.mark.parametrize("backend", [BACKEND, f"{__name__}.Lowering"])
@pytest.mark.parametrize("way", ["goes on", "waits", "needs no thread"])
def test_a_task_on_a_background_loop_has_the_local_of_the_view_that_made_it(monkeypatch, peers, backend, way):
    current, background = Local(), asyncio.new_event_loop()
    monkeypatch.setattr(request_thread, "STEPS", 1 if way == "waits" else 600)

    def tenant():
        return f"{getattr(current, 'tenant', 'public')} {variable.get()}"

    varied = peers.cache("varied", vary=tenant)

    @cached(name="of_tenant")
    async def of_tenant():
        return await sync_to_async(tenant, thread_sensitive=False)()

    def view(name, call):
        current.tenant = name
        variable.set("de")
        django_cache.set("k", tenant()), varied.set("k", tenant())
        handed = asyncio.run_coroutine_threadsafe(call(), background)
        if way == "waits":
            handed.result()
        return handed

    async def handle(name, call):
        return await asyncio.wrap_future(await sync_to_async(view)(name, call))

    async def read():
        return await django_cache.aget("k")

    (thread := threading.Thread(target=background.run_forever)).start()
    entry = {"BACKEND": backend, "KEY_FUNCTION": lambda key, *_: f"{tenant()}:{key}".replace(" ", "-")}
    try:
        with override_settings(CACHES={"default": entry}, PEERAGE_KEYS_NEED_THREAD=way != "needs no thread"):
            for call in read, lambda: varied.aget("k"), of_tenant:
                found = [in_request(functools.partial(handle, name, call)) for name in ("north", "south")]
                assert found == ["north de", "south de"]
    finally:
        background.call_soon_threadsafe(background.stop)
        thread.join(), background.close()


def test_tenants_that_ended_threads_have_left_under_their_ids_do_not_count():
    left_over, mine = ["south", "north", "north"], threading.local()  # as in a dict keyed by `threading.get_ident`

    def tenant():
        if not hasattr(mine, "tenant"):
            mine.tenant = left_over.pop(0) if left_over else "public"
        return mine.tenant

    def view():
        mine.tenant = "north"
        return async_to_sync(request_thread.KeySource().make)(tenant, tenant)

    with ThreadPoolExecutor(1) as request:
        assert request.submit(view).result() == "north"


def test_a_site_can_declare_that_its_keys_need_no_thread():
    threads = set()

    @cached(ttl="1h")
    async def orders():
        return 1

    async def view():
        variable.set("north")
        return await stored_for(), await orders(), threads == {threading.current_thread()}

    with (
        keyed_by(lambda: threads.add(threading.current_thread()) or variable.get()),
        override_settings(PEERAGE_KEYS_NEED_THREAD=False),
    ):
        assert in_request(view) == ("north", 1, True)


def importing_key(key, *_):
    from django.db import connection as imported

    return f"{imported.vendor}:{key}"


@pytest.mark.parametrize(
    "function",
    [
        lambda key, *_: f"{schema()}:{key}",
        lambda key, *_: f"{local.title}:{key}",
        importing_key,
        lambda key, *_, tenant=schema: f"{tenant()}:{key}",
        lambda key, _, tenant=schema: f"{tenant()}:{key}",
        lambda key, *_: "".join(schema() for _ in key),
        lambda key, *_: f"{variable.get().schema_name}:{key}",
        lambda key, *_: getattr(variable.get(), key),
        lambda key, *_: __import__(key),
        lambda key, *_: Lowering(key),
        (lambda tenant: lambda key, *_: f"{tenant()}:{key}")(schema),
        vars(local).get,
        local.__getattribute__,
        lambda key, *_: globals()[key],
        lambda key, *_: vars(variable.get())[key],
        lambda key, _, tenant=local: tenant.title,
    ],
)
def test_a_function_that_may_reach_a_thread_s_tenant_needs_the_thread(function):
    assert not is_thread_free(function)


@pytest.mark.parametrize(
    "function",
    [
        lambda key, *_: key,
        lambda key, prefix, version=None: ":".join(map(str, (prefix, version, key.lower()))),
        lambda key, *_: hashlib.sha256(key.encode()).hexdigest(),
        lambda key, *_: f"{variable.get()}:{key}",
        variable.get,
        lambda key, _, version=1: f"{BACKEND}:{version}:{key}" if len(key) < 200 else repr(hash(key)),
    ],
)
def test_a_function_of_its_arguments_and_context_variables_needs_no_thread(function):
    assert is_thread_free(function)


def test_an_error_of_the_key_function_reaches_the_caller():
    with keyed_by(lambda: local.missing), pytest.raises(AttributeError, match="missing"):
        in_request(stored_for)


def test_each_async_verb_of_a_cache_with_vary_finds_what_its_twin_has_stored(peers):
    cache = peers.cache("c", vary=schema)

    async def view():
        await cache.aset("a", 1)
        await cache.aadd("b", 2)
        await cache.aset_many({"c": 3})
        await cache.aincr("c")
        await cache.aget_or_set("d", 5)
        return (
            await cache.aget("sync"),
            (await cache.alookup("sync")).value,
            await cache.aget_many(["sync"]),
            await cache.atouch("sync"),
            sorted(await cache.akeys()),
        )

    with schema_context("north"):
        cache.set("sync", 0)
        assert in_request(view, "north") == (0, 0, {"sync": 0}, True, ["a", "b", "c", "d", "sync"])
        assert cache.get_many("a b c d".split()) == {"a": 1, "b": 2, "c": 4, "d": 5}
    assert cache.keys() == []


# -- async results -------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [1, 2000])
@pytest.mark.parametrize("way", ["call", "lookup", "refresh", "list"])
def test_a_result_belongs_to_the_tenant_that_awaits_it(peers, way, size):
    cache, runs, pk = peers.cache("c", vary=variable.get), [], "x" * size

    @cache.cached
    async def orders(pk):
        runs.append(1)
        return variable.get()

    @cache.cached_many
    async def prices(ids):
        return {one: await orders.__wrapped__(one) for one in ids}

    async def as_tenant(name, work):
        variable.set(name)
        found = await work
        return found.value if way == "lookup" else found[pk] if way == "list" else found

    async def job():
        start = {"call": orders, "lookup": orders.lookup, "refresh": orders.refresh, "list": lambda pk: prices([pk])}
        return await asyncio.gather(*(as_tenant(name, start[way](pk)) for name in ("north", "south", "public")))

    assert asyncio.run(job()) == asyncio.run(job()) == ["north", "south", "public"]
    assert len(runs) == (6 if way == "refresh" else 3)


def test_a_result_also_belongs_to_the_tenant_that_has_called_for_it(peers):
    @peers.cache("c", vary=variable.get).cached(ignore=["db"])
    async def orders(db):
        return db

    def as_tenant(name):
        variable.set(name)
        return orders(name)

    async def job():
        return [await contextvars.copy_context().run(as_tenant, name) for name in ("north", "south")]

    assert asyncio.run(job()) == ["north", "south"]


def test_the_places_of_two_tenants_are_not_mixed_up():
    @cached(ttl="1h")
    async def orders():
        return await sync_to_async(schema)()

    async def switching():
        work = orders()
        with schema_context("north"):
            return await work

    with keyed_by(schema):
        assert (in_request(switching), in_request(orders, "north")) == ("public", "north")


def test_a_result_has_the_language_in_which_it_is_awaited():
    @cached(ttl="1h")
    async def greeting():
        return translation.get_language()

    async def spoken(language, work):
        with translation.override(language):
            return await work

    async def job():
        return [await spoken(language, greeting()) for language in ("cs", "de", "cs")]

    assert asyncio.run(job()) == ["cs", "de", "cs"] and greeting.cache_info().load == 2


def test_functions_run_uncached_while_the_thread_waits_for_them(impatient, caplog):
    runs = []

    @cached(ttl="1h")
    async def orders():
        return runs.append(1)

    @cached_many(ttl="1h")
    async def prices(ids):
        return dict.fromkeys(ids, runs.append(1))

    async def work():
        return [await orders(), await prices([1]), await orders(), await prices([1])]

    with keyed_by(schema):
        assert in_request(lambda: while_the_thread_waits(work), "north") == [None, {1: None}] * 2
    assert len(runs) == 4 and "runs uncached: its tenant is unknown" in caplog.text


def test_a_page_is_not_stored_while_the_thread_is_busy(impatient):
    runs = []

    @cache_page("1h", vary=())
    async def page(request):
        runs.append(1)
        return HttpResponse()

    async def work():
        return [(await page(RequestFactory().get("/"))).status_code for _ in range(2)]

    with keyed_by(schema):
        assert in_request(lambda: while_the_thread_waits(work), "north") == [200, 200] and len(runs) == 2


def test_a_transaction_s_invalidation_reaches_an_async_result():
    prices = [1]

    @cached(ttl="1h")
    async def price():
        return prices[0]

    with keyed_by(schema), schema_context("north"):
        assert async_to_sync(price)() == 1
        with transaction.atomic():
            prices[0] = 2
            price.invalidate()
        assert async_to_sync(price)() == 2


# -- deletes -------------------------------------------------------------------------------------


def test_deletes_work_in_a_job_without_a_tenant(peers):
    tenant = contextvars.ContextVar("tenant")
    cache = peers.cache("c", vary=tenant.get)
    price = cache.cached(lambda pk, page=1: time.monotonic_ns(), name="price")
    prices = cache.cached_many(lambda ids: dict.fromkeys(ids, time.monotonic_ns()), name="prices")

    def read():
        tenant.set("north")
        return [price(7), prices([7]), *(cache.get_or_set(key, time.monotonic_ns) for key in ("a", "b", "c"))]

    before = contextvars.Context().run(read)
    price.invalidate(7)
    prices.invalidate([7])
    cache.delete("a")
    asyncio.run(cache.adelete_many(["b"]))
    cache.delete_pattern("c*")
    assert not [one for one in contextvars.Context().run(read) if one in before]


# -- what separates results and pages ------------------------------------------------------------


class WithMakeKey(PeerageCache):
    def make_key(self, key, version=None):
        return f"{schema()}:{super().make_key(key, version)}"


class WithOwnFunction(PeerageCache):
    def __init__(self, location, params):
        super().__init__(location, params)
        self.key_func = lambda key, *_: f"{schema()}:{key}"


class WithCachedLookup(PeerageCache):
    def make_key(self, key, version=None):
        return f"{number_of(schema())}:{key}"


@cached(ttl="1h")
def number_of(name):
    return name.upper()


@pytest.mark.parametrize("alias", ["default", "pages"])
@pytest.mark.parametrize(
    "entry",
    [
        {"BACKEND": BACKEND, "KEY_FUNCTION": lambda key, *_: f"{schema()}:{key}"},
        {
            "BACKEND": "django.core.cache.backends.locmem.LocMemCache",
            "KEY_FUNCTION": lambda key, *_: f"{schema()}:{key}",
        },
        *({"BACKEND": f"{__name__}.{name}"} for name in ("WithMakeKey", "WithOwnFunction", "WithCachedLookup")),
    ],
)
def test_what_separates_tenants_in_either_cache_separates_results_and_pages(alias, entry):
    orders = cached(ttl="1h", name="orders")(schema)
    page = cache_page("1h", vary=())(lambda request: HttpResponse(schema()))
    with override_settings(
        CACHES={"default": {"BACKEND": BACKEND}, "pages": {"BACKEND": BACKEND}, alias: entry},
        CACHE_MIDDLEWARE_ALIAS="pages",
    ):
        for name in "north", "south", "north":
            with schema_context(name):
                assert (orders(), page(RequestFactory().get("/")).content.decode()) == (name, name)
    assert orders.cache_info().load == 2


def test_patterns_follow_a_subclass_s_make_key():
    with override_settings(CACHES={"default": {"BACKEND": f"{__name__}.WithMakeKey"}}):
        for name in "n*", "north":
            with schema_context(name):
                django_cache.set("cart", 1)
        with schema_context("n*"):
            assert (django_cache.keys("c*"), django_cache.delete_pattern("*")) == (["cart"], 1)
        with schema_context("north"):
            assert django_cache.get("cart") == 1


@pytest.mark.parametrize("localized", [True, False])
def test_django_s_decorators_take_vary(localized):
    orders = cached(ttl="1h", vary=schema, localized=localized, name=f"orders{localized}")(schema)
    prices = cached_many(vary=[schema], localized=localized, name=f"prices{localized}")(
        lambda ids: dict.fromkeys(ids, schema())
    )
    for name in "north", "south", "north":
        with schema_context(name):
            assert (orders(), prices([1])) == (name, {1: name})
    assert orders.cache_info().load == 2


def test_tasks_that_share_a_connection_keep_their_tenants_through_a_subclass():
    async def read(name):
        with schema_context(name):
            return await django_cache.aget("k")

    async def view():
        await django_cache.aget("k")
        return [await asyncio.gather(read("north"), read("south")) for _ in range(2)]

    with override_settings(
        CACHES={"default": {"BACKEND": f"{__name__}.Lowering", "KEY_FUNCTION": lambda key, *_: f"{schema()}:{key}"}}
    ):
        for name in "north", "south":
            with schema_context(name):
                django_cache.set("k", name)
        assert in_request(view, "public") == [["north", "south"]] * 2
        assert (django_cache.get_many(["k"]), django_cache.delete_many(["k"])) == ({}, 0)


# -- runs at the owner ---------------------------------------------------------------------------


def surroundings():
    return schema(), translation.get_language(), timezone.get_current_timezone_name()


def plain_run():
    return surroundings()


async def async_run():
    return await sync_to_async(surroundings)()


@contextlib.asynccontextmanager
async def on_thread_of_queries(name):
    await sync_to_async(setattr)(connection, "schema_name", name)
    yield


@contextlib.asynccontextmanager
async def as_tenant_everywhere(name):
    variable.set(name)
    async with on_thread_of_queries(name):
        yield


def test_a_run_at_the_owner_has_the_caller_s_tenant_language_and_time_zone():
    options = {"ttl": "1m", "early": "10s", "at_owner": True, "vary": schema}
    plain = cached(around=schema_context, name="plain", **options)(plain_run)
    awaited = cached(around=on_thread_of_queries, name="awaited", **options)(async_run)

    async def view():
        with translation.override("cs"), timezone.override("Europe/Prague"):
            return await sync_to_async(plain)(), await awaited()

    with keyed_by(schema):
        for name in "north", "south":
            assert in_request(view, name) == ((name, "cs", "Europe/Prague"),) * 2


def test_an_async_run_at_the_owner_leaves_the_thread_of_a_wsgi_request_alone():
    awaited = cached(at_owner=True, vary=variable.get, around=as_tenant_everywhere, name="apart")(async_run)

    async def view():
        variable.set("south")
        return (await awaited())[0]

    with schema_context("north"):
        assert (contextvars.Context().run(async_to_sync(view)), schema()) == ("south", "north")


def test_a_run_at_the_owner_fails_unless_around_sets_the_tenant():
    wrong = cached(at_owner=True, vary=schema, around=schema_context, name="on the loop only")(async_run)
    with pytest.raises(ValueError, match="another tenant there than at the caller"):
        in_request(wrong, "north")


def test_at_owner_needs_around_only_with_a_tenant(peers):
    assert cached(ttl="1m", early="10s", at_owner=True, name="untenanted")(plain_run)() == surroundings()
    for decorator in cached(at_owner=True, vary=schema), peers.cache("c", vary=schema).cached(at_owner=True):
        with pytest.raises(ValueError, match="pass around="):
            decorator(plain_run)
    with keyed_by(schema), pytest.raises(ValueError, match="pass around="):
        cached(at_owner=True)(plain_run)


# -- classes that share a method -----------------------------------------------------------------


@pytest.mark.parametrize("first", ["self", "cls"])
def test_each_class_that_inherits_a_method_without_its_object_has_its_own_results(cache, caplog, first):
    numbers = iter(range(10))

    class Repository:
        @cache.cached(ignore=["self"], name="self")
        def self(self, pk):
            return next(numbers)

        @cache.cached(ignore=["cls"], name="cls")
        @classmethod
        def cls(cls, pk):
            return next(numbers)

    # A function may make several classes with one name.
    users, invoices = (getattr(type("Table", (Repository,), {})(), first) for _ in range(2))
    base = getattr(Repository(), first)
    for _ in range(2):
        assert [users(1), invoices(1), base(1), users(2)] == [0, 1, 2, 3]
    base.invalidate(1)
    assert [users(1), invoices(1), base(1), users(2)] == [4, 5, 6, 3] and not caplog.messages
