"""Seeded histories of both ORMs' queries and writes on four workers, with the option to follow rows.

PEERAGE_TEST_SEEDS=20 draws more histories, at each isolation level and behind PgBouncer. scripts/slice_rules.py shows
that they notice a missing rule.
"""

import contextlib
import functools

import pytest
from carts_histories import History, start_workers
from rig import pgbouncer
from rig.seeds import ARE_CHOSEN, seeds

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

SEEDS = seeds(2)
LEVELS = "read committed", "repeatable read", "serializable"


def run_histories(start, direct, level):
    direct.execute(f"ALTER DATABASE postgres SET default_transaction_isolation = '{level}'")
    try:
        workers, spared = start_workers(start, direct), 0
        for seed in SEEDS:
            history = History(seed + 1000 * LEVELS.index(level), workers, direct)
            history.run()
            spared += history.spared
    finally:
        direct.execute("ALTER DATABASE postgres RESET default_transaction_isolation")
    assert spared > 10
    for worker in workers:
        assert not any(words in worker.log.read_text() for words in ("skipped", "watching it raised", "The patch"))


@pytest.mark.parametrize("level", LEVELS if ARE_CHOSEN else LEVELS[:1])
def test_no_call_after_a_commit_gets_an_older_answer(shop, direct, level):
    run_histories(shop, direct, level)


@pytest.mark.skipif(not (ARE_CHOSEN and pgbouncer.PROGRAM), reason="needs PEERAGE_TEST_SEEDS and pgbouncer")
def test_the_same_holds_behind_pgbouncer(shop, direct, postgres, server_ports):
    with contextlib.closing(pgbouncer.PgBouncer(next(server_ports), postgres.port, ())) as pool:
        run_histories(functools.partial(shop, TEST_PORT=pool.port), direct, LEVELS[0])
