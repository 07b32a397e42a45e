"""A pytest plugin that lets peerage watch the transactions and tables of the tests, as an application does.

With WATCH=rows, it notes the ages of all SQLAlchemy's rows instead."""

from __future__ import annotations

import os
import sys
from typing import Any

import pytest

import peerage
from peerage import _patches


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Move the canary to the end: SQLAlchemy's plugin sorts the tests."""
    items.sort(key=lambda item: "canary" in item.path.name)


def pytest_collection_finish() -> None:
    """Start watching, now that the tests have imported and configured their library."""
    if os.environ.get("WATCH") == "rows":
        from peerage._databases.ages import rows

        rows.date_if_declared = rows.date       # as if each class had a __cache_key__
        peerage.cache("watching", ttl="1h").cached(name="answer")(lambda _row: 42)(None)
    else:
        peerage.cache("watching", ttl="1h", transactions=True).cached(name="answer")(lambda: 42)()
        watch_tables()


def watch_tables() -> None:
    """Watch Django's databases, or else each engine of SQLAlchemy that exists or that a test makes."""
    if "DJANGO_SETTINGS_MODULE" in os.environ:
        from peerage._tables import watch

        watch("django", peerage.get_peers()._node, ())
        return
    from sqlalchemy import Dialect

    from peerage.integrations import sqlalchemy as integration

    dialects: Any = Dialect
    dialects.engine_created = staticmethod(integration.watch_tables)
    for config in sys.modules["sqlalchemy.testing.config"].Config.all_configs():
        integration.watch_tables(config.db)


def pytest_runtest_setup() -> None:
    """Let each test be watched. Some fire events with dummies, after which peerage would leave new classes alone."""
    if os.environ.get("WATCH") == "rows":
        _patches.failures.pop("sqlalchemy.rows", None)
