#!/usr/bin/env python3
"""Measures what it costs to follow the rows behind joins, in CPU time of a worker and PostgreSQL together.

It compares the miss of a function that makes 200 joined queries with the same miss on 0.8.0, which looks nothing up.
It also compares a repeated hit that depends on 2,000 slices with one that depends on 30.
"""

from __future__ import annotations

import argparse
import contextlib
import statistics
import sys
import tempfile
from pathlib import Path
from typing import Any

import psycopg
from rig import Ports, releases
from rig.environment import changed, new_fleet
from rig.postgres import Postgres
from rig.workers import Worker

SHOP = Path(__file__).resolve().parents[1] / "tests" / "slices" / "carts_shop.py"
sys.path.insert(0, str(SHOP.parent))
import carts_schema  # noqa: E402

ROUNDS = 9
ROWS = """INSERT INTO cart (person_id) SELECT CASE WHEN n < 30 THEN 1 ELSE 2 END FROM generate_series(1, 2028) n;
          INSERT INTO line (cart_id) SELECT id FROM cart;
          CREATE INDEX ON cart (person_id); CREATE INDEX ON line (cart_id); DROP SCHEMA second CASCADE; ANALYZE"""
_DJANGO = "[lines.select_related('cart').get(pk=n).cart.n for n in range(1, 201)]"
_SQLALCHEMY = "db(lambda s: [s.get(L, n, options=[orm.joinedload(L.cart)]).cart.n for n in range(1, 201)])"
LOOPS = {
    "Django": (_DJANGO, "psycopg"),
    "Django in a transaction": (f"transaction.atomic(lambda: {_DJANGO})()", "psycopg"),
    **{f"SQLAlchemy with {driver}": (_SQLALCHEMY, driver) for driver in ("psycopg", "psycopg2", "asyncpg")},
}
HITS = "all(answer('lines.filter(cart__person={}).count()') for _ in range(50_000))"


def cpu_ms(worker: Worker, line: str, connection: Any) -> float:
    backends = connection.execute("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'")
    files = [Path(f"/proc/{pid}/schedstat") for pid in [worker("os.getpid()"), *(pid for (pid,) in backends)]]
    before = sum(int(file.read_text().split()[0]) for file in files)
    worker(line)
    return (sum(int(file.read_text().split()[0]) for file in files) - before) / 1e6


def compare(title: str, connection: Any, *pair: tuple[Worker, str]) -> None:
    """Print the median ratio of two lines, which take turns. A first round warms them up."""
    rounds = [[cpu_ms(worker, line, connection) for worker, line in pair] for _ in range(ROUNDS + 1)][1:]
    first, second = map(statistics.median, zip(*rounds, strict=True))
    ratio = statistics.median(one / other for one, other in rounds)
    print(f"{title}: {ratio:.2f} ({first:.0f} ms against {second:.0f} ms)", flush=True)


def main() -> None:
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ports = stack.enter_context(contextlib.closing(Ports()))
        server = stack.enter_context(contextlib.closing(Postgres(ports.base)))
        connection = stack.enter_context(psycopg.connect(server.url, autocommit=True))
        for step in carts_schema.create, carts_schema.migrate, carts_schema.fill:
            step(connection)
        connection.execute(ROWS)
        env = changed(new_fleet(ports.base + 1), ENABLE_PEERS="false", TEST_PORT=server.port)
        program = (
            f"import runpy, sys; sys.path.append({str(SHOP.parent)!r}); runpy.run_path({str(SHOP)!r}, None, __name__)"
        )
        stack.callback((new := Worker(env, folder / "new.log", [sys.executable, str(SHOP)])).end)
        stack.callback((old := Worker(env, folder / "old.log", releases.python(releases.V0_8, program))).end)
        for name, (loop, driver) in LOOPS.items():
            miss = f"answer.invalidate_all() and None, answer({loop!r}, 'public', {driver!r})"
            compare(f"200 joined queries against 0.8.0, {name}", connection, (new, miss), (old, miss))
        compare("50,000 hits with 2,000 slices against 30", connection, (new, HITS.format(2)), (new, HITS.format(1)))


if __name__ == "__main__":
    main()
