"""A worker that sells seats. It evaluates the commands of a test.

TEST_LIBRARY is `django`, `sqlalchemy` or `async`. TEST_OPTIONS may name `rows`, `unwatched`, `gevent`, `psycopg2`, and
`wait_callback`, which makes psycopg2 cooperative.
"""

import os

OPTIONS = os.environ["TEST_OPTIONS"].split()
if "gevent" in OPTIONS:
    from gevent import monkey

    monkey.patch_all()

import contextlib  # noqa: E402
import importlib  # noqa: E402
import json  # noqa: E402
import logging  # noqa: E402
import random  # noqa: E402
import select  # noqa: E402
import sys  # noqa: E402
import time  # noqa: E402
import traceback  # noqa: E402

import broken_rules  # noqa: E402

import peerage  # noqa: E402
from peerage._databases.tables.invalidation import Site  # noqa: E402

if "FAKETIME" in os.environ and "gevent" not in OPTIONS:  # libfaketime makes Python's own sleep fail
    time.sleep = lambda seconds: select.select([], [], [], seconds)
if "psycopg2" in OPTIONS:
    sys.modules["psycopg"] = None  # Django would prefer it
    os.environ["PGOPTIONS"] = "-c lock_timeout=20s"  # nothing else ends a deadlock of greenlets
if "wait_callback" in OPTIONS:
    import psycopg2.extras

    psycopg2.extensions.set_wait_callback(psycopg2.extras.wait_select)
logging.basicConfig(stream=sys.stderr, level="WARNING")
orm = importlib.import_module("office_django" if os.environ["TEST_LIBRARY"] == "django" else "office_sqlalchemy")
sql, transaction, autocommit = orm.sql, orm.transaction, orm.autocommit
peers, runs, invalidate, invalidate_early = peerage.get_peers(), [], Site.invalidate, Site.invalidate_early
broken_rules.take_out(os.environ.get("TEST_WITHOUT_RULE"))


def ran(result):
    runs.append(1)
    return result


@orm.cached(tables=True)
def query(db, text):
    return ran(sql(db, text))


@orm.cached(tables=True)
def sold(db, concert):
    return ran(orm.count_tickets(db, concert))


@orm.cached_many(tables=True)
def sold_of(concerts, db):
    return ran({concert: orm.count_tickets(db, concert) for concert in concerts})


@orm.cached(dependent=True)
def outer(db, concert):
    return sold(db, concert)


COUNTERS = [sold, outer, lambda db, concert: sold_of([concert, 0], db)[concert]]


def sell(concert, lock, count):
    """Sell the next seat under a lock, which is described in lock_kinds.py."""
    with autocommit() if lock["autocommits"] else transaction(lock["level"]) as db:
        for text in lock["takes"]:
            (query if lock["is_cached"] else sql)(db, text.format(concert))
        seat = (orm.count_tickets if lock["is_cached"] else count)(db, concert) + 1
        orm.add_ticket(db, concert, seat)
        for text in lock["frees"]:
            sql(db, text.format(concert))


def sell_seats(concert, lock, seed, sellers, sales):
    """Let concurrent sellers sell, while each invalidation is late by a drawn time."""
    draw, count = random.Random(seed), COUNTERS[concert % len(COUNTERS)]

    def invalidate_late(site, writes):
        time.sleep(draw.choice([0, 0.005, 0.03]))
        return invalidate(site, writes)

    def seller():
        for _ in range(sales):
            while True:
                with autocommit() as db:  # a visitor looks at the page
                    count(db, concert)
                try:
                    sell(concert, lock, count)
                    break
                except orm.DatabaseError as error:
                    if not any(word in str(error) for word in ("serialize", "Deadlock", "has changed")):
                        raise

    Site.invalidate = invalidate_late
    # A visitor may undo the invalidation before a commit, so the rules must hold without it.
    Site.invalidate_early = lambda *arguments: draw.random() < 0.5 and invalidate_early(*arguments)
    orm.concurrently([seller] * sellers)


@contextlib.contextmanager
def invalidations_held(*, keeps_early=False):
    """Let the commits of the block return while their invalidations are still on their way.

    Without `keeps_early`, it is as if a visitor had stored each old result again just before the commit."""
    held = []
    if not keeps_early:
        Site.invalidate_early = lambda *_: None
    Site.invalidate = lambda *arguments: held.append(arguments)
    try:
        yield
    finally:
        Site.invalidate, Site.invalidate_early = invalidate, invalidate_early
        for arguments in held:
            invalidate(*arguments)


def is_settled(count):
    owners = sum(member.owns and not member.joining for member in peers.members())
    return owners == count and not peers.stats()["rebalancing"] and peers._node.native.ledger_is_current()


def check(name, *arguments):
    """Run a function of lock_checks.py, or of the module that its name begins with."""
    module, _, name = name.rpartition(".")
    return getattr(importlib.import_module(module or "lock_checks"), name)(*arguments)


def serve():
    print(json.dumps({"id": 0, "value": os.getpid()}), flush=True)
    for asked in map(json.loads, iter(orm.next_line, "")):
        try:
            said = {"value": eval(asked["do"])(*asked["args"])}
        except Exception as error:
            said = {"error": type(error).__name__, "text": traceback.format_exc()}
        print(json.dumps({"id": asked["id"], **said}, default=str), flush=True)
