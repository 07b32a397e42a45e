"""`tables=True` in a fleet: messages, crashes, commands, tenants and other kinds of worker."""

import os
import signal
import sys
from pathlib import Path

import pytest
import schemas
from rig import DEADLINE_S, output_of, releases, until
from rig.table_rules import BUMP, SUM, cache

READ = f"counted({f'query({SUM!r})'!r})"

TABLES = "shop", "item", "note", "audit", "other"


def test_a_commit_sends_two_invalidations_and_a_crash_invalidates_all(database, shops):
    place = database("sqlite")
    reader, leaving, writer = shops("django", place, 3)
    cache(reader, leaving, writer)

    writer(
        "from peerage._cache import asking\nchanges, change = [], asking.change\n"
        "asking.change = lambda node, *given: changes.extend(given) or change(node, *given)",
        "exec",
    )
    writer(f"begin(), [sql(f'UPDATE {{table}} SET n = n + 1') for table in {TABLES}], commit()")
    sent = writer("[(len(each.places), len({*dict(each.places).values()})) for each in changes]")
    announcement = [6, 1]  # a renewal may repeat it
    assert sent[0] == announcement and [each for each in sent if each != announcement] == [[5, 1]] * 2
    assert reader(READ) == [[[2]], 1]

    leaving("peers.close()")
    until(lambda: reader("is_settled(2)") and writer("is_settled(2)"))
    assert reader("peers.stats()['workers_lost']") == 0
    cache(reader)

    writer(f"begin(), sql({BUMP!r}), driver().commit()")
    assert reader(READ) == [[[2]], 0]
    os.kill(writer.pid, signal.SIGKILL)
    until(lambda: reader(READ)[0] == [[3]])


def test_a_command_that_only_writes_invalidates_its_table_alone(database, shops, peer_env):
    place = database("sqlite")
    worker, _ = shops("sqlalchemy", place, 2)  # a command overlooks a sole worker that stalls for a second
    other = f"counted({'query(' + repr('SELECT count(*) FROM other') + ')'!r})"
    cache(worker), cache(worker, line=other)
    output_of(
        "-c",
        f"import with_sqlalchemy; with_sqlalchemy.sql({BUMP!r})",
        env=peer_env(**place.variables("sqlalchemy")),
        cwd=Path(__file__).parent,
    )
    assert [worker(READ), worker(other)] == [[[[1]], 1], [[[1]], 0]]


def test_a_commit_does_not_block_the_event_loop(database, shops):
    """The announcement and both invalidations go on only once the loop has run a callback. The commit waits for all."""
    place = database("sqlite")
    writer, reader = shops("async", place, 2)
    cache(writer, reader)
    writer(f"begin(), sql({BUMP!r})")
    writer(
        "from peerage._cache import asking\n"
        "steps, change, has_run = [], asking.change, threading.Event()\n"
        "def held_change(*given):\n"
        "    if threading.current_thread().name == 'peerage-callbacks': return change(*given)\n"  # a renewal
        "    has_run.clear()\n"
        "    loop.call_soon_threadsafe(lambda: (steps.append('loop'), has_run.set()))\n"
        "    has_run.wait()\n"
        "    outcome = change(*given)\n"
        "    steps.append('sent')\n"
        "    return outcome\n"
        "asking.change = held_change",
        "exec",
    )
    assert writer("commit(), steps.append('committed'), steps")[-1] == ["loop", "sent"] * 3 + ["committed"]
    assert reader(READ) == [[[1]], 1]


def test_tenants_with_equal_tables_get_their_own_results(database, shops):
    place = database("postgresql")
    [worker] = shops("django", place, ENABLE_PEERS="false")
    worker(
        "@cached(ttl='1h', tables=True, vary=lambda: tenant, acknowledge=['database'])\n"
        f"def own(): return ran(sql({SUM!r}))\n"
        "def visit(name, line):\n"
        "    globals()['tenant'] = name\n"
        "    sql(f'SET search_path = {name}')\n"
        "    return counted(line)",
        "exec",
    )
    try:
        for tenant in "north", "south":
            place.execute(f"CREATE SCHEMA {tenant}", f"SET search_path = {tenant}", *schemas.TABLES)
        assert [worker(f"visit({tenant!r}, 'own()')")[1] for tenant in ("north", "south") * 2] == [1, 1, 0, 0]
        worker(f"visit('north', {f'sql({BUMP!r})'!r})")
        assert [worker(f"visit({tenant!r}, 'own()')")[0] for tenant in ("north", "south")] == [[[1]], [[0]]]
    finally:
        place.execute("DROP SCHEMA north, south CASCADE")


@pytest.mark.slow
def test_with_redis_gevent_and_a_worker_of_the_last_release(database, launch, peer_env, redis):
    place = database("sqlite")
    env = peer_env(PEER_ROLE="worker", PEER_REDIS_URL=redis.url, **place.variables("django"))
    shop = str(Path(__file__).with_name("tables_shop.py"))
    old = launch(
        env,
        releases.python(
            releases.LAST,
            (
                "import json, os, sys, peerage; peerage.get_peers().start()\n"
                "print(json.dumps({'id': 0, 'value': os.getpid()}), flush=True); sys.stdin.read()"
            ),
        ),
    )
    workers = [launch(env, [sys.executable, shop]), launch(env, [sys.executable, "-m", "gevent.monkey", shop])]
    for starting in [worker.ask("peers.start() and None") for worker in workers]:
        starting.result(DEADLINE_S)
    until(lambda: all(worker("is_settled(3)") for worker in workers))
    for total, (writer, reader) in enumerate([workers, workers[::-1]] * 2, 1):
        cache(*workers)
        writer(f"sql({BUMP!r})")
        assert reader(READ) == [[[total]], 1]
    assert old.process.poll() is None
