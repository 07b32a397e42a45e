"""Runs the writes of large_writes.py. BENCH_CACHE is "rows" or "tables", and BENCH_PORT is the port of PostgreSQL."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import sqlalchemy as sa
from django.db import connection, models, transaction
from sqlalchemy.orm import Session, registry

from peerage.integrations.sqlalchemy import watch_tables

from .shop_django import CACHE, model
from .shop_requests import answer_commands

ROWS_READ = "SELECT sum(seq_tup_read + idx_tup_fetch)::int FROM pg_stat_xact_user_tables"

events = model(
    "Event", slug=models.TextField(), **{name: models.IntegerField() for name in ("team_id", "person_id", "n")}
).objects
engine = sa.create_engine(f"postgresql+psycopg://postgres@127.0.0.1:{os.environ['BENCH_PORT']}/postgres")
watch_tables(engine, rows=CACHE == "rows")
Event: Any = type("Event", (), {})
registry().map_imperatively(Event, sa.Table("event", sa.MetaData(), autoload_with=engine))

UPDATE, DELETE, IDS = sa.update(Event).values(n=1), sa.delete(Event), sa.select(Event.id)
NEW = {"id": 0, "slug": "new", "team_id": 1, "person_id": 1, "n": 0}

# For each kind of write: how Django does it, and the arguments of SQLAlchemy's `Session.execute`.
WRITES: dict[str, tuple[Callable[[], object], list[Any]]] = {
    "insert": (lambda: events.create(**NEW), [sa.insert(Event), NEW]),
    "move": (lambda: events.filter(pk=1).update(person_id=9), [UPDATE.filter_by(id=1).values(person_id=9)]),
    "unique": (lambda: events.filter(slug="2", team_id=1).update(n=1), [UPDATE.filter_by(slug="2", team_id=1)]),
    "batch": (
        lambda: events.bulk_update([events.model(pk=pk, n=1) for pk in range(1, 101)], ["n"]),
        [sa.update(Event), [{"id": pk, "n": 1} for pk in range(1, 101)]],
    ),
    "foreign": (lambda: events.filter(person_id=7).update(n=1), [UPDATE.filter_by(person_id=7)]),
    "subquery": (
        lambda: events.filter(pk__in=events.filter(person_id=8)).update(person_id=9),
        [UPDATE.where(Event.id.in_(IDS.filter_by(person_id=8))).values(person_id=9)],
    ),
    "delete": (lambda: events.filter(pk=3).delete(), [DELETE.filter_by(id=3)]),
    "update_all": (lambda: events.filter(team_id=1).update(n=1), [UPDATE.filter_by(team_id=1)]),
    "delete_all": (lambda: events.filter(team_id=1).delete(), [DELETE.filter_by(team_id=1)]),
    "subquery_all": (
        lambda: events.filter(team_id__in=events.filter(pk=1).values("team_id")).delete(),
        [DELETE.where(Event.team_id.in_(sa.select(Event.team_id).filter_by(id=1)))],
    ),
}


def _peak_mib() -> float:
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def _measure(write: Callable[[], object], count_read: Callable[[], int]) -> tuple[int, float]:
    Path("/proc/self/clear_refs").write_text("5")  # this resets the peak
    read, peak = count_read(), _peak_mib()
    write()
    return count_read() - read, _peak_mib() - peak


def django(kind: str) -> tuple[int, float]:
    """Run a write, and roll it back. Return how many rows the server has read, and this process's growth in MiB."""
    with transaction.atomic(), connection.cursor() as cursor:
        found = _measure(WRITES[kind][0], lambda: cursor.execute(ROWS_READ).fetchone()[0])
        transaction.set_rollback(True)
    return found


def sqlalchemy(kind: str) -> tuple[int, float]:
    with Session(engine) as session:
        return _measure(lambda: session.execute(*WRITES[kind][1]), lambda: session.scalars(sa.text(ROWS_READ)).one())


def main() -> None:
    answer_commands(django, sqlalchemy)
