"""Under gevent, a blocking driver deadlocks its worker if another greenlet runs while a transaction holds locks."""

import pytest
from rig import until

READ = "SELECT n FROM concert WHERE id = 1"
WRITE = "UPDATE concert SET n = n + 1 WHERE id = 1"
LOCKS = {"postgresql": f"{READ} FOR UPDATE", "sqlite": "BEGIN IMMEDIATE"}


def first_of_two(venue):
    workers = venue.fleet(2)
    for worker in workers:
        worker("check", "hub_checks.new_keys")  # both must have defined the functions
    return workers[0]


@pytest.mark.parametrize(
    ("library", "kind", "options"),
    [("django", "postgresql", "unwatched"), ("sqlalchemy", "sqlite", "unwatched"), ("sqlalchemy", "postgresql", "")],
)
def test_no_call_yields_after_a_lock_or_write(venue, library, kind, options):
    worker = first_of_two(venue(library, kind, f"gevent psycopg2 {options}"))
    for statement in WRITE, LOCKS[kind]:
        assert worker("check", "hub_checks.yielding_calls", statement) == []
        worker("check", "hub_checks.stored_results_hit", statement)
        worker("check", "hub_checks.no_run_is_awaited", statement)
    for name in "tagged", "listed":
        assert f"{name}() may repeat runs under a blocking driver's lock" in worker.log.read_text()
    worker("check", "hub_checks.owner_sees_no_uncommitted_row", WRITE)
    assert "at_owner" in worker("check", "hub_checks.yielding_calls", READ)


@pytest.mark.parametrize("library", ["django", "sqlalchemy"])
def test_holders_wait_for_a_run_that_has_yielded_under_a_lock(venue, library):
    worker = first_of_two(venue(library, "postgresql", "gevent psycopg2"))
    worker("check", "hub_checks.holders_share_a_run", f"{READ} FOR SHARE")
    worker("check", "hub_checks.other_runs_release_no_hub", f"{READ} FOR SHARE")
    if library == "sqlalchemy":
        worker("check", "hub_checks.a_run_that_has_committed_is_not_awaited", WRITE)


@pytest.mark.parametrize("is_cured", [False, True])
def test_a_second_worker_runs_once_and_names_the_cure(venue, is_cured):
    first, second = venue("django", "postgresql", "gevent psycopg2" + " wait_callback" * is_cured).fleet(2)
    for key in range(6):
        for worker in first, second:
            worker("check", "hub_checks.begin_holders", "tagged", key, "INSERT INTO seat (n) VALUES (1)")
            until(lambda: first("lambda: len(runs)"))
        counts = [worker("check", "hub_checks.end_holders", key) for worker in (first, second)]
        assert counts == [1, 0 if is_cured else 1]
    assert ("use psycopg 3 or psycogreen" in second.log.read_text()) != is_cured


def test_calls_yield_with_a_cooperative_driver(venue):
    worker = first_of_two(venue("django", "postgresql", "gevent psycopg2 wait_callback unwatched"))
    assert "set" in worker("check", "hub_checks.yielding_calls", WRITE)


@pytest.mark.parametrize("has_peers", [True, False])
def test_the_hub_is_not_held_for_the_run_of_another_process(venue, redis, has_peers):
    place = venue("django", "sqlite", "gevent unwatched")
    if has_peers:
        first, second = place.fleet(2)
    else:
        first, second = (place.worker(ENABLE_PEERS="false", PEER_REDIS_URL=redis.url) for _ in range(2))
    first("check", "hub_checks.begin_endless_runs")
    second("check", "hub_checks.load_beside_endless_runs", WRITE)
