"""A router of Django chooses each tenant's database. Results are stored only once the cache's keys have the tenant."""

# arguments: undeclared key_function
import asyncio
import contextvars
import io
import logging
import sys

import django
from django.conf import settings

tenant = contextvars.ContextVar("tenant", default="default")
ALIASES = "default", "north"


class Router:
    def db_for_read(self, model, **hints):
        return tenant.get()


entry = {"BACKEND": "peerage.integrations.django.PeerageCache"}
if sys.argv[1] == "key_function":
    entry["KEY_FUNCTION"] = lambda key, prefix, version: f"{tenant.get()}:{key}"
settings.configure(
    DATABASES={alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{alias}.db"} for alias in ALIASES},
    DATABASE_ROUTERS=[Router()],
    CACHES={"default": entry},
)
django.setup()

from django.db import connections, models  # noqa: E402

from peerage.integrations.django import cached  # noqa: E402


class Company(models.Model):
    name = models.TextField()

    class Meta:
        app_label = "shop"


@cached
def company():
    return Company.objects.get().name


@cached
async def awaited():
    return (await Company.objects.aget()).name


for alias in ALIASES:
    with connections[alias].schema_editor() as editor:
        editor.create_model(Company)
    Company.objects.using(alias).create(name=alias)
logging.basicConfig(stream=(log := io.StringIO()))
for look_up in company.lookup, lambda: asyncio.run(awaited.lookup()):
    print(*(" ".join(tenant.set(alias) and look_up()[:2]) + "," for alias in ALIASES * 2))
print("the log names the setting for replicas:", "TEST: MIRROR" in log.getvalue())
