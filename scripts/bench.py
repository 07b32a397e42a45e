#!/usr/bin/env python3
"""Compares the speed and the memory of peerage with its alternatives. Each row prints medians, the p99, and
the ratio of peerage to one alternative. Below 1, peerage is better.

    scripts/bench.py                          all rows, in one to two hours
    scripts/bench.py --only local_hit         the rows whose names begin like this; may be repeated
    scripts/bench.py --runs 3                 of three runs of each row, the one with the median ratio
    scripts/bench.py --json                   one JSON object per row
    scripts/bench.py --record                 put the rows that ran into docs/dev/figures.json and the manual's tables
    scripts/bench.py --chart docs/bench.png   also draw the ratios
    scripts/bench.py --soak-seconds 60        instead of five minutes of writes in write_soak and journal_read_pause
    scripts/bench.py --quick                  only check that every row runs; the numbers mean nothing

It needs: pip install -e '.[bench,demo,server]', redis-server, memcached, nginx, varnish, wrk, openssl, valgrind and a C compiler.
For hit_ratio_public it downloads 81 MB from PyPI, once. If something is missing, it leaves out the rows that need
it, and names them on standard error.
Exit status: 0, or 1 if a row failed.
"""

from __future__ import annotations

import argparse
import json
import sys
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from benching import (
    application, arenas, batches, bus, chart, django_application, figures, first_request, fleet, holder, invalidation,
    joins, journal, kept, large_tenant,
    large_writes, leases, local, lock, misses, net_gain, other_writes, owner, page_hits, page_requests,
    patterns, pieces, quota, redis_load, relays, repair, restarts, row_arguments, sessions, shop, tables, transactions,
    throttle_costs, throttle_entry, verbs, watched_tables,
)  # fmt: skip
from benching.http_clients.cpu import http_clients_cpu
from benching.http_clients.traffic import http_clients_traffic
from benching.measure import Row, Size
from benching.model_sdks import model_sdks
from benching.rivals import Missing
from benching.shielding.rows import SHOWN, shielding

from peerage import _native

ROWS: dict[str, Callable[[Size], Iterator[Row]]] = {
    "local_hit": local.local_hit,
    "local_hit_decorated": local.local_hit_decorated,
    "ordinary_hit": local.ordinary_hit,
    "long_key": local.long_key,
    "result_hit": local.result_hit,
    "table_route": local.table_route,
    "thread_hits": local.thread_hits,
    "invalidate_all": invalidation.invalidate_all,
    "page_hit": page_hits.page_hit,
    "page_request": page_requests.page_request,
    "owner_hit_sync_56k": partial(owner.owner_hit_sync, label="56k"),
    "owner_hit_sync_1k": partial(owner.owner_hit_sync, label="1k"),
    "owner_hit_sync_56k_encrypted": partial(owner.owner_hit_sync, label="56k", encrypted=True),
    "owner_hit_async_56k": partial(owner.owner_hit_async, label="56k"),
    "owner_hit_async_1k": partial(owner.owner_hit_async, label="1k"),
    "owner_run_1k": owner.owner_run,
    "get_many_1k": owner.get_many,
    "owner_floor_56k": owner.owner_floor,
    "owner_cpu_1k": partial(owner.owner_cpu, label="1k"),
    "owner_cpu_56k": partial(owner.owner_cpu, label="56k"),
    "owner_cpu_1k_pipelined": partial(owner.owner_cpu, label="1k", deep=16),
    "application_56k": partial(application.application, label="56k"),
    "application_1k": partial(application.application, label="1k"),
    **{f"verbs_{workers}": partial(verbs.verbs, workers=workers) for workers in verbs.WORKERS},
    **{f"neighbour_reads_{workers}": partial(verbs.neighbour_reads, workers=workers) for workers in (4, 40)},
    **{f"shielding_{name}": partial(shielding, scenario=name) for name in SHOWN},
    "http_clients_cpu": http_clients_cpu,
    "http_clients_traffic": http_clients_traffic,
    "django_application": django_application.django_application,
    "throttle_entry": throttle_entry.throttle_entry,
    "throttle_cost": throttle_costs.throttle_cost,
    "throttle_instructions": throttle_costs.throttle_instructions,
    "quota_use": quota.quota_use,
    "quota_entry": quota.quota_entry,
    "model_sdks": model_sdks,
    "write_soak": verbs.write_soak,
    "first_request": first_request.first_request,
    "load_overhead": fleet.load_overhead,
    "cached_many": batches.cached_many,
    "transactions": transactions.transactions,
    "tables_hit": watched_tables.tables_hit,
    "tables_locked": watched_tables.tables_locked,
    "tables_unfollowed": watched_tables.tables_unfollowed,
    **{f"tables_commit_{count}": partial(watched_tables.tables_commit, workers=count) for count in watched_tables.WORKERS},
    **{f"shop_requests_{orm}": partial(shop.shop, orm=orm) for orm in (*shop.ORMS, shop.VISITS)},
    "shop_hit": shop.shop_hit,
    "shop_import": shop.shop_import,
    "join_costs": joins.join_costs,
    "large_tenant": large_tenant.large_tenant,
    "large_writes": large_writes.large_writes,
    "other_writes_delay": other_writes.other_writes_delay,
    "other_writes_cpu": other_writes.other_writes_cpu,
    **{f"miss_cost_{count}": partial(misses.miss_cost, workers=count) for count in misses.WORKERS},
    "miss_cost_rows": misses.rows_followed,
    "net_gain": net_gain.net_gain,
    "row_arguments": row_arguments.row_arguments,
    "hit_ratio": kept.hit_ratio,
    "hit_ratio_public": kept.hit_ratio_public,
    "shared_memory": kept.shared_memory,
    "memory_per_entry": fleet.memory_per_entry,
    "repair": repair.repair,
    "lock_hold": lock.lock_hold,
    "delete_pattern": patterns.delete_pattern,
    "large_value": pieces.large_value,
    "large_hit": pieces.large_hit,
    "arenas": arenas.arenas,
    "restart": restarts.restart,
    "sessions": sessions.sessions,
    "snapshot": restarts.snapshot,
    "journal_set": journal.journal_set,
    "invalidation": invalidation.invalidation,
    "journal_recovery": journal.journal_recovery,
    "journal_read_pause": journal.journal_read_pause,
    "idle": fleet.idle,
    "idle_redis": redis_load.idle_redis,
    "unusable_redis": redis_load.unusable_redis,
    "bus_remote": bus.bus_remote,
    "bus_host": bus.bus_host,
    "bus_deliveries": bus.bus_deliveries,
    "bus_group_sends": bus.bus_group_sends,
    "bus_rooms": bus.bus_rooms,
    "bus_load": bus.bus_load,
    "bus_restart": bus.bus_restart,
    "presence": bus.presence,
    "presence_vanished": bus.presence_vanished,
    "presence_records": bus.presence_records,
    "lease": leases.takeovers,
    "relay_request": relays.relay_request,
    "relay_websocket": relays.relay_websocket,
    "holder_memory": holder.holder_memory,
    "grow_get": fleet.grow_get,
    "grow_owner": owner.grow_owner,
    "coalescing": fleet.coalescing,
    "grow_nodes": fleet.grow_nodes,
}


def show(row: Row) -> str:
    def said(who: str, value: float) -> str:
        tail = f" (p99 {row.p99[who]:.4g})" if who in row.p99 else ""
        return f"{who} {value:.4g}{tail}"

    goal = "" if row.goal is None else f"  goal {row.goal:.3g}" + (
        "" if row.ratio <= row.goal else "  MISSED")
    others = ", ".join(said(who, value) for who, value in row.others.items())
    head = f"{row.name:34} {said('ours', row.ours)} {row.unit}  ratio {row.ratio:.3f}{goal}"
    return head + f"\n    {others}" + (f"\n    {row.note}" if row.note else "")


def chosen(only: list[str]) -> dict[str, Callable[[Size], Iterator[Row]]]:
    """The rows with these names. If there is no row with such a name, it is taken as the beginning of
    names."""
    if not only:
        return ROWS
    found = {}
    for name in only:
        these = {name: ROWS[name]} if name in ROWS else {
            row: run for row, run in ROWS.items() if row.startswith(name)}  # fmt: skip
        if not these:
            sys.exit(f"bench: there is no row {name!r}; the rows are {', '.join(ROWS)}")
        found.update(these)
    return found


def median_of(runs: int, run: Callable[[Size], Iterator[Row]], size: Size) -> Iterator[Row]:
    """Each row from the run in which its ratio was the median, so that its figures still belong to one run."""
    results: dict[str, list[Row]] = {}
    for _ in range(runs):
        for row in run(size):
            found = results.setdefault(row.name, [])
            found.append(row)
            if len(found) == runs:
                yield sorted(found, key=lambda each: each.ratio)[runs // 2]


def record(row: Row) -> None:
    figures.record(row, figures.setup())
    for page, text in tables.pages().items():
        page.write_text(text)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", default=[], metavar="ROW",
                        help="run this row, or the rows whose names begin like this")
    parser.add_argument("--runs", type=int, choices=(1, 3, 5), default=1, help="take the median of so many runs")
    parser.add_argument("--json", action="store_true", help="print one JSON object per row")
    purpose = parser.add_mutually_exclusive_group()
    purpose.add_argument("--quick", action="store_true", help="only check that every row runs")
    purpose.add_argument("--record", action="store_true", help="put the rows that ran into the manual")
    purpose.add_argument("--soak-seconds", type=int, default=Size.soak_s, metavar="S",
                         help="how long the rows about sustained writes run")
    parser.add_argument("--chart", metavar="PNG", help="draw the ratios into this file")
    arguments = parser.parse_args()
    if arguments.soak_seconds < 1:
        parser.error("--soak-seconds takes at least 1")
    wanted = chosen(arguments.only)
    if hasattr(_native, "_FOR_DEVELOPMENT") and not arguments.quick:
        parser.error("the extension is the build for development, whose speed is not that of a wheel. "
                     "Install the optimized one: pip install -e '.[bench,demo,server]'")
    rows: list[Row] = []
    failed = False
    for name, run in wanted.items():
        try:
            for row in median_of(arguments.runs, run, Size(arguments.quick, arguments.soak_seconds)):
                rows.append(row)
                print(json.dumps(row.as_json()) if arguments.json else show(row), flush=True)
                if arguments.record:
                    record(row)
        except (Missing, ModuleNotFoundError) as missing:
            print(f"bench: {name} is left out: {missing}", file=sys.stderr)
        except Exception:
            print(f"bench: {name} failed", file=sys.stderr)
            traceback.print_exc()
            failed = True
    if arguments.chart and rows:
        chart.draw(rows, Path(arguments.chart))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
