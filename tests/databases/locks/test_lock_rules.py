"""Shows each rule for locks step by step. lock_checks.py has the steps, which share a worker to save time."""

import sys

import pytest
from rig import DEADLINE_S, until
from rig.workers import Failed

ANYWHERE = [
    "each_way_to_commit_announces",
    "job_of_a_commit_gets_the_new_result",
    "write_in_autocommit_invalidates_only_afterwards",
    "each_lock_doubts_only_announced_tables",
    "import_reuses_its_own_result",
    "later_write_drops_what_is_unfollowed",
    "holder_waits_for_no_run",
    "interrupted_announcement_commits_nothing",
    "bypass_cures_a_call_before_the_lock",
    "bypass_cures_a_function_without_tables",
    "bypass_cures_a_writer_that_does_not_announce",
    "import_reuses_an_outer_result",
    "outer_result_ends_with_what_it_has_read",
]
ON_SERVERS = [
    "serializable_reads_for_itself",
    "run_that_locks_is_not_stored",
    "lock_counts_only_while_its_transaction_is_open",
    "lock_concerns_only_its_own_request",
    "holder_keeps_stale_results_and_cached_errors",
]
WITH_SESSIONS = [
    "own_result_does_not_hide_unflushed_rows",
    "serializable_session_on_demand_gets_no_hit",
    "bypass_cures_a_lock_from_another_context",
    "unflushed_update_is_a_lock",
]


@pytest.mark.parametrize("kind", ["postgresql", "mariadb", "sqlite"])
@pytest.mark.parametrize("library", ["django", "sqlalchemy", "async"])
def test_the_rules_hold(venue, library, kind):
    [worker], names, failures = venue(library, kind).fleet(1), list(ANYWHERE), []
    if kind != "sqlite":
        names += ON_SERVERS + (WITH_SESSIONS if library != "django" else [])
    if kind != "mariadb":
        names.append("write_that_only_the_database_knows_is_not_shared")
    if kind == "postgresql":
        names.append("bypass_cures_a_lock_of_the_session")
    for name in names:
        try:
            worker("check", name)
        except Failed as error:
            failures.append(str(error))
    assert not failures, "\n".join(failures)
    log = worker.log.read_text()
    assert "raised" not in log.replace("shaky() raised", "")
    assert ("takes a database lock, which a hit would skip" in log) == (kind != "sqlite")


def test_an_announcement_reaches_a_new_worker_and_outlasts_its_fast_clock(venue):
    place = venue("django", "postgresql")
    [first], late = place.fleet(1), place.worker(clock_ahead_s=25)
    first("check", "commit_without_invalidation")
    assert late("check", "read_under_lock") == 1
    until(lambda: first("is_settled", 2) and late("is_settled", 2))
    assert [worker("check", "read_under_lock") for worker in (first, late)] == [1, 1]


def test_commits_share_an_announcement_and_explain_names_their_misses(venue, spawn, peer_env):
    [worker] = venue("django", "postgresql").fleet(1)
    sent, seconds = worker("check", "count_announcements", 100)
    assert 1 <= sent <= 1 + seconds  # one in two seconds, which the renewal may happen to repeat
    worker("check", "miss_often")
    for name, cause in ("under_lock", "transaction that has locked"), ("under_serializable", "SERIALIZABLE"):
        explaining = spawn([sys.executable, "-m", "peerage", "explain", f"lock_checks.{name}"], env=peer_env())
        explaining.wait(DEADLINE_S)
        assert f"Most runs are in a {cause}" in " ".join(explaining.log.read_text().split())
