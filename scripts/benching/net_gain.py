"""Compares the net gain that `peerage explain` reports with the measured difference, with and without the cache.

A Django process on PostgreSQL calls each function alternately with and without the cache, and writes now and then. The
estimate should be within a quarter of the difference for a function that benefits from caching, and negative for the
others.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from rig import output_of, postgres

from .measure import Row, Size
from .rivals import Missing, free_port

USERS, CALLS = 20, 30  # CALLS is the number of calls in one turn
SCHEMA = f"""
    CREATE TABLE person (id int PRIMARY KEY);
    CREATE TABLE note (id serial PRIMARY KEY, person_id int REFERENCES person, text text);
    CREATE INDEX ON note (person_id);
    INSERT INTO person SELECT generate_series(0, {USERS});
    INSERT INTO note (person_id, text) SELECT id, md5(n::text) FROM person, generate_series(1, 200) n;
    ANALYZE"""


def net_gain(size: Size) -> Iterator[Row]:
    if postgres.PROGRAM is None:
        raise Missing("PostgreSQL is not installed")
    with contextlib.closing(postgres.Postgres(free_port())) as server:
        program = f"from benching.net_gain import compare; compare({server.port}, {size.calls(100, 2)})"
        printed = output_of("-c", program, timeout=600, cwd=Path(__file__).parents[1])
        for name, (reported, measured, hits) in json.loads(printed).items():
            yield Row(f"net_gain_{name}", "us", reported, {"measured": measured}, "measured", note=f"{hits:.0%} hits")


def compare(port: int, turns: int) -> None:
    """Print, for each function, the reported and the measured gain of a call in microseconds, and its hit ratio."""
    import peerage
    from peerage._monitoring.diagnosis import inquiry

    notes, found = _set_up(port), {}

    def page(user: int) -> Any:
        return notes.filter(person_id=user % USERS).order_by("text")[:20]

    functions: dict[str, Callable[[int], object]] = {
        "pays": lambda user: (list(page(user)), notes.filter(person_id=user).count()),
        "lazy": page,
        "never_hits": lambda user: list(page(user)),
        "too_cheap": lambda user: user,
    }
    for name, plain in functions.items():
        cached, gained = peerage.cache("notes").cached(name=name, ttl="1h", tables=True, pickle=True)(plain), 0.0
        cached(0)
        for turn in range(turns):
            users = [turn * CALLS + call if name == "never_hits" else call % USERS for call in range(CALLS)]
            for user in range(USERS // 3):
                page(user)[0].save()
            gained += _seconds_of(plain, users) - _seconds_of(cached, users)
        [row] = inquiry.ask_fleet(peerage.get_peers()._node, name)
        found[name] = [figure / row["requests"] for figure in (1e6 * row["saved_seconds"], 1e6 * gained, row["hits"])]
    print(json.dumps(found))


def _seconds_of(function: Callable[[int], object], users: list[int]) -> float:
    began = time.perf_counter()
    for user in users:
        bool(function(user))  # this runs a lazy QuerySet
    return time.perf_counter() - began


def _set_up(port: int) -> Any:
    """Configure Django, fill the database, and return the manager of the notes."""
    import django
    from django.conf import settings
    from django.db import connection, models

    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres", "HOST": "127.0.0.1"}
    settings.configure(
        DATABASES={"default": database | {"PORT": str(port)}},
        PEERAGE_WATCH_ROWS=True,
        INSTALLED_APPS=["peerage.integrations.django"],
    )
    django.setup()

    class Note(models.Model):
        person_id, text = models.IntegerField(), models.TextField()

        class Meta:
            app_label, db_table = "peerage", "note"

    Note.__qualname__, globals()["Note"] = "Note", Note  # the pickle of a QuerySet names its model
    connection.cursor().execute(SCHEMA)
    return Note.objects
