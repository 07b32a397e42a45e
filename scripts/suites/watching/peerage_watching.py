"""A pytest plugin that lets peerage watch the transactions of the tests, as an application does."""

from __future__ import annotations

import pytest

import peerage


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Move the canary to the end: SQLAlchemy's plugin sorts the tests."""
    items.sort(key=lambda item: "canary" in item.path.name)


def pytest_collection_finish() -> None:
    """Start watching transactions, now that the tests have imported and configured their library."""
    peerage.cache("watching", ttl="1h", transactions=True).cached(name="answer")(lambda: 42)()
