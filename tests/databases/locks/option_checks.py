"""The checks of `ignore_locks` and `around` under locks. They run inside a worker of box_office.py."""

import asyncio
import contextlib
import os
import threading
import time

import pytest
from box_office import invalidations_held, orm, peers, query, ran, runs, sql, transaction
from lock_checks import LOCK, Spare, alone, counted, locked

import peerage

IS_DJANGO = os.environ["TEST_LIBRARY"] == "django"

# -- ignore_locks ----------------------------------------------------------------------------------------


@orm.cached(tables=True, ignore_locks=True)
def shown(db, text):
    return ran(sql(db, text))


@orm.cached_many(tables=True, ignore_locks=True)
def all_shown(texts, db):
    return ran({text: sql(db, text) for text in texts})


def waiver_hits_but_sees_its_own_writes():
    for function in shown, lambda db, text: all_shown([text], db)[text]:
        table = Spare().edit()
        alone(function, table.read)
        for level in None, "SERIALIZABLE":
            with transaction(level) as db:
                for text in LOCK, "UPDATE concert SET n = n + 1":
                    sql(db, text)
                    assert counted(function, db, table.read) == (1, 0)
        with transaction() as db:
            sql(db, table.bump)
            assert function(db, table.read) == 2


def waiver_ends_inside_a_function_without_it():
    @orm.cached(dependent=True, ignore_locks=True)
    def framed(db):
        return shown(db, table.read)

    @orm.cached(dependent=True)
    def charged(db):
        return framed(db)

    @orm.cached(tables=True)
    def uncached(db):
        sql(db, LOCK)
        return shown(db, table.read)

    table = Spare()
    alone(shown, table.read)
    with invalidations_held():
        alone(sql, table.bump)
        with transaction() as db:
            sql(db, "UPDATE concert SET n = n + 1")
            assert [framed(db), charged(db)] == [0, 1]
        assert [alone(uncached), alone(uncached)] == [1, 1]


def waiver_stores_what_an_inner_function_has_recomputed():
    @orm.cached(dependent=True, ignore_locks=True)
    def outer(db):
        return ran(query(db, table.read))

    table = Spare().edit()
    assert [locked(outer), locked(outer)] == [(1, 2), (1, 0)]
    table.edit()
    assert locked(outer)[0] == 2


def waiver_keeps_the_reuse_in_an_import():
    table = Spare()
    with transaction() as db:
        assert sum(orm.add_ticket(db, 1, 0) or counted(shown, db, table.read)[1] for _ in range(3)) == 1


def six_holders_share_one_run():
    joined = peers.stats()["loads_joined"]

    @orm.cached(tables=True, ignore_locks=True)
    def slow(db):
        runs.append(1)
        while len(runs) == 1 and peers.stats()["loads_joined"] < joined + 5:
            orm.blocking(lambda: time.sleep(0.01))
        return sql(db, table.read)

    def holder():
        with transaction() as db:
            sql(db, "SELECT n FROM concert FOR SHARE")
            return slow(db)

    table = Spare().edit()
    assert counted(orm.concurrently, [holder] * 6) == ([1] * 6, 1)


def waiver_is_a_default():
    from django.test import override_settings

    def runs_under_lock(cached, **options):
        function = cached(tables=True, **options)(lambda db: ran(sql(db, table.read)))
        alone(function)
        return locked(function)[1]

    table = Spare().edit()
    cache = peerage.cache("waived", ttl="1h", ignore_locks=True)
    assert [runs_under_lock(cache.cached), runs_under_lock(cache.cached, ignore_locks=False)] == [0, 1]
    with override_settings(PEERAGE_IGNORE_LOCKS=True):
        assert [runs_under_lock(orm.cached), runs_under_lock(orm.cached, ignore_locks=False)] == [0, 1]
    with pytest.raises(TypeError, match="ignore_locks: True or False"):
        orm.cached(ignore_locks="false")


def renderings(name, visits, options):
    """Return how often a page of a table that was just written is rendered, if each request is BEGIN IMMEDIATE."""
    from django.http import HttpResponse
    from django.test import RequestFactory, override_settings

    def view(_request):
        return ran(HttpResponse(str(sql(None, table.read))))

    view.__qualname__ = name
    page = orm.atomic(orm.integration.cache_page("1h", tables=True, vary=(), **options)(view))
    table = Spare().edit()
    orm.connection.transaction_mode = "IMMEDIATE"
    with override_settings(ALLOWED_HOSTS=["*"]):
        return sum(counted(page, RequestFactory().get(f"/{name}"))[1] for _ in range(visits))


def responses_made(ignore_locks):
    """Return how often ResponseCache calls its application for three requests that hold a lock."""
    from peerage.integrations.responses import ResponseCache

    async def application(scope, _receive, send):
        body = str(ran(await orm.greenlet_spawn(sql, scope["db"], table.read))).encode()
        headers = [(b"cache-control", b"max-age=3600"), (b"content-length", b"%d" % len(body))]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    def visit(db):
        scope = {"type": "http", "method": "GET", "scheme": "http", "path": f"/{table.name}", "db": db}
        orm.await_only(site(scope | {"query_string": b"", "headers": []}, asyncio.Queue().get, asyncio.Queue().put))

    table = Spare().edit()
    site = ResponseCache(application, tables=True, ignore_locks=ignore_locks)
    return sum(locked(visit)[1] for _ in range(3))


# -- around ----------------------------------------------------------------------------------------------

if not IS_DJANGO:
    from sqlalchemy.orm import scoped_session, sessionmaker

    scoped = scoped_session(sessionmaker(orm.engine), asyncio.current_task if orm.IS_ASYNC else threading.get_ident)


@contextlib.contextmanager
def scoped_transaction():
    """Open a transaction that belongs to this thread or task."""
    if IS_DJANGO:
        with transaction():
            yield None
    else:
        with closing():
            yield scoped
            scoped.commit()


@contextlib.contextmanager
def closing():
    try:
        yield
    finally:
        (orm.connection.close if IS_DJANGO else scoped.remove)()


@contextlib.asynccontextmanager
async def aclosing():
    try:
        yield
    finally:
        await orm.greenlet_spawn(scoped.remove)


AT_OWNER = {"tables": True, "at_owner": True, "ignore": []}
AT_OWNER["around"] = aclosing if os.environ["TEST_LIBRARY"] == "async" else closing


@orm.cached(**AT_OWNER)
def at_owner(text: str):
    return query(None if IS_DJANGO else scoped(), text)


@orm.cached(**AT_OWNER, load_timeout=0.2)
def impatient(text: str):
    return sql(None if IS_DJANGO else scoped, text)


def around_spares_a_caller_that_has_locked():
    for lock in LOCK, "SELECT reserve(1)", "LOCK concert IN SHARE MODE":
        table = Spare()
        with invalidations_held():
            alone(sql, table.bump)
            with scoped_transaction() as db:
                sql(db, lock)
                began = sql(db, "SELECT txid_current()")
                assert at_owner(table.read) == 1
                assert sql(db, "SELECT txid_current()") == began


def around_loses_no_write_silently():
    for text in "UPDATE concert SET n = 5", "LOCK concert":
        with pytest.raises(RuntimeError, match="has ended its caller's transaction"), scoped_transaction() as db:
            sql(db, text)
            at_owner("SELECT max(n) FROM concert")


@orm.cached(**AT_OWNER)
def committing():
    scoped.commit()


def around_may_close_what_is_committed():
    table = Spare()
    with scoped_transaction() as db:
        sql(db, table.bump)
        committing()
    assert alone(sql, table.read) == 1


@orm.cached(**AT_OWNER | {"around": contextlib.nullcontext})
def leaving_open(text: str):
    return sql(scoped, text)


def around_leaves_no_session_open():
    table = Spare()
    with scoped_transaction() as db:
        sql(db, LOCK)
        connections = orm.engine.pool.checkedout()
        assert leaving_open(table.read) == 0
        leaving_open("SET LOCAL work_mem = '8MB'")
        with pytest.raises(RuntimeError, match="has not committed its writes"):
            leaving_open(table.bump)
        assert orm.engine.pool.checkedout() == connections


def around_spares_a_session_that_all_threads_share():
    with transaction() as db:
        sharing.append(db)
        sql(db, LOCK)
        assert sql(db, "SELECT txid_current()") == shared_transaction() == sql(db, "SELECT txid_current()")


sharing = []


@orm.cached(**AT_OWNER | {"around": contextlib.nullcontext})
def shared_transaction():
    return sql(sharing.pop(), "SELECT txid_current()")


def around_times_out_on_its_callers_lock():
    with pytest.raises(peerage.LoadTimeout, match="its caller's lock"), scoped_transaction() as db:
        sql(db, LOCK)
        impatient(LOCK)


def around_lets_no_other_greenlet_run():
    import gevent

    table = Spare().edit()
    with scoped_transaction() as db:
        sql(db, LOCK)
        other = gevent.spawn(int)
        assert at_owner(table.read) == 1
        assert not other.ready()
