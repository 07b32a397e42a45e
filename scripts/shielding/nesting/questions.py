"""Defines the cached functions that no other one calls: those that read a tenant's database, and one with `stale`."""

from __future__ import annotations

import time
import types
from pathlib import Path
from typing import Any

import sqlalchemy as sa
from sqlalchemy.orm import Session

import peerage
from shielding.nesting.plan import TENANTS

EXPIRY_S = 0.03  # after this time, a result with the shortest ttl is stale even by a coarse clock


def _company(db: Session) -> Any:
    return db.scalar(sa.text("SELECT name FROM company"))


def _ignored(db: Session, _item: int) -> Any:
    return _company(db)


def _held(service: Any, _item: int) -> Any:
    return _company(service.db)


def _article(_item: int, exists: bool) -> str:
    if not exists:
        raise sa.exc.NoResultFound
    return "the deleted article"


class Questions:
    def __init__(self, peers: peerage.Peers, folder: Path) -> None:
        self.engines = {tenant: sa.create_engine(f"sqlite:///{folder / tenant}.db") for tenant in TENANTS}
        self._cache = peers.cache("questions", pickle=True)
        self._ignored = self._cache.cached(name="ignored", ignore=["db"])(_ignored)
        self._named = self._cache.cached(name="named", session="db")(_ignored)
        self._held = self._cache.cached(name="held", ignore=["service"])(_held)
        self._article = self._cache.cached(name="article", ttl="1ms", stale="1h", ignore=["exists"])(_article)

    def company(self, way: str, tenant: str, item: int) -> Any:
        """Return the name in a tenant's database. No key has the tenant."""
        with Session(self.engines[tenant]) as db:
            if way == "get_or_load":
                return self._cache.get_or_load(f"company:{item}", lambda: _company(db), session=db)
            if way == "held":
                return self._held(types.SimpleNamespace(db=db), item)
            return (self._named if way == "named" else self._ignored)(db, item)

    def deleted_article(self, item: int) -> str:
        """Store an article, and return what a caller gets after it has expired and was deleted."""
        self._article(item, True)
        time.sleep(EXPIRY_S)
        try:
            hit = self._article.lookup(item, False)
        except sa.exc.NoResultFound:
            return "not found"
        return str(hit.value) if hit.stale else "not found"  # on a busy machine, the owner may have stored it late
