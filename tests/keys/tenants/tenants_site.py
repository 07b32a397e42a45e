"""A Django site whose tenant is named by a header. TEST_WAY says how its cache knows the tenant.

Each function and page answers with the company that its query finds, and with a token that tells its runs apart.
"""

import contextvars
import json
import os
import secrets
import threading

import django
from asgiref.sync import iscoroutinefunction, sync_to_async
from django.conf import settings
from django.utils.functional import lazy

WAY, BACKEND = os.environ["TEST_WAY"], "peerage.integrations.django.PeerageCache"
local, variable = threading.local(), contextvars.ContextVar("tenant", default="public")


def tenant():
    if WAY == "django-tenants":
        return connection.schema_name
    return variable.get() if WAY == "context variable" else getattr(local, "tenant", "public")


def choose_tenant(get_response):
    def middleware(request):
        variable.set(request.headers["X-Tenant"])
        local.tenant = request.headers["X-Tenant"]
        return get_response(request)

    return middleware


def by_django_tenants(get_response):
    """Take the tenant from a header. All tenants share one host, or else a page's URL alone would keep them apart."""
    from django_tenants.middleware.main import TenantMainMiddleware

    middleware = TenantMainMiddleware(get_response)
    middleware.hostname_from_request = lambda request: request.headers["X-Tenant"]
    return middleware


def tenant_key(key, prefix, version):
    return f"{tenant()}:{prefix}:{version}:{key}"


CACHES = {
    "django-tenants": {"KEY_FUNCTION": "django_tenants.cache.make_key"},
    "thread-local": {"KEY_FUNCTION": tenant_key},
    "context variable": {"KEY_FUNCTION": tenant_key},
    "lazy prefix": {"KEY_PREFIX": lazy(tenant, str)()},
    "make_key": {"BACKEND": f"{__name__}.WithMakeKey"},
}
SETTINGS = {
    "SECRET_KEY": "test",
    "ROOT_URLCONF": __name__,
    "ALLOWED_HOSTS": ["*"],
    "CACHES": {"default": {"BACKEND": BACKEND, **CACHES[WAY]}},
    "SESSION_ENGINE": "django.contrib.sessions.backends.cache",
    "MIDDLEWARE": [f"{__name__}.choose_tenant", "django.contrib.sessions.middleware.SessionMiddleware"],
}
if WAY == "django-tenants":
    SETTINGS["MIDDLEWARE"][0] = f"{__name__}.by_django_tenants"
    SETTINGS |= {
        "INSTALLED_APPS": (APPS := ["django_tenants", "customers", "django.contrib.contenttypes"]),
        "SHARED_APPS": APPS,
        "TENANT_APPS": APPS[2:],
        "DEFAULT_AUTO_FIELD": "django.db.models.AutoField",
        "TENANT_MODEL": "customers.Customer",
        "TENANT_DOMAIN_MODEL": "customers.Domain",
        "DATABASE_ROUTERS": ["django_tenants.routers.TenantSyncRouter"],
        "DATABASES": {
            "default": {
                "ENGINE": "django_tenants.postgresql_backend",
                "HOST": "127.0.0.1",
                "USER": "postgres",
                "PORT": os.environ["TEST_PORT"],
                "NAME": os.environ["TEST_DATABASE"],
            }
        },
    }
settings.configure(**SETTINGS)
django.setup()

from django.core.asgi import get_asgi_application  # noqa: E402
from django.core.cache import cache  # noqa: E402
from django.core.wsgi import get_wsgi_application  # noqa: E402
from django.db import connection  # noqa: E402
from django.http import JsonResponse  # noqa: E402
from django.urls import path  # noqa: E402
from web_workers import members  # noqa: E402

import peerage  # noqa: E402
from peerage.integrations.django import PeerageCache, cache_page, cached, cached_many, invalidate_tag  # noqa: E402


class WithMakeKey(PeerageCache):
    def make_key(self, key, version=None):
        return f"{tenant()}:{super().make_key(key, version)}"


def query():
    if WAY != "django-tenants":
        return [tenant(), secrets.token_hex(8)]
    with connection.cursor() as cursor:
        cursor.execute("SELECT name FROM company")
        return [cursor.fetchone()[0], secrets.token_hex(8)]


aquery = sync_to_async(query)
# A test runs this site on 0.6.0, which lacks the option.
declared = {} if peerage.__version__ == "0.6.0" else {"acknowledge": ["database"]}
varying = peerage.cache("varying", ttl="1h", vary=tenant, **declared)


@cached(ttl="1h")
def function(pk):
    return query()


@cached(ttl="1h")
async def afunction(pk):
    return await aquery()


@cached_many(ttl="1h")
def many(ids):
    return {pk: query() for pk in ids}


@cached_many(ttl="1h")
async def amany(ids):
    return {pk: await aquery() for pk in ids}


@varying.cached
async def avarying(pk):
    return await aquery()


# With `vary=()`, no safety net hides a missing tenant.
@cache_page("1h", vary=(), tags=["page"])
def page(request):
    return answer(query())


@cache_page("1h", vary=(), tags=["page"])
async def apage(request):
    return answer(await aquery())


def answer(value):
    return JsonResponse(value, safe=False)


def find(request, name):
    """Return the function that a name such as `cache.aget` stands for, and its arguments."""
    first, *attributes = name.split(".")
    found = {
        "session": request.session,
        "cache": cache,
        "varying": varying,
        "function": function,
        "afunction": afunction,
        "many": many,
        "amany": amany,
        "avarying": avarying,
        "invalidate_tag": invalidate_tag,
    }[first]
    for attribute in attributes:
        found = getattr(found, attribute)
    asked = aquery if iscoroutinefunction(found) else query
    return found, [asked if argument == "<query>" else argument for argument in json.loads(request.GET["arguments"])]


def plain(value):
    return None if isinstance(value, peerage.Report) else value


def call(request, name):
    found, arguments = find(request, name)
    return answer(plain(found(*arguments)))


async def acall(request, name):
    found, arguments = find(request, name)
    return answer(plain(await found(*arguments)))


def create_tenants():
    from customers.models import Customer, Domain

    with connection.schema_editor() as editor:
        editor.create_model(Customer)
        editor.create_model(Domain)
        for name in "north", "south":
            editor.execute(f"CREATE SCHEMA {name}; CREATE TABLE {name}.company AS SELECT '{name}' AS name")
    for name in "north", "south":
        Domain.objects.create(domain=name, tenant=Customer.objects.create(schema_name=name))


urlpatterns = [
    path("call/<name>", call),
    path("acall/<name>", acall),
    path("page", page),
    path("apage", apage),
    path("members", lambda request: answer(members())),
]
wsgi, asgi = get_wsgi_application(), get_asgi_application()
