"""Tests how writes learn the keys of their rows, and that this harms neither the database nor the application."""

from types import SimpleNamespace

import carts_schema
import pytest
from carts_checks import check, hits, warm
from carts_histories import DRIVERS
from rig import until

from peerage._cache import asking
from peerage._databases.tables.invalidation import Writes, name_of, send

pytestmark = pytest.mark.timeout(600)

TOTAL, QUIET = "carts.aggregate(n=Sum('n'))", ["own(4)", "rows(carts.filter(pk=4))"]
OF_PERSON = "C.id.in_(sa.select(Other.id).where(Other.person_id == {}))".format

# This code runs in a worker. `visit` has 5,000 rows of person 1 and cart 1, and no index begins with either column.
VISITS = """
import datetime
sql('''CREATE TABLE visit (id int PRIMARY KEY, person_id int REFERENCES person, cart_id int REFERENCES cart,
                           page text, day date, n int, UNIQUE (page, day, person_id)) WITH (fillfactor = 30);
       INSERT INTO visit SELECT id, 1, 1, id, '2020-01-01', 0 FROM generate_series(1, 5000) id; ANALYZE visit''')
visit = sa.Table("visit", sa.MetaData(), autoload_with=engines["psycopg"])
Visit, V = _model("Visit", person_id=_n(), cart_id=_n(), n=_n()), visit.c
BY_PAGE = (V.page == sa.bindparam("p")) & (V.person_id == 1)
BY_KEY = BY_PAGE & (V.day == datetime.date(2020, 1, 1))
READ = sa.text("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'visit'")

def count_read(statement, *pages, level="READ COMMITTED"):
    def step(session):
        session.connection(execution_options={"isolation_level": level})
        before = session.scalar(READ)
        session.execute(statement, [{"p": str(page)} for page in pages])
        return session.scalar(READ) - before
    return db(step)

def outcome(statement):
    "Return what the result and a listener show of a statement, and how many rows the server has sent for it."
    def step(session):
        seen = []
        sa.event.listen(session.connection(), "after_cursor_execute", lambda _, cursor, *__: seen.extend(
            [cursor.rowcount, cursor.description and [each[0] for each in cursor.description], cursor._real.rowcount]))
        result = session.execute(statement)
        return result.rowcount, result.returns_rows and sorted(map(tuple, result)), *seen
    return db(step)
"""


def refill(worker, direct):
    carts_schema.fill(direct)
    worker(f"peerage.invalidate_tables(*{carts_schema.TABLES}) and None")


def test_subqueries_generated_columns_and_writes_of_no_row_spare_other_results(start, direct):
    worker, whole = start({}, {"TEST_WHOLE": 1})
    worker("sql('ALTER TABLE cart ADD twice int GENERATED ALWAYS AS (2 * n) STORED')")
    for write, ends in [
        ("carts.filter(line__person=1).update(n=5)", ["own(1)"]),
        ("carts.filter(pk__in=carts.filter(person=1)).update(person=2)", ["own(1)", "own(2)"]),
        ("carts.create(person_id=1, n=Subquery(carts.filter(pk=4).values('n')))", ["own(1)"]),
        ("Cart(5, 2, n=F('n') + 1).save()", ["own(1)", "own(2)"]),  # Django 6 gives it a RETURNING of its own
        ("carts.filter(person__n=0, n=3).delete()", ["own(3)"]),
    ]:
        check(worker, write, [TOTAL, *ends], QUIET)
    for driver, tenant in zip(DRIVERS, 2 * carts_schema.TENANTS, strict=True):
        refill(worker, direct)
        for write, ends in [
            ("run(sa.update(C).where(C.id == L.cart_id, L.person_id == 1).values(n=5))", ["own(1)"]),
            (f"run(sa.update(C).where({OF_PERSON(1)}).values(person_id=2))", ["own(1)", "own(2)"]),
            ("db(lambda s: setattr(s.get(C, 2), 'person_id', 3))", ["own(2)", "own(3)"]),
            (f"run(sa.delete(C).where({OF_PERSON(3)}))", ["own(3)"]),
            ("run(sa.delete(C).where(C.id == L.cart_id, L.person_id == 1))", ["own(2)"]),
            ("run(sa.delete(C).where(C.n < 0))", []),
            ("run(postgresql.insert(C).values(id=4, person_id=4).on_conflict_do_nothing())", []),
            ("run(postgresql.insert(C).values(id=9, person_id=1).on_conflict_do_nothing())", ["own(1)"]),
        ]:
            check(worker, write, ends, QUIET, driver=driver, tenant=tenant)

    # A write that changes no row causes no cascade either, and a worker that tracks whole tables keeps its results too.
    warm(whole, ["own(1) + [0]"])
    for write in [
        "carts.filter(n=-1).update(n=0)",
        "carts.filter(n=-1).delete()",
        "Node.objects.filter(pk=9).delete()",
        "carts.bulk_create([Cart(4, 4)], ignore_conflicts=True)",
        "run_for_ids(C.__table__.update().values(n=1), 98, 99)",
    ]:
        check(worker, write, [], [TOTAL, *QUIET, "lines.count()", "Node.objects.count()"])
    assert hits(whole, ["own(1) + [0]"]) == [True]
    check(worker, "begin('django'), carts.filter(pk=4).update(n=8), carts.filter(n=-1).delete(), end()", QUIET)
    worker("sql('CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS $$UPDATE line SET n = n + 1; SELECT -1$$')")
    check(worker, "carts.filter(n=RawSQL('bump()', ())).update(n=0)", ["rows(lines.filter(pk=4))"], QUIET)
    assert "The patch" not in worker.log.read_text()


def test_a_write_reads_and_returns_few_rows_for_us(start):
    [worker] = start()
    worker(VISITS, "exec")
    first, last = (f"rows(Visit.objects.filter(pk={each}))" for each in (1, 5000))
    update = "visit.update().values(n=V.n + 1).where({})".format
    for at, driver in enumerate(DRIVERS[:3]):

        def evaluate(line, driver=driver):
            return worker(f"within('public', {driver!r}, {line!r})")

        for write, read, knows_ids in [
            (f"count_read({update('BY_PAGE')}, 1)", 1, True),
            (f"count_read({update('BY_KEY')}, 1, 2, 3)", 6, True),
            (f"count_read({update('BY_PAGE')}, 1, 2, 3)", 3, False),
            (f"count_read({update('BY_KEY')}, 1, 2, level='SERIALIZABLE')", 4, True),
            (f"count_read({update('BY_KEY, V.n >= 0')}, 1, 2, level='SERIALIZABLE')", 2, False),
            (f"count_read({update('BY_KEY')}.values(cart_id=1), 1, level='SERIALIZABLE')", 1, True),
        ]:
            warm(worker, [first, last])
            assert (evaluate(write), hits(worker, [first, last])) == (read, [False, knows_ids]), (write, driver)
        check(
            worker,
            f"count_read(visit.delete().where(BY_KEY), {4000 + at}, {4100 + at})",
            [f"rows(Visit.objects.filter(pk={4000 + at}))"],
            [last],
            driver=driver,
        )

        for count in 0, 256, 257, 600:
            write, ids = update(f"V.person_id == 1, V.id <= {count}"), range(1, count + 1)
            warm(worker, [first, last])
            assert evaluate(f"outcome({write})") == [count, False, count, None, min(count, 257)]
            assert evaluate(f"outcome({write}.returning(V.id, sa.func.concat(V.page, ',').label('A b')))") == [
                count,
                [[each, f"{each},"] for each in ids],
                count,
                ["id", "A b"],
                count,
            ]
            assert worker(f"Visit.objects.filter(person_id=1, pk__lte={count}).update(n=F('n') + 1)") == count
            assert hits(worker, [first, last]) == [count == 0, count <= 256]
        for where in "V.id == 1", "V.person_id == 1, V.id < 2":
            names = evaluate(f"outcome({update(where)}.returning(sa.text('*')))")[3]
            assert names == ["id", "person_id", "cart_id", "page", "day", "n"]
    assert "The patch" not in worker.log.read_text()


def test_a_run_with_too_many_names_follows_its_largest_table_whole(start):
    maker, other = workers = start({}, {})
    for worker in workers:
        worker(
            """
def part(number):
    return answer(f"sum(sum(lines.filter(pk__in=range(at, at + 250)).values_list('n', flat=True)) "
                  f"for at in range({number * 2000}, {(number + 1) * 2000}, 250))")

@cache.cached(dependent=True, name="summary")
def summary():
    runs.append("summary")
    return sum(map(part, range(17))), answer("own(1)")

@cache.cached_many(dependent=True, name="summaries")
def summaries(ids):
    runs.append("summaries")
    return dict.fromkeys(ids, sum(map(part, range(8))))

def ask():
    runs.clear()
    return summary()[0], summaries(range(100))[99], len(runs)
""",
            "exec",
        )
    until(lambda: maker("ask()") == other("ask()") == [10, 10, 0])
    other("carts.filter(pk=2).update(n=9)")
    assert maker("ask()") == [10, 10, 0]
    for total, write in enumerate(["lines.filter(pk=1).update(n=2)", "sql('UPDATE line SET n = 3 WHERE id = 1')"], 11):
        other(write)
        assert maker("ask()")[:2] == other("ask()")[:2] == [total, total]
        until(lambda: maker("ask()")[2] == 0)


def test_a_commit_sends_the_names_of_whole_tables_after_those_of_rows(monkeypatch):
    sent = []

    def record(node, change):
        sent.extend(name for name, _ in change.places)
        return SimpleNamespace(report=None)

    monkeypatch.setattr(asking, "change", record)
    send(None, Writes(frozenset({"line"}), slices={"line": ["line#", "line#id#1"]}))
    assert sent[:2] == [name_of("line#id#1"), name_of("line#")]
