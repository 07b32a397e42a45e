"""Noting the ages of rows, sessions and requests disturbs no program, and costs no hits that would have been right."""

import dataclasses
import itertools
import json
import pickle
import threading

import django.test
import django_rows
import flask
import pytest
import sqlalchemy as sa
from django_rows import django_tables  # noqa: F401
from rig import output_of
from rig.aged_rows import AlchemyRows, Case, DjangoRows, in_celery, in_flask, other
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession

from peerage._base.warn_once import warn_once
from peerage._databases.ages import ignored_arguments

pytestmark = pytest.mark.usefixtures("django_tables")


@pytest.fixture(params=[DjangoRows, AlchemyRows])
def rows(request, stack):
    warn_once.cache_clear()
    return request.param(stack)


@pytest.fixture
def engine():
    made = sa.create_engine("sqlite://", poolclass=sa.StaticPool, connect_args={"check_same_thread": False})
    yield made
    made.dispose()


def new_model(engine, **attributes):
    """Return a class that nobody has dated yet. Its table has the row 1."""
    model = type(
        "Order",
        (orm.declarative_base(),),
        {
            "__tablename__": "orders",
            "id": sa.Column(sa.Integer, primary_key=True),
            "price": sa.Column(sa.Integer),
            **attributes,
        },
    )
    model.metadata.create_all(engine)
    with engine.begin() as connection:
        connection.execute(sa.insert(model).values(id=1, price=100))
    return model


# -- the libraries behave as before ----------------------------------------------------------------------


@pytest.mark.parametrize("event", ["before_insert", "after_update", "load", "refresh"])
@pytest.mark.parametrize("in_thread", [False, True])
def test_a_class_may_be_dated_while_its_event_runs(cache, engine, event, in_thread):
    model, called = new_model(engine), []
    tax = cache.cached(ignore=["row"])(lambda row: called.append(event))

    def listener(*_):
        if in_thread:
            (thread := threading.Thread(target=tax, args=[model()])).start()
            thread.join()
        else:
            tax(model())

    sa.event.listen(model, event, listener)
    with orm.Session(engine) as db:
        db.add(model(id=2))
        (row := db.get(model, 1)).price = 80
        db.commit()
        assert (row.price, called) == (80, [event])
    sa.event.remove(model, event, listener)


def test_sqlalchemy_can_still_remove_the_listeners_of_a_dated_class(cache, engine):
    model, loaded = new_model(engine), []
    sa.event.listen(model, "load", lambda *_: loaded.append(1))
    cache.cached(ignore=["row"])(lambda row: 1)(model())
    model._sa_class_manager.dispatch._clear()
    with orm.Session(engine) as db:
        assert (db.get(model, 1).price, loaded) == (100, [])


def test_the_first_function_may_be_defined_while_a_class_is_mapped():
    program = """if True:
        import peerage, sqlalchemy as sa, sqlalchemy.orm as orm

        @sa.event.listens_for(orm.Mapper, "after_mapper_constructed")
        def add_getter(mapper, cls):
            cls.find = peerage.cache().cached(name=cls.__name__, ignore=["db"])(lambda db, pk: pk)

        class Order(orm.declarative_base()):
            __tablename__, id = "orders", sa.Column(sa.Integer, primary_key=True)

        print(Order.find(None, 7))"""
    assert output_of("-c", program).split() == ["7"]


def test_queries_get_no_listener_no_option_and_no_second_call_of_get_bind(cache, engine):
    model, asked, options = new_model(engine, __cache_key__=lambda row: row.id), [], []
    cache.cached(lambda row: 1)(model(id=1))

    class Routing(orm.Session):
        def get_bind(self, *_, **__):
            return asked.append(1) or engine

    sa.event.listen(engine, "before_execute", lambda *given: options.extend(given[-1]))
    with Routing() as db:
        assert db.get(model, 1).price == 100 and not db.dispatch.do_orm_execute
    assert asked == [1] and not [name for name in options if "peerage" in name]


def test_a_warning_of_a_query_names_the_line_that_sent_it(cache, engine):
    model = new_model(engine, __cache_key__=lambda row: row.id)
    cache.cached(lambda row: 1)(model(id=1))
    with orm.Session(engine) as db, pytest.warns(sa.exc.SAWarning, match="cartesian") as caught:
        db.execute(sa.select(model, orm.aliased(model))).all()
    assert caught.pop(sa.exc.SAWarning).filename == __file__


@pytest.mark.parametrize(
    "load",
    [
        lambda: django_rows.Declared.objects.get(),
        lambda: django_rows.Declared.objects.raw("SELECT * FROM rows_declared")[0],
    ],
)
def test_djangos_routers_are_asked_as_often_as_for_any_model(stack, load):
    case, asked = Case(DjangoRows(stack), "declared"), []

    class Router:
        def db_for_read(self, *_, **__):
            asked.append(1)

    def count():
        asked.clear()
        load()
        return len(asked)

    case(case.get())
    with django.test.override_settings(DATABASE_ROUTERS=[Router()]), pytest.MonkeyPatch.context() as patch:
        watched = count()
        for iterable in django.db.models.query.ModelIterable, django.db.models.query.RawModelIterable:
            patch.setattr(iterable, "__iter__", iterable.__iter__.__wrapped__)
        assert watched == count() > 0


def test_flasks_environment_gets_nothing(cache):
    cache.cached(lambda row: 1)
    in_flask(
        lambda: json.dumps(
            {
                name: value
                for name, value in flask.request.environ.items()
                if not name.startswith(("wsgi.", "werkzeug."))
            }
        )
    )


# -- long-lived arguments --------------------------------------------------------------------------------


@dataclasses.dataclass
class Service:
    settings: object


@pytest.mark.parametrize(
    "arguments",
    [lambda old, fresh: (Service(old), None), lambda old, fresh: (old, object()), lambda old, fresh: (fresh, [old])],
)
def test_a_withheld_result_stays_with_its_old_row_and_the_log_says_so(rows, caplog, arguments):
    case, runs = Case(rows, "declared"), []
    price = rows.cache.cached(name="price", ignore=["one", "two"], tags=["price"])(
        lambda one, two: runs.append(1) or len(runs)
    )
    old, found = case.get(), []
    other(case.edit)
    for _ in range(12):
        in_flask(lambda: found.append(price(*arguments(old, case.get()))))
    in_flask(lambda: found.append(price(*arguments(case.get(), case.get()))))
    assert found == [1] * 12 + [2]
    assert "are withheld from other callers, because it is given a Declared from before an" in caplog.text


def test_a_race_is_not_logged(rows, caplog):
    case = Case(rows, "declared")
    old = case.get()
    other(case.edit)
    assert [case(old), case(old), caplog.messages] == [100, 100, []]


def test_the_result_of_an_old_request_does_not_stay_with_its_old_row(rows):
    case, found = Case(rows, "declared"), []
    total = rows.cache.cached(ignore=["row", "extra"], tags=["price"])(lambda row, extra: extra[0])
    old = case.get()
    in_flask(lambda: other(case.edit) or found.append(total(old, ["old"])))
    in_flask(lambda: found.append(total(old, ["new"])))
    assert found == ["old", "new"]


def test_a_row_from_before_its_class_was_dated_counts_as_old(cache, engine):
    model, found = new_model(engine), []
    price = cache.cached(ignore=["row"], tags=["price"])(lambda case, row: row.price)

    def load():
        with orm.Session(engine) as db:
            return db.get(model, 1)

    first, second = load(), load()
    with engine.begin() as connection:
        connection.execute(sa.update(model).values(price=80))
    other(cache.invalidate_tag, "price")
    for case, old in enumerate([first, second]):
        in_flask(lambda case=case, old=old: found.extend([price(case, old), price(case, load())]))
    assert found == [100, 80] * 2


@pytest.mark.parametrize("make", [lambda row: row, Service, lambda row: [row] * 100])
def test_a_copy_of_a_row_is_as_old_as_the_request(rows, make):
    case, found = Case(rows, "declared"), []
    price = rows.cache.cached(ignore=["given"], tags=["price"])(lambda given: 1)
    copy = django_rows.unpickled if type(rows) is DjangoRows else lambda row: pickle.loads(pickle.dumps(row))
    other(case.edit)
    for _ in range(2):
        in_flask(lambda: found.append(price.lookup(make(copy(case.get()))).tier))
    assert found == ["load", "local"]


# -- sessions --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["unused", "used", "begun", "flushed", "scoped", "async"])
def test_a_task_with_a_new_session_for_each_call_has_hits_after_an_invalidation(cache, engine, kind):
    model, runs, scoped = new_model(engine), [], orm.scoped_session(orm.sessionmaker(engine))
    rate = cache.cached(ignore=["db"], tags=["rates"])(lambda db: runs.append(1))

    def task():
        other(cache.invalidate_tag, "rates")
        for _ in range(10):
            with orm.Session(engine) as db:
                if kind == "begun":
                    db.begin()
                if kind == "flushed":
                    db.add(model())
                    db.flush()
                if kind in ("used", "scoped"):
                    (db if kind == "used" else scoped).scalar(sa.select(1))
                rate({"scoped": scoped, "async": AsyncSession()}.get(kind, db))
                if kind == "flushed":  # the run may have read its rows through the driver's cursor
                    db.commit()
            scoped.remove()

    in_celery(task)
    with orm.Session(None if kind == "async" else engine) as db:
        assert len(runs) <= 2 and rate.lookup(db).tier == "local"


@pytest.mark.parametrize("commits", [False, True])
def test_a_session_with_rows_from_before_an_invalidation_shares_nothing(cache, engine, commits):
    model, found = new_model(engine), []
    price = cache.cached(ignore=["db"], tags=["price"])(lambda db: db.get(model, 1).price)

    def task():
        for new in 80, 60:
            with orm.Session(engine, expire_on_commit=False) as db:
                _held = db.get(model, 1)
                if commits:
                    db.commit()
                    db.scalar(sa.select(1))
                db.connection().execute(sa.update(model).values(price=new))
                other(cache.invalidate_tag, "price")
                found.append(price(db))
                db.commit()
            with orm.Session(engine) as db:
                found.append(price(db))

    in_celery(task)
    assert found == [100, 80, 80, 60]


def test_the_log_names_a_task_whose_results_are_withheld(peers, cache, caplog):
    rate = cache.cached(ignore=["client"], tags=["rates"])(lambda client: 1)
    in_celery(lambda: [other(cache.invalidate_tag, "rates"), *(rate(object()) for _ in range(10))])
    assert "are withheld from other callers, because its request or task began before" in caplog.text
    assert caplog.messages[-1] in peers.explain(rate, object()).would


# -- large ignored arguments -----------------------------------------------------------------------------


@pytest.mark.parametrize("make", [list, dict, Service, lambda table: list(map(Service, table))])
def test_a_large_argument_is_searched_only_after_an_invalidation(cache, monkeypatch, make):
    looks, look, numbers = [], ignored_arguments._members_below, itertools.count()
    monkeypatch.setattr(
        ignored_arguments, "_members_below", lambda level, *rest: looks.extend(level) or look(level, *rest)
    )
    name = cache.cached(ignore=["table"], tags=["names"])(lambda table, number: number)
    table = make([(number, [number]) for number in range(1000)])
    name(table, next(numbers))
    assert len(looks) < 50
    other(cache.invalidate_tag, "names")
    name(table, next(numbers))
    assert len(looks) > 1000


@pytest.mark.parametrize("wrap", [lambda row: row, lambda row: (1, row), lambda row: {"row": row}, Service])
def test_an_old_row_at_the_end_of_a_large_argument_is_found(rows, wrap):
    case = Case(rows, "declared")
    price = rows.cache.cached(ignore=["table", "read"], tags=["price"])(lambda table, read: read())
    old = case.get()
    other(case.edit)
    for row in old, case.get():
        assert price([*map(wrap, range(500)), wrap(row)], lambda row=row: row.price) == row.price
