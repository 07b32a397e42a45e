"""Opens the polling connections to Django's databases."""

from __future__ import annotations

import contextlib
import sys
import weakref
from collections.abc import Callable

from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.utils import load_backend

from ..polling.source import Connection, name_of


class AliasSource:
    """Connects to the database that an alias names at startup, even if the site later points the alias elsewhere."""

    is_ambiguous = False
    user = weakref.ref(connections)

    def __init__(self, alias: str) -> None:
        self._alias = alias
        given = connections.settings[alias]
        self._address = {key: given[key] for key in ("HOST", "PORT", "NAME")}
        options = given["OPTIONS"]
        self.name = name_of(
            given["HOST"] or options.get("host"),
            given["PORT"] or options.get("port"),
            given["NAME"] or options.get("service"),
        )

    def is_under_test(self) -> bool:
        """Return whether Django's tests are running. Their runner can't drop or copy a database while we poll it."""
        return hasattr(getattr(sys.modules.get("django.test.utils"), "_TestState", None), "saved_data")

    def run(self, work: Callable[[], None]) -> None:
        work()

    def connect(self) -> Connection:
        """Open a connection with the driver itself, because Django's `get_new_connection` may take one from a pool."""
        wrapper = connections.create_connection(self._alias)
        wrapper.settings_dict = wrapper.settings_dict | self._address
        driver = wrapper.Database  # type: ignore[attr-defined]
        connection: Connection = driver.connect(**wrapper.get_connection_params())
        return connection


def sources(option: str) -> list[AliasSource]:
    """Return a source for each alias of PostgreSQL, and raise ImproperlyConfigured if there is none."""
    engines = {alias: given["ENGINE"] for alias, given in connections.settings.items()}
    if found := [AliasSource(alias) for alias, engine in engines.items() if _is_postgresql(engine)]:
        return found
    raise ImproperlyConfigured(
        f"{option} needs PostgreSQL 15 or newer, but DATABASES has only {', '.join(sorted({*engines.values()}))}; "
        "remove the setting, and give a short ttl to the results that other programs change"
    )


def _is_postgresql(engine: str) -> bool:
    # The backend can't be loaded if its driver is not installed, which is harmless for an alias that is never used.
    with contextlib.suppress(ImproperlyConfigured):
        return bool(load_backend(engine).DatabaseWrapper.vendor == "postgresql")
    return False
