"""The checks of test_lock_rules.py. They run inside a worker of box_office.py, one step after the other."""

import asyncio
import contextlib
import contextvars
import itertools
import threading
import time
from unittest import mock

from box_office import autocommit, invalidations_held, orm, peers, query, ran, runs, sold, sql, transaction
from lock_kinds import FOR_UPDATE, LOCKS, UPDATE

import peerage
from peerage._databases.locks import announcements, holders
from peerage._databases.transactions.callers import request

LOCK = (UPDATE if orm.KIND == "sqlite" else FOR_UPDATE).format(1)
_numbers = itertools.count()


class Spare:
    """A table that nobody has written yet, and for which a query's result is cached."""

    def __init__(self, number=None):
        self.name = f"spare{next(_numbers) if number is None else number}"
        self.read, self.bump = f"SELECT max(n) FROM {self.name}", f"UPDATE {self.name} SET n = n + 1"
        alone(query, self.read)

    def edit(self):
        """Write to the table, and cache the query's new result."""
        alone(sql, self.bump)
        alone(query, self.read)
        return self


def alone(function, *arguments):
    with transaction() as db:
        return function(db, *arguments)


def elsewhere(function, *arguments):
    """Call a function in a transaction of another thread or task."""
    return orm.concurrently([lambda: alone(function, *arguments)])[0]


def counted(function, *arguments):
    """Return a call's result, and how many cached functions have run for it."""
    runs.clear()
    return function(*arguments), len(runs)


def locked(function, *arguments):
    with transaction() as db:
        sql(db, LOCK)
        return counted(function, db, *arguments)


def raised(function, *arguments):
    try:
        function(*arguments)
    except BaseException as error:
        return type(error)
    return None


# -- on each database ------------------------------------------------------------------------------------


def job_of_a_commit_gets_the_new_result():
    ways = [(transaction, "{}"), (autocommit, "BEGIN;{};COMMIT")]
    for block, statements in ways + [(autocommit, "SAVEPOINT s;{};RELEASE s")] * (orm.KIND == "sqlite"):
        table, other = Spare(), Spare()
        with invalidations_held(keeps_early=True):
            with block() as db:
                for text in statements.format(table.bump).split(";"):
                    sql(db, text)
            assert counted(alone, query, table.read) == (alone(sql, table.read), 1), statements
            assert counted(alone, query, other.read)[1] == 0


def write_in_autocommit_invalidates_only_afterwards():
    table = Spare()
    with invalidations_held(keeps_early=True), autocommit() as db:
        sql(db, table.bump)
        assert counted(alone, query, table.read)[1] == 0


def each_way_to_commit_announces():
    ways = [
        (transaction, "{}"),
        (autocommit, "{}"),
        (autocommit, "BEGIN;{};COMMIT"),
        *{
            "postgresql": [(transaction, "{};END")],
            "sqlite": [(autocommit, "SAVEPOINT a;{};RELEASE a")],
            "mariadb": [(autocommit, "XA START 'a';{};XA END 'a';XA PREPARE 'a';XA COMMIT 'a'")],
        }[orm.KIND],
    ]
    for block, script in ways:
        table = Spare()
        with invalidations_held():
            with block() as db:
                for text in script.format(table.bump).split(";"):
                    sql(db, text)
            assert (alone(query, table.read), locked(query, table.read)) == (0, (1, 1)), script


def each_lock_doubts_only_announced_tables():
    quiet, busy = Spare(), Spare()
    for name, lock in LOCKS[orm.KIND].items():
        if not (lock["level"] or name == "GET_LOCK"):
            busy.edit()
            with autocommit() if lock["autocommits"] else transaction() as db:
                for text in lock["takes"]:
                    sql(db, text.format(1).replace("seat", busy.name))
                assert [counted(query, db, table.read)[1] for table in (quiet, busy)] == [0, 1], name
                for text in lock["frees"]:
                    sql(db, text)
            assert not holders.holders and counted(alone, query, busy.read)[1] == 0, name


def import_reuses_its_own_result():
    taxes = Spare()
    alone(sql, taxes.bump)
    with transaction() as db:

        def runs_of_three_rows():
            return sum(orm.add_ticket(db, 1, 0) or counted(query, db, taxes.read)[1] for _ in range(3))

        assert runs_of_three_rows() == 1
        for text in LOCK, "DELETE FROM seat", "INSERT INTO concert VALUES (1, 0)":
            with contextlib.suppress(orm.DatabaseError), orm.savepoint(db):
                sql(db, text)
            assert runs_of_three_rows() == 1, text
        orm.concurrently([lambda: query.invalidate(None, taxes.read)])
        assert counted(query, db, taxes.read) == (1, 1)
        sql(db, f"INSERT INTO {taxes.name} VALUES (2, 7)")
        assert query(db, taxes.read) == 7


def import_reuses_an_outer_result():
    taxes = Spare()
    for number, option in enumerate(["tables", "dependent"], 2):

        @orm.cached(name=f"outer with {option}", **{option: True})
        def outer(db, depth):
            return ran(outer(db, depth - 1) if depth else query(db, taxes.read))

        alone(sql, taxes.bump)
        before = alone(outer, 1)
        with contextlib.suppress(KeyError), transaction() as db:
            sql(db, LOCK)
            assert [counted(outer, db, 2)[1] for _ in range(2)] == [4, 0], option
            assert [orm.add_ticket(db, 1, 0) or counted(outer, db, 3)[1] for _ in range(3)] == [1, 0, 0], option
            orm.concurrently([lambda: query.invalidate(None, taxes.read)])
            assert counted(outer, db, 1) == (before, 3), option
            sql(db, LOCK)
            assert counted(outer, db, 1) == (before, 3)
            sql(db, f"INSERT INTO {taxes.name} VALUES ({number}, 70)")
            assert (outer(db, 1), elsewhere(outer, 1)) == (70, before)
            raise KeyError  # rolls back
        assert alone(outer, 3) == before


def outer_result_ends_with_what_it_has_read():
    @orm.cached(tables=True)
    def through_inner(db):
        return query(db, count)

    @orm.cached(dependent=True)
    def by_itself(db):
        return query(db, taxes.read) * sql(db, count)

    taxes, count, ids = Spare().edit(), "SELECT count(id) FROM skipped", itertools.count(100)
    with transaction() as db:
        for function in [through_inner, by_itself] * 2:
            sql(db, f"INSERT INTO skipped VALUES ({next(ids)}, 0)")
            assert function(db) == sql(db, count)


def later_write_drops_what_is_unfollowed():
    @orm.cached(tables=True, skip_tables=["spare*"])
    def skipping(db, text):
        return sql(db, text)

    @orm.cached(dependent=True)
    def untabled(db, text):
        return sql(db, text)

    table, ids = Spare().name, itertools.count(2)
    for function, name in (skipping, table), (untabled, table), (query, "skipped"):
        with transaction() as db:
            orm.add_ticket(db, 1, 0)
            before = function(db, read := f"SELECT count(*) FROM {name}")
            sql(db, f"INSERT INTO {name} VALUES ({next(ids)}, 0)")
            assert function(db, read) == before + 1
            sql(db, f"INSERT INTO {name} VALUES ({next(ids)}, 0)")
        assert alone(function, read) == before + 2


def holder_waits_for_no_run():
    has_begun, may_end = threading.Event(), threading.Event()

    @orm.cached(tables=True)
    def slow(db):
        if not has_begun.is_set():
            has_begun.set()
            orm.blocking(may_end.wait)

    def holder():
        orm.blocking(has_begun.wait)
        locked(slow)
        may_end.set()

    orm.concurrently([lambda: alone(slow), holder])


def interrupted_announcement_commits_nothing():
    class TimeLimit(Exception):
        pass

    table = Spare()
    for error in TimeLimit, asyncio.CancelledError:
        with mock.patch.object(announcements.Announcements, "send", side_effect=error):
            assert raised(alone, sql, table.bump) is error
        assert (alone(sql, table.read), elsewhere(sql, table.read)) == (0, 0)
        assert not announcements.by_node[peers._node.native]._committing()


# -- on servers ------------------------------------------------------------------------------------------


def serializable_reads_for_itself():
    table = Spare()
    for block in lambda: transaction("SERIALIZABLE"), *orm.serializable_blocks():
        for _ in range(2):
            with block() as db:
                assert counted(query, db, table.read) == (0, 1), block
                assert sum(counted(query, db, table.read)[1] for _ in range(5)) <= 1, block
        assert counted(alone, query, table.read) == (0, 0), block


def run_that_locks_is_not_stored():
    @orm.cached(dependent=True)
    def around(db):
        return query(db, LOCK)

    @orm.cached()
    def plain(db):
        return sql(db, LOCK)

    assert [counted(alone, around)[1] for _ in range(3)] == [1, 1, 1]
    alone(plain)


def lock_counts_only_while_its_transaction_is_open():
    @orm.cached()
    def inner(db, text):
        return sql(db, text)

    def own_transaction(db, text):
        return ran(alone(sql, text))

    def own_transaction_around(db, text):
        return ran(alone(inner, text))

    ending, lasting = [LOCK], []
    if orm.KIND == "postgresql":
        ending.append("SELECT count(pg_advisory_xact_lock(7))")
        lasting += ["SELECT pg_try_advisory_lock(7) AND pg_advisory_unlock(7)", "LOCK TABLE spare0"]
    else:
        lasting.append("SELECT GET_LOCK('a', 1) + RELEASE_LOCK('a') > 0")
    for function in own_transaction, own_transaction_around:
        for has_tables in False, True:
            cached = orm.cached(name=f"{function.__name__} {has_tables}", tables=has_tables)(function)
            for text in ending + lasting:
                cached(None, text)
                assert counted(cached, None, text)[1] == (text in lasting), (function, has_tables, text)


def write_that_only_the_database_knows_is_not_shared():
    @orm.cached()
    def plain(db, text):
        return sql(db, text)

    table = Spare()
    before = alone(sql, table.read)
    with contextlib.suppress(ZeroDivisionError), transaction() as db:
        orm.raw_cursor(db).execute(table.bump)
        assert plain(db, table.read) == before + 1
        raise ZeroDivisionError
    assert alone(plain, table.read) == before


def invalidation_bypasses_only_functions_that_query():
    @orm.cached()
    def token(db):
        return ran("secret")

    @orm.cached()
    def plain(db, text):
        return sql(db, text)

    table = Spare()
    before = alone(plain, table.read)
    token(None)
    with transaction() as db:
        sql(db, table.bump)
        plain.invalidate(db, "SELECT 1")
        assert (counted(token, None), plain(db, table.read)) == (("secret", 0), before + 1)
        token.invalidate(None)
        assert counted(token, None) == ("secret", 1)


def transaction_is_tracked_from_its_begin():
    @orm.cached()
    def plain(db, text):
        return sql(db, text)

    table = Spare()
    before = alone(sql, table.read)
    with orm.begun() as db:
        orm.raw_cursor(db).execute(table.bump)
        plain.invalidate(db, table.read)
        assert elsewhere(plain, table.read) == before
    assert alone(plain, table.read) == before + 1


def edit_of_a_hit_is_saved():
    @orm.cached(pickle=True)
    def find(db):
        return db.get(orm.Seat, 9000)

    alone(sql, "INSERT INTO seat VALUES (9000, 1, 0)")
    alone(find)
    for level in None, "AUTOCOMMIT":
        with transaction(level) as db:
            find(db).concert_id += 1
        find.invalidate(db)
        alone(find)
    assert alone(sql, "SELECT concert_id FROM seat WHERE id = 9000") == 3
    alone(sql, "DELETE FROM seat WHERE id = 9000")


def holder_keeps_stale_results_and_cached_errors():
    @orm.cached(tables=True, ttl=0.01, stale="1h")
    def shaky(db):
        return sql(db, table.read) + left.pop()

    @orm.cached(tables=True, negative_ttl="1h")
    def absent(db):
        raise KeyError(ran(sql(db, table.read)))

    table, left = Spare(), [5]
    alone(shaky), raised(alone, absent), time.sleep(0.05)
    assert locked(shaky) == (5, 0)
    assert (raised(locked, absent), runs) == (KeyError, [])
    with invalidations_held():
        alone(sql, table.bump)
        assert raised(locked, shaky) is IndexError
        assert (raised(locked, absent), runs) == (KeyError, [1])


def lock_concerns_only_its_own_request():
    table = Spare().edit()
    with request(), transaction() as db:
        contextvars.copy_context().run(sql, db, LOCK)  # as in a dependency of FastAPI
        assert counted(query, db, table.read) == (1, 1)
        with mock.patch.object(holders, "of_caller", side_effect=AssertionError("the hit went through Python")):
            assert counted(elsewhere, query, table.read) == (1, 0)


# -- with SQLAlchemy -------------------------------------------------------------------------------------


def own_result_does_not_hide_unflushed_rows():
    taxes = Spare().edit()
    with transaction() as db:
        sql(db, UPDATE.format(2))
        assert (sold(db, 2), query(db, taxes.read)) == (0, 1)
        db.add(orm.Seat(concert_id=2, n=1))
        assert (counted(query, db, taxes.read), sold(db, 2)) == ((1, 1), 1)  # the first flush may write anything
        db.add(orm.Seat(concert_id=2, n=2))
        assert (counted(query, db, taxes.read), sold(db, 2)) == ((1, 0), 2)


def unflushed_update_is_a_lock():
    taxes = Spare().edit()
    with transaction("READ COMMITTED") as db, invalidations_held():
        db.add(seat := orm.Seat(concert_id=2, n=0))
        db.flush()
        for number in 1, 2, 3:
            seat.n = number
            assert query(db, taxes.read) == number
            elsewhere(sql, taxes.bump)


def serializable_session_on_demand_gets_no_hit():
    from sqlalchemy.orm import scoped_session, sessionmaker

    make = sessionmaker(orm.engine.execution_options(isolation_level="SERIALIZABLE"))
    scoped, read = scoped_session(make), Spare().read + " WHERE id = 1"

    @orm.cached(tables=True)
    def with_own_session(db):
        with make() as own:
            return ran(sql(own, read))

    for _ in range(2):
        assert counted(query, scoped, read) == (0, 1)
        scoped.remove()
    assert [counted(with_own_session, None)[1] for _ in range(2)] == [1, 0]


# -- what stays wrong ------------------------------------------------------------------------------------


def _is_cured(db, function, table):
    """Check that a hit misses the table's last commit, and that a call under `bypass` sees that commit."""
    assert function(db, table.read) == 0
    with peerage.bypass():
        assert function(db, table.read) == 1


def bypass_cures_a_call_before_the_lock():
    """The transaction writes last: with a version column, under REPEATABLE READ, or in a SQLite session."""
    table = Spare()
    with invalidations_held():
        alone(sql, table.bump)
        for level in [None] if orm.KIND == "sqlite" else [None, "REPEATABLE READ"]:
            with transaction(level) as db:
                version = sql(db, "SELECT n FROM concert WHERE id = 1")
                _is_cured(db, query, table)
                sql(db, f"{UPDATE.format(1)} AND n = {version}")


def bypass_cures_a_function_without_tables():
    @orm.cached()
    def by_hand(db, text):
        return sql(db, text)

    table = Spare()
    alone(by_hand, table.read), alone(sql, table.bump)  # the writer has yet to call `invalidate`
    locked(_is_cured, by_hand, table)


def bypass_cures_a_lock_of_the_session():
    table = Spare()
    with invalidations_held():
        with transaction() as db:
            sql(db, "SELECT pg_advisory_xact_lock(1)"), sql(db, table.bump)
        with autocommit() as db:
            sql(db, "SELECT pg_advisory_lock(1)")
            _is_cured(db, query, table)
            sql(db, "SELECT pg_advisory_unlock(1)")


def bypass_cures_a_writer_that_does_not_announce():
    table = Spare()
    with invalidations_held(), mock.patch.object(announcements.Announcements, "send"):  # as in 0.8.0
        alone(sql, table.bump)
        locked(_is_cured, query, table)


def bypass_cures_a_lock_from_another_context():
    table = Spare()
    with invalidations_held():
        alone(sql, table.bump)
        with transaction() as db:
            contextvars.Context().run(sql, db, LOCK)
            _is_cured(db, query, table)


# -- steps for several workers ---------------------------------------------------------------------------

_held = contextlib.ExitStack()


def commit_without_invalidation():
    table = Spare(0)
    _held.enter_context(invalidations_held())
    alone(sql, table.bump)


def read_under_lock():
    return locked(query, "SELECT max(n) FROM spare0")[0]


def count_announcements(commits):
    """Return how many announcements these commits send, and how long they take."""
    table, began, send = Spare(1), time.monotonic(), announcements.Announcements.send
    with mock.patch.object(announcements.Announcements, "send", autospec=True, side_effect=send) as sent:
        for _ in range(commits):
            alone(sql, table.bump)
    return sent.call_count, time.monotonic() - began


@orm.cached(tables=True)
def under_lock(db, text):
    return sql(db, text)


@orm.cached(tables=True)
def under_serializable(db, text):
    return sql(db, text)


def miss_often():
    table = Spare(2).edit()
    for _ in range(30):
        locked(under_lock, table.read)
        with transaction("SERIALIZABLE") as db:
            under_serializable(db, table.read)
