"""The language and the time zone in the keys of Django's `cached` are those that Django itself gives."""

import pytest
from rig import output_of

pytest.importorskip("django")

START = """
import asyncio, contextvars, datetime, random, threading, unittest.mock as mock
import asgiref.local, django
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
settings.configure(LANGUAGE_CODE="fr", TIME_ZONE="Europe/Paris", USE_TZ=True, USE_I18N={use_i18n})
{before}
django.setup()
from django.test import override_settings
from django.utils import timezone, translation
from django.utils.translation import trans_real
{between}
from peerage.integrations.django import _locale, cached

def of_django():
    return translation.get_language(), timezone.get_current_timezone_name()

remembered = cached(ttl="1h")(of_django)

def check(*expected):
    assert (_locale.language(), _locale.zone_name()) == of_django() == remembered(), (of_django(), remembered())
    assert not expected or of_django() == expected, of_django()

def anew(function):
    "Run it where nothing has ever been activated."
    contextvars.Context().run(function)
"""

WALK = """
from concurrent.futures import ThreadPoolExecutor

def inside(manager):
    def step(go_on):
        with manager():
            go_on()
    return step

def after(action):
    return lambda go_on: (action(), go_on())

def in_thread(go_on):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(go_on).result()

async def with_tasks(go_on):
    async def sibling(language, zone):
        with translation.override(language), timezone.override(zone):
            await asyncio.sleep(0)
            check()

    async def untouched():
        check()

    await asyncio.gather(sibling("it", "Asia/Tokyo"), untouched(), sibling(None, None))
    await sync_to_async(go_on, thread_sensitive=False)()
    check()

STEPS = [
    after(lambda: translation.activate("de")), after(translation.deactivate), after(translation.deactivate_all),
    after(lambda: timezone.activate("America/Lima")), after(timezone.deactivate),
    after(lambda: timezone.activate(datetime.timezone(datetime.timedelta(hours=3)))),
    inside(lambda: translation.override("es")), inside(lambda: translation.override(None, deactivate=True)),
    inside(lambda: timezone.override("Africa/Cairo")), inside(lambda: timezone.override(None)),
    inside(lambda: override_settings(LANGUAGE_CODE="nl")), inside(lambda: override_settings(TIME_ZONE="UTC")),
    in_thread, lambda go_on: in_thread(lambda context=contextvars.copy_context(): context.run(go_on)), anew,
    lambda go_on: in_thread(lambda: asyncio.run(with_tasks(go_on))),
    lambda go_on: async_to_sync(with_tasks, force_new_loop=True)(go_on)]

def walk(steps):
    check()
    seen.add(of_django())
    if steps:
        steps[0](lambda: walk(steps[1:]))
        check()

seen, draw = set(), random.Random(1)
for _ in range(100):
    in_thread(lambda: walk(draw.choices(STEPS, k=4)))
assert {zone for _, zone in seen} >= {"Europe/Paris", "America/Lima", "UTC+03:00", "Africa/Cairo", "UTC"}
assert {language for language, _ in seen} >= ({"fr", "de", "es", "nl", None} if settings.USE_I18N else {"fr", "nl"})
"""

THREAD_LOCAL = """
class Local(threading.local):
    def __init__(self, thread_critical=False): ...
asgiref.local.Local = Local
"""
UNUSED_VARIABLE = THREAD_LOCAL + "Local._storage = mock.Mock(_data=contextvars.ContextVar('unused'))"
CRITICAL = "timezone._active, trans_real._active = (asgiref.local.Local(thread_critical=True) for _ in range(2))"


def run(program, before="", between="", use_i18n=True):
    output_of("-c", START.format(before=before, between=between, use_i18n=use_i18n) + program)


@pytest.mark.parametrize("use_i18n", [True, False])
def test_the_locale_is_djangos_across_threads_tasks_overrides_and_settings(use_i18n):
    run(WALK, use_i18n=use_i18n)


@pytest.mark.parametrize(
    "layout",
    [{"before": THREAD_LOCAL}, {"before": UNUSED_VARIABLE}, {"between": CRITICAL}],
    ids=["no variable", "an unused variable", "another kind of Local"],
)
def test_django_is_asked_if_the_layout_is_unknown(layout):
    run(
        """
check("fr", "Europe/Paris")
with translation.override("de"), timezone.override("UTC"):
    check("de", "UTC")
""",
        **layout,
    )


def test_asgiref_raises_no_exception_while_nothing_is_active():
    pytest.importorskip("asgiref", minversion="3.8")
    run("""
check()
with mock.patch.object(type(timezone._active), "__getattr__", side_effect=RuntimeError):
    assert remembered() == ("fr", "Europe/Paris")
""")


def test_an_active_locale_is_read_without_the_lookup_of_local():
    pytest.importorskip("asgiref", minversion="3.8")
    run("""
translation.activate("de"), timezone.activate("UTC")
check()
with mock.patch.object(type(timezone._active), "__getattr__", side_effect=RuntimeError):
    assert remembered() == ("de", "UTC")
""")


def test_each_tenant_and_locale_has_its_own_key_in_concurrent_tasks():
    run(
        """
@cached(ttl="1h")
def visitor():
    return tenant.get(), *of_django()

@cached(ttl="1h")
async def async_visitor():
    return tenant.get(), *of_django()

async def visit(name, language, zone):
    tenant.set(name), translation.activate(language), timezone.activate(zone)
    await asyncio.sleep(0)
    assert await async_visitor() == await sync_to_async(visitor)() == (name, language, zone)
    return visitor.key()

async def keys():
    names = "north", "south"
    locales = [(language, zone) for language in ("de", "it") for zone in ("UTC", "Asia/Tokyo")]
    return await asyncio.gather(*(visit(name, *locale) for name in names for locale in locales))

first = asyncio.run(keys())
assert len(set(first)) == len(first) == 8 and asyncio.run(keys()) == first
""",
        before="""
tenant = contextvars.ContextVar("tenant", default="")
settings.CACHES = {"default": {"BACKEND": "peerage.integrations.django.PeerageCache",
                               "KEY_FUNCTION": lambda key, prefix, version: f"{tenant.get()}:{key}"}}
""",
    )


def test_functions_that_are_mocked_later_are_asked():
    run("""
check("fr", "Europe/Paris")
with mock.patch("django.utils.translation._trans.get_language", return_value="de"):
    check("de", "Europe/Paris")
with mock.patch("django.utils.timezone.get_current_timezone", return_value=datetime.timezone.utc):
    check("fr", "UTC")
with mock.patch("django.utils.timezone.get_default_timezone", return_value=datetime.timezone.utc):
    check("fr", "UTC")
with mock.patch("django.utils.timezone.get_default_timezone_name", return_value="unused"):
    check("fr", "Europe/Paris")
translation.activate("it"), timezone.activate("Asia/Tokyo")
with mock.patch("django.utils.translation._trans.get_language", return_value="de"):
    check("de", "Asia/Tokyo")
with mock.patch("django.utils.timezone.get_current_timezone", return_value=datetime.timezone.utc):
    check("it", "UTC")
""")


@pytest.mark.parametrize(
    ("replaced", "expected"),
    [
        ("translation.get_language = lambda: 'de'", ("de", "Europe/Paris")),
        ("trans_real.get_language = lambda: 'de'; vars(translation._trans).clear()", ("de", "Europe/Paris")),
        ("timezone.get_current_timezone_name = lambda: 'UTC'", ("fr", "UTC")),
        ("timezone.get_current_timezone = lambda: datetime.timezone.utc", ("fr", "UTC")),
    ],
)
def test_functions_that_were_replaced_before_the_import_are_asked(replaced, expected):
    run(f"check(*{expected})", between=replaced)
