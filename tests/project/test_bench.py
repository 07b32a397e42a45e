"""scripts/bench.py runs, and its rows follow from what it measured. Counts are checked. Times are not, because the
machine is busy with tests."""

import json
import math
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from rig import PATIENT_S

ROOT = Path(__file__).resolve().parents[2]
MAY_BE_ZERO = ("% ", "loads in")        # units of shares and counts


def bench(*arguments):
    return subprocess.run(
        [sys.executable, str(ROOT / "scripts" / "bench.py"), *arguments], text=True, timeout=280,
        capture_output=True,
        env={**os.environ, "PEER_TIMEOUT": str(PATIENT_S),
             # the same compiler as for the native tests, so that nothing is built twice
             "PEERAGE_BUILD": str(ROOT / "native" / "build" / "check"), "WERROR": "-Werror"},
    )  # fmt: skip


def rows_of(*arguments):
    done = bench("--quick", "--json", *arguments)
    assert done.returncode == 0, done.stderr
    return {row["name"]: row for row in map(json.loads, done.stdout.splitlines())}


def check_row(row):
    """Each subject did some work, and the ratio is below 1 exactly if peerage is better."""
    ours, theirs, unit = row["ours"], row["others"][row["against"]], row["unit"]
    for who, figure in [("ours", ours), *row["others"].items()]:
        assert math.isfinite(figure) and (figure > 0 or figure == 0 and unit.startswith(MAY_BE_ZERO)), (who, row)
    if unit == "% hits":
        ours, theirs = 100 - ours, 100 - theirs
    elif unit.endswith("/s"):
        ours, theirs = theirs, ours
    assert row["ratio"] == pytest.approx(ours / theirs), row


def test_the_benchmark_shields_an_upstream_beside_both_proxies():
    rows = rows_of("--only", "shielding_hang")
    for name, count in ("at_once", 8), ("cached_failures", 0):
        row = rows[f"shielding_hang_{name}"]
        assert {"ours": row["ours"], **row["others"]} == dict.fromkeys(["ours", "nginx", "Varnish"], count)


def test_the_benchmark_compares_shielded_clients_with_other_http_caches():
    rows = rows_of("--only", "http_clients")
    for name in "hit", "miss", "unstored", "post":
        check_row(rows[f"http_clients_cpu_{name}"])
    for name, count in ("cold", 1), ("crossed", 0), ("changing_header", 20), ("hang_failures", 0):
        row = rows[f"http_clients_traffic_{name}"]
        assert row["ours"] == row["others"]["ours requests"] == count, row
    assert rows["http_clients_traffic_hang_at_once"]["ours"] <= 8


def test_the_benchmark_spends_a_quota_and_compares_throttles_with_an_earlier_release():
    pytest.importorskip("limits")
    rows = rows_of("--only", "quota_", "--only", "throttle_cost")
    assert 0 < rows.pop("quota_use_tokens")["ours"] < 100
    assert rows.pop("quota_use_refusals")["unit"] == "answers"
    assert len(rows) == 7
    for row in rows.values():
        check_row(row)


def test_the_benchmark_prints_the_rows_of_one_process():
    for needed in ("cachebox", "cachetools", "theine"):
        pytest.importorskip(needed)
    rows = rows_of("--only", "local_hit", "--only", "hit_ratio", "--only", "ordinary_hit", "--only", "page_")
    assert {"page_request_anonymous", "page_request_fastapi"} <= set(rows)
    assert {"ordinary_hit_async_model", "ordinary_hit_method_django", "page_hit"} <= set(rows)
    assert {"local_hit", "hit_ratio_zipf", "hit_ratio_scan", "hit_ratio_loop"} <= set(rows)
    for row in rows.values():
        check_row(row)
    assert {"cachebox", "cachetools", "dict"} == set(rows["local_hit"]["others"])
    for trace in "zipf", "scan", "loop":
        hits = rows[f"hit_ratio_{trace}"]
        assert hits["others"]["LRU"] < hits["ours"] < hits["others"]["optimum"] + 1, hits
    for trace in "visitors", "sliding", "batches":
        hits = rows[f"hit_ratio_{trace}"]
        assert 0.85 * hits["others"]["LRU"] < hits["ours"] <= hits["others"]["optimum"], hits


def test_the_benchmark_compares_long_keys_with_cachebox():
    pytest.importorskip("cachebox")
    rows = rows_of("--only", "long_key")
    assert {"long_key_10_ids", "long_key_10000_ids", "long_key_100_kb"} < set(rows)
    for row in rows.values():
        check_row(row)


def test_the_benchmark_compares_joined_queries_with_an_earlier_release():
    rows = rows_of("--only", "join_costs")
    assert len(rows) == 5
    for row in rows.values():
        check_row(row)


def test_the_benchmark_measures_misses_in_a_large_tenant():
    rows = rows_of("--only", "large_tenant")
    for row in rows.values():
        check_row(row)
    assert rows["large_tenant_page_memory"]["ours"] < 2048 < rows["large_tenant_filtered_memory"]["ours"]


def test_the_benchmark_compares_results_with_rivals_as_their_manuals_show():
    for needed in ("cachebox", "cachetools", "fastapi"):
        pytest.importorskip(needed)
    rows = rows_of("--only", "result_hit", "--only", "table_route", "--only", "thread_hits")
    for row in rows.values():
        check_row(row)
    assert len(rows) == 25 and rows["result_hit_models"]["against"] == "unpickling"
    assert set(rows["result_hit_full_table_readonly"]["others"]) == {"cachebox", "cachetools"}


def test_the_benchmark_compares_a_hit_at_the_owner_with_redis(native_build):
    native_build("check")
    pytest.importorskip("redis")
    for program in ("redis-server", "openssl"):
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")
    rows = rows_of("--only", "owner_hit_sync_56k", "--only", "owner_hit_async_1k")
    names = {name for name in rows if not name.endswith("_uvloop")}    # uvloop may not be installed
    assert names == {
        "owner_hit_sync_56k", "owner_hit_sync_56k_plain",
        "owner_hit_async_1k", "owner_hit_async_1k_plain"}
    for row in rows.values():
        check_row(row)
    assert rows["owner_hit_sync_56k"]["against"] == "redis-py TLS"
    assert "ping-pong" in rows["owner_hit_sync_56k"]["others"]
    assert {"ping-pong", "Protocol"} < rows["owner_hit_async_1k"]["others"].keys()
    for name in "owner_hit_sync_56k", "owner_hit_async_1k":     # and not the caller's own copy
        assert float(re.search(r"the owner answered ([\d.]+)%", rows[name]["note"])[1]) > 80


@pytest.mark.alone       # on a busy machine, an application may answer nothing in the short time
def test_the_benchmark_asks_an_application_with_each_cache():
    for needed in ("cashews", "fastapi", "redis"):
        pytest.importorskip(needed)
    for program in ("redis-server", "openssl", "wrk"):
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")
    rows = rows_of("--only", "application_1k")
    assert set(rows) == {"application_1k" + what for what in (
        "", "_dict", "_early", "_early_cashews", "_p99", "_early_p99", "_loads", "_memory")}
    for row in rows.values():
        check_row(row)
        assert {"redis.asyncio", "cashews", "dict", "nothing"} < set(row["others"])


@pytest.mark.alone       # as above
def test_the_benchmark_asks_a_django_application(native_build):
    native_build("check")
    pytest.importorskip("django_redis")
    rows = rows_of("--only", "django_application")
    assert set(rows) == {"django_application" + what for what in ("", "_p99", "_memory")}
    for row in rows.values():
        check_row(row)
    assert rows["django_application"]["others"]["floor"] > 0


def test_the_benchmark_times_reads_and_writes_through_django(native_build):
    native_build("check")
    pytest.importorskip("django_redis")
    rows = rows_of("--only", "verbs_4", "--only", "write_soak")
    verbs = "get", "set", "add", "incr", "touch", "delete", "get_many", "set_many", "delete_many"
    assert {f"verbs_4_{prefix}{verb}" for prefix in ("", "a") for verb in verbs} < set(rows)
    assert {"write_soak_rate", "write_soak_memory"} < set(rows)
    for row in rows.values():
        check_row(row)
    assert {"django-redis", "diskcache", "floor"} <= set(rows["verbs_4_set"]["others"])


def test_the_benchmark_asks_a_web_server_that_has_just_started():
    pytest.importorskip("gunicorn")
    row = rows_of("--only", "first_request")["first_request"]
    check_row(row)
    assert {"no hooks", "no peers"} == set(row["others"])


def test_the_benchmark_compares_a_fleet_with_one_process():
    rows = rows_of("--only", "shared_memory")
    assert {"shared_memory_loads_2", "shared_memory_sets_4", "shared_memory_plenty_4"} == set(rows)
    for row in rows.values():
        check_row(row)
        assert row["ours"] < 1 and row["ratio"] <= row["goal"], row


def test_the_benchmark_measures_the_choice_of_an_owner(native_build):
    native_build("check")
    rows = rows_of("--only", "grow_owner")
    counts = ("2", "24", "1000")
    assert set(rows) == {f"grow_owner_{n}{which}" for n in counts for which in ("", "_remembered")}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_measures_the_longest_hold_of_the_lock(native_build):
    native_build("check")
    rows = rows_of("--only", "lock_hold")
    assert set(rows) == {"lock_hold_64", "lock_hold_640"}
    for row in rows.values():
        check_row(row)
        assert set(row["others"]) == {"allowed", "fill", "stall", "repair", "overdraft", "clear"}


def test_the_benchmark_compares_lists_of_ids_with_dogpile():
    for needed in ("dogpile.cache", "redis"):
        pytest.importorskip(needed)
    rows = rows_of("--only", "cached_many")
    assert set(rows) == {"cached_many_hit", "cached_many_miss", "cached_many_tenfold"}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_compares_a_miss_with_django_redis():
    pytest.importorskip("django_redis")
    rows = rows_of("--only", "miss_cost_4")
    assert set(rows) == {f"miss_cost_4_{kind}{what}" for kind in ("plain", "tables", "row") for what in ("", "_pays")}
    for row in rows.values():       # a difference of two short times may have any sign
        assert row["ratio"] == pytest.approx(row["ours"] / row["others"]["django-redis"]), row


def test_the_benchmark_measures_snapshots():
    rows = rows_of("--only", "snapshot")
    assert set(rows) == {f"snapshot_{what}{size}" for what in ("save", "restore") for size in ("", "_tenfold")}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_compares_a_crash_and_a_reload_with_a_restart_of_redis():
    rows = rows_of("--only", "sessions")
    assert set(rows) == {f"sessions_{event}_{what}" for event in ("kill", "reload")
                         for what in ("cpu", "read", "cpu_growth", "memory_growth")}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_measures_the_journal(native_build):
    native_build("check")
    pytest.importorskip("django")
    rows = rows_of("--only", "journal_", "--only", "invalidation")
    assert set(rows) == {"invalidation_invalidate", "invalidation_invalidate_tag"} | {"journal_" + what for what in (
        "set", "set_many", "get", "recovery", "recovery_tenfold", "read_pause", "size")}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_names_an_unknown_row():
    done = bench("--only", "owner_hits")
    assert done.returncode != 0
    assert "no row 'owner_hits'" in done.stderr and "owner_cpu_1k" in done.stderr


def test_the_benchmark_compares_the_bus_with_redis():
    for needed in ("redis", "channels_redis"):
        pytest.importorskip(needed)
    if not shutil.which("redis-server"):
        pytest.skip("redis-server is not installed")
    rows = rows_of("--only", "bus_")
    assert set(rows) == {
        "bus_remote", "bus_remote_p99", "bus_host", "bus_deliveries", "bus_deliveries_channels", "bus_rooms",
        "bus_restart", "bus_load_hit", "bus_load_memory", "bus_load_owner_hit", "bus_group_sends",
        "bus_group_sends_stalled",
    }  # fmt: skip
    for row in rows.values():
        check_row(row)
    assert (rows["bus_rooms"]["ours"], rows["bus_restart"]["ours"]) == (1, 0)


def test_the_benchmark_measures_presence():
    rows = rows_of("--only", "presence", "--only", "presence_records")
    assert set(rows) == {"presence_join", "presence_goodbye", "presence_killed", "presence_records"}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_measures_how_leases_change_hands():
    rows = rows_of("--only", "lease")
    assert set(rows) == {
        f"lease_{end}_{arbiter}" for end in ("killed", "ended") for arbiter in ("host", "redis", "workers")}
    for row in rows.values():
        check_row(row)


def test_the_benchmark_compares_a_relay_with_one_by_http():
    for needed in ("httpx", "uvicorn", "websockets"):
        pytest.importorskip(needed)
    rows = rows_of("--only", "relay_")
    assert set(rows) == {"relay_request", "relay_websocket"}
    check_row(rows["relay_request"])
    assert {"httpx", "direct"} == set(rows["relay_request"]["others"])
