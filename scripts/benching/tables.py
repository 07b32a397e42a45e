"""Generates the tables of figures in README.md and docs/dev/PERFORMANCE.md. A page requests a table with the comment
`<!-- figures: NAME -->`, followed by `<!-- end -->`."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from string import ascii_uppercase
from typing import Any, NamedTuple

from . import other_writes, quota
from .figures import FILE, Figures, read
from .http_clients import cpu as http_cpu
from .http_clients import traffic as http_traffic
from .shielding import rows as shielding
from .shop import ORMS, VISITS
from .verbs import LIMITS

UNMEASURED = "–"
UNITS = {
    "us": " µs",
    "us CPU": " µs",
    "us per entry": " µs",
    "ns": " ns",
    "ms": " ms",
    "ms more": " ms",
    "s": " s",
    "KB": " KB",
    "MB": " MB",
    "MiB": " MiB",
    "bytes": " B",
    "bytes per entry": " B",
    "requests/s": "/s",
    "writes/s": "/s",
    "hits/s": "/s",
    "% hits": "%",
    "% CPU": "%",
    "% of calls": "%",
    "% of a core": "%",
    "% of the quota": "%",
    "% of subscriptions": "%",
}


class Table(NamedTuple):
    """`columns` maps a heading to a contender of the row, to "ratio", "p99", "against" or "rival", or to "/CONTENDER"
    for the ratio to that contender. With the prefix "PATTERN:", the cell comes from the row whose name is the pattern
    with the line's name in place of {}."""

    only: str  # the arguments of `bench.py --only` that measure it
    columns: dict[str, str]
    lines: dict[str, str]  # maps each line's label to the name of its row


def beside(*others: str) -> dict[str, str]:
    return {"peerage": "ours", **{who: who for who in others}}


def remote_reads(client: str) -> dict[str, str]:
    return {
        "peerage": "ours",
        "p99": "p99",
        "over TCP": "ours TCP",
        "`get`": "ours get",
        **{who: who for who in (client, f"{client} Unix", f"{client} TLS", "ping-pong")},
    }


def verb_label(verb: str) -> str:
    method = verb.removesuffix("_miss")
    return f"`{method}`" + {"": "", "_miss": ", missing"}[verb.removeprefix(method)]


def verb_lines(prefix: str, batches: bool) -> dict[str, str]:
    return {verb_label(verb): prefix + verb for verb in LIMITS if ("_many" in verb) == batches}


BASELINE = {"peerage": "ours", "baseline": "against"}
DJANGO = beside("django-redis", "django-vcache", "diskcache")
FASTAPI = {
    "peerage": "ours",
    "with `early=1`, `at_owner=True`": "ours early",
    "redis.asyncio": "redis.asyncio",
    "cashews, with early refresh": "cashews",
    "a dict per worker": "dict",
}
HTTP_CACHES = {
    "peerage, httpx": "ours",
    "peerage, requests": "ours requests",
    "hishel, Redis": "hishel Redis",
    "hishel, SQLite": "hishel SQLite",
    "requests-cache, Redis": "requests-cache Redis",
    "requests-cache, SQLite": "requests-cache SQLite",
    "requests-cache, memory": "requests-cache memory",
    "CacheControl, memory": "CacheControl memory",
}
COORDINATIONS = {"no coordination": "none", "a Redis lease": "redis", "peers": "ours"}
COALESCING = {
    "fetches per key and TTL": "coalescing_fetches",
    "median latency": "coalescing_p50",
    "99th percentile": "coalescing_p99",
}
# The README compares each row with the best of these rivals that the row has measured.
RIVALS = "cachebox", "cachetools", "hishel SQLite", "hishel Redis", "django-redis", "django-vcache", "diskcache"

TABLES = {
    "http_clients_traffic": Table("http_clients_traffic", HTTP_CACHES, http_traffic.LINES),
    "http_clients_cpu": Table(
        "http_clients_cpu", HTTP_CACHES | {"bare httpx": "httpx", "bare requests": "requests"}, http_cpu.LINES
    ),
    "http_clients_others": Table(
        "http_clients_cpu",
        {
            "peerage, urllib3": "ours urllib3",
            "bare urllib3": "urllib3",
            "peerage, aiohttp": "ours aiohttp",
            "aiohttp-client-cache, memory": "aiohttp-client-cache memory",
            "bare aiohttp": "aiohttp",
        },
        http_cpu.LINES,
    ),
    "coalescing": Table("coalescing", COORDINATIONS, COALESCING),
    "coalescing_headline": Table("", COORDINATIONS, COALESCING),
    "headline": Table(
        "",
        {"peerage": "ours", "rival": "rival"},
        {
            "function: hit": "local_hit_decorated",
            "function: miss": "miss_cost_4_plain",
            "httpx: hit": "http_clients_cpu_hit",
            "httpx: miss": "http_clients_cpu_miss",
            "httpx: POST": "http_clients_cpu_post",
            "httpx: fetches for 32 callers": "http_clients_traffic_cold",
            "httpx: fetches for 20 visits with a changing header": "http_clients_traffic_changing_header",
            **{f"Django: `{verb}`": f"verbs_4_{verb}" for verb in ("get", "set", "incr", "delete_many")},
        },
    ),
    "shielding": Table("shielding", beside("nginx", "Varnish"), shielding.lines()),
    "quota_use": Table(
        "quota_use",
        {"with `quota`": "ours", quota.WITHOUT_QUOTA: quota.WITHOUT_QUOTA},
        {"tokens used": "quota_use_tokens", "answers 429": "quota_use_refusals"},
    ),
    "quota_entry": Table(
        "quota_entry",
        beside(*quota.STRATEGIES) | {"ratio": "ratio"},
        {"the estimate stays": "quota_entry_estimate", "the exit settles another cost": "quota_entry_settled"},
    ),
    "main_job": Table(
        "",
        beside("cachebox", "cachetools"),
        {
            "a small result": "local_hit_decorated",
            "50 rows, `readonly=True`": "result_hit_dicts_readonly",
            "50 rows, with a copy for each caller": "result_hit_dicts",
        },
    ),
    "fastapi": Table(
        "application_56k",
        FASTAPI | {"a third of the memory": "ours third", "no cache": "nothing"},
        {
            what: f"application_56k{suffix}"
            for what, suffix in (("requests", ""), ("p99", "_p99"), ("loads in 10 s", "_loads"), ("memory", "_memory"))
        },
    ),
    "django": Table(
        "django_application",
        DJANGO | {"floor": "floor"},
        {"requests": "django_application", "p99": "django_application_p99", "memory": "django_application_memory"},
    ),
    "verbs": Table("verbs_4", DJANGO | {"floor": "floor"}, verb_lines("verbs_4_", False)),
    "fleet_size": Table(
        "verbs_4 verbs_40",
        {
            f"{workers}{label}": f"verbs_{workers}_{prefix}{{}}:/django-redis"
            for label, prefix in ((" workers", ""), (", async", "a"))
            for workers in (4, 40)
        },
        verb_lines("", False) | verb_lines("", True),
    ),
    "ordinary_hit": Table(
        "ordinary_hit",
        {
            "peerage": "ordinary_hit_function_{}:ours",
            "cachebox": "ordinary_hit_function_{}:cachebox",
            "ratio": "ordinary_hit_function_{}:ratio",
            "ratio, async": "ordinary_hit_async_{}:ratio",
            "ratio, method": "ordinary_hit_method_{}:ratio",
        },
        {
            **{f"argument: {name}": name.lower() for name in ("int", "UUID", "date", "enum", "dataclass", "model")},
            "Django's `cached`": "django",
            "with an active language": "django_language",
            "with an active language and time zone": "django_both",
            "with `localized=False`": "django_unlocalized",
        },
    ),
    "long_key": Table(
        "long_key",
        beside("cachebox"),
        {f"{count:,} ids": f"long_key_{count}_ids" for count in (10, 200, 10_000)}
        | {"text of 100 KB": "long_key_100_kb"},
    ),
    "result_hit": Table(
        "result_hit",
        {
            **{heading: f"result_hit_{{}}:{who}" for heading, who in (BASELINE | {"ratio": "ratio"}).items()},
            "ratio, full cache": "result_hit_full_{}:ratio",
        },
        {
            **{
                f"{label}{', readonly' * bool(suffix)}": name + suffix
                for suffix in ("", "_readonly")
                for label, name in (
                    ("50 dicts", "dicts"),
                    ("50 dataclasses", "dataclasses"),
                    ("50 models", "models"),
                    ("a dict of 10,000", "table"),
                )
            },
            "a frozenset of 10,000": "frozenset",
            "50 tuples": "tuples",
            "text of 56 KB": "text",
        },
    ),
    "cached_many": Table(
        "cached_many",
        BASELINE,
        {
            "100 ids that this worker has": "cached_many_hit",
            "100 ids that nobody has": "cached_many_miss",
            "10,000 ids that nobody has": "cached_many_tenfold",
        },
    ),
    "shop": Table(
        "shop_requests",
        {"rows": "ours", **{who: who for who in ("tables", "tags", "django-cacheops", "django-cachalot")}},
        {
            f"{title}: {label}": f"shop_{orm}_{name}"
            for orm, title in (ORMS | {VISITS: "short visits"}).items()
            for label, name in (("hits", "hits"), ("wrong answers", "wrong"), ("CPU time", "cpu"))
        },
    ),
    "other_writes_delay": Table(
        "other_writes_delay",
        {"median delay": "ours", "worst": "worst"},
        {label: f"other_writes_delay_{writer}" for writer, label in other_writes.WRITERS.items()},
    ),
    "misses": Table(
        "miss_cost_4 miss_cost_rows",
        beside("django-redis")
        | {"ratio": "ratio", "break-even": "{}_pays:ours", "break-even of django-redis": "{}_pays:django-redis"},
        {
            "a plain function, 4 workers": "miss_cost_4_plain",
            "`tables=True`, 4 workers": "miss_cost_4_tables",
            "the same with a row as argument, 4 workers": "miss_cost_4_row",
            "row-level invalidation, 4 workers": "miss_cost_rows_followed",
        },
    ),
    "page_request": Table(
        "page_request",
        {"a hit": "ours", "a constant": "constant", "ratio": "ratio"},
        {
            "`cache_page`": "page_request_django",
            "with `vary=()`": "page_request_declared",
            "with `vary=()`, `anonymous=True`": "page_request_anonymous",
            "`ResponseCache` on FastAPI": "page_request_fastapi",
        },
    ),
    "page_rival": Table(
        "page_request",
        beside("Django") | {"ratio": "ratio"},
        {"`cache_page`": "page_request_django_rival", "with `vary=()`": "page_request_declared_rival"},
    ),
    "remote_sync": Table(
        "owner_hit_sync_1k owner_hit_sync_56k",
        remote_reads("redis-py"),
        {
            "1 KB": "owner_hit_sync_1k",
            "56 KB": "owner_hit_sync_56k",
        },
    ),
    "remote_async": Table(
        "owner_hit_async_1k",
        remote_reads("redis.asyncio"),
        {"1 KB, asyncio": "owner_hit_async_1k", "1 KB, uvloop": "owner_hit_async_1k_uvloop"},
    ),
    "cpu": Table(
        "owner_cpu",
        beside("redis", "redis TLS", "memcached", "bare TCP")
        | {"peerage Unix": "ours Unix", "redis Unix": "redis Unix", "bare Unix": "bare"},
        {"1 KB": "owner_cpu_1k", "1 KB, 16 pipelined": "owner_cpu_1k_pipelined", "56 KB": "owner_cpu_56k"},
    ),
    "footprint": Table(
        "idle holder_memory",
        beside(),
        {
            "one of 16 idle nodes: share of a core": "idle_cpu",
            "the memory that it adds to its worker": "idle_memory",
            "`peerage hold`, resident, with 2,000 idle plain connections": "holder_memory",
        },
    ),
    "entry": Table(
        "memory_per_entry",
        beside("redis", "cachebox", "cachetools"),
        {"a key of 12 bytes, a value of 100": "memory_per_entry"},
    ),
    "hit_ratio": Table(
        "hit_",
        beside("LRU", "W-TinyLFU (theine)", "LFU (cachebox)", "optimum"),
        {
            "Zipf": "hit_ratio_zipf",
            "Zipf with scans": "hit_ratio_scan",
            "a loop, 1.5 times the cache": "hit_ratio_loop",
            "that loop, each key read again 100 keys later": "hit_ratio_loop_twice",
            "visitors who come and go": "hit_ratio_visitors",
            "a sliding window of keys": "hit_ratio_sliding",
            "batches that are read twice": "hit_ratio_batches",
            "Twitter trace": "hit_ratio_twitter",
            "CloudPhysics trace": "hit_ratio_cloudphysics",
        },
    ),
    "sessions": Table(
        "sessions",
        {
            "CPU time": "sessions_{}_cpu:ours",
            "Redis, CPU time": "sessions_{}_cpu:Redis",
            "longest read": "sessions_{}_read:ours",
            "Redis, restart": "sessions_{}_read:Redis",
            "growth of CPU time": "sessions_{}_cpu_growth:ratio",
            "growth of memory": "sessions_{}_memory_growth:ratio",
        },
        {"SIGKILL": "kill", "SIGHUP": "reload"},
    ),
    "messages": Table(
        "bus_remote bus_deliveries",
        BASELINE,
        {
            "latency over TCP": "bus_remote",
            "its p99": "bus_remote_p99",
            "fan-out, per delivery": "bus_deliveries",
            "the same through Channels": "bus_deliveries_channels",
        },
    ),
    "arenas": Table(
        "arenas",
        {"`MALLOC_ARENA_MAX=1`": "ours", "glibc's default": "default"},
        {
            "growth with 16 MiB": "arenas_memory_16",
            "growth with 64 MiB": "arenas_memory_64",
            "a miss": "arenas_miss",
            "a `set` and a `get` among three nodes": "arenas_requests",
            "a query of SQLite": "arenas_queries",
        },
    ),
}


def cell(row: dict[str, Any], who: str) -> str:
    if not row:
        return UNMEASURED
    if who == "ratio":
        return f"{row['ratio']:.2f}"
    if who.startswith("/"):
        return f"{row['ours'] / row['others'][who[1:]]:.2f}"
    if who == "against":
        return f"{cell(row, row['against'])} ({row['against']})"
    if who == "rival":
        best = min((rival for rival in RIVALS if rival in row["others"]), key=row["others"].get)
        return f"{cell(row, best)} ({best.split()[0]})"
    value = {"ours": row["ours"], "p99": row["p99"].get("ours"), **row["others"]}.get(who)
    if value is None:
        return UNMEASURED
    return (f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}") + UNITS.get(row["unit"], "")


def sources(table: Table, name: str, figures: Figures) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield the row and the contender for each cell of a line."""
    for column in table.columns.values():
        pattern, _, who = column.rpartition(":")
        yield figures.get((pattern or "{}").format(name), {}), who


def setups_of(table: Table, figures: Figures) -> set[str]:
    return {row["setup"] for name in table.lines.values() for row, _ in sources(table, name, figures) if row}


def markdown(table: Table, figures: Figures, letters: dict[str, str]) -> str:
    lines = [f"| | {' | '.join(table.columns)} |", "|---|" + "--:|" * len(table.columns)]
    for label, name in table.lines.items():
        cells = [cell(*source) for source in sources(table, name, figures)]
        if set(cells) != {UNMEASURED}:
            lines.append(f"| {label} | {' | '.join(cells)} |")
    if not setups_of(table, figures):
        lines = []
    if table.only:
        used = ", ".join(sorted(letters[setup] for setup in setups_of(table, figures)))
        options = " ".join(f"--only {name}" for name in table.only.split())
        lines += ["", f"`{options}`" + {"": ", not measured.", "A": ""}.get(used, f", setup {used}.")]
    return "\n".join(lines)


def fill(page: str, figures: Figures) -> str:
    """Return the page with all its tables of figures regenerated."""
    uses = Counter(setup for table in TABLES.values() for setup in sorted(setups_of(table, figures)))
    setups = [setup for setup, _ in uses.most_common()]
    letters = dict(zip(setups, ascii_uppercase, strict=False))
    made = {name: markdown(table, figures, letters) for name, table in TABLES.items()}
    made["setups"] = "\n".join(f"- **{letter}:** {setup}." for setup, letter in letters.items())
    return re.sub(
        r"(<!-- figures: (\w+) -->\n).*?(<!-- end -->)",
        lambda found: f"{found[1]}{made[found[2]]}\n{found[3]}",
        page,
        flags=re.DOTALL,
    )


def pages() -> dict[Path, str]:
    """Return the text that each page should have, according to the recorded figures."""
    docs = FILE.parent
    return {page: fill(page.read_text(), read()) for page in (docs / "PERFORMANCE.md", docs.parents[1] / "README.md")}
