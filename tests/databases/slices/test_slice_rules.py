"""Tests the rules of row tracking, one case at a time. A worker takes long to start, so a test has several cases."""

from pathlib import Path

import carts_schema
import psycopg
import pytest
from carts_checks import check, described, hits, warm
from carts_histories import DRIVERS, has_waiter
from rig import DEADLINE_S, releases, until

pytestmark = pytest.mark.timeout(600)


def by_id(*ids):
    return [f"rows(carts.filter(pk={each}))" for each in ids]


TOTAL = "carts.aggregate(n=Sum('n'))"


def test_a_write_ends_the_old_and_new_slices_of_its_rows_in_all_workers(start, direct):
    reader, writer = start({}, {})
    quiet = ["own(4)", "fetch(mine(4))", *by_id(4), "rows(carts.filter(shop=S[3]))", "rows(lines.filter(person=4))"]
    for write, ends in [
        ("carts.create(person_id=1, shop_id=S[2])", ["own(1)", *by_id(5), "rows(carts.filter(shop=S[2]))"]),
        ("carts.bulk_create([Cart(person_id=1), Cart(person_id=2)])", ["own(1)", "fetch(mine(2))", *by_id(7)]),
        ("Cart(1, 2, S[1], 5).save()", ["own(1)", "own(2)"]),  # the instance does not know the old owner
        ("Cart(1, 3, None, 6).save(update_fields=['n'])", ["own(2)"]),
        ("carts.filter(pk=1).update(person=F('person') + 1)", ["own(2)", "own(3)"]),
        ("carts.filter(person=3).update(n=7)", ["own(3)", *by_id(1, 3)]),
        ("carts.filter(person__in=['2']).update(person=1)", ["own(1)", "own(2)", *by_id(2)]),
    ]:
        check(reader, write, [TOTAL, *ends], quiet, writer)
    # The database cascades this to the lines.
    check(reader, "Cart(1, 1).delete()", ["own(3)", "rows(lines.filter(person=4))"], quiet[:-1], writer)
    for driver in DRIVERS[:3]:
        for tenant in carts_schema.TENANTS:
            carts_schema.fill(direct)
            writer(f"peerage.invalidate_tables(*{carts_schema.TABLES}) and None")
            direct.execute("UPDATE second.cart SET person_id = 2 WHERE id = 1")
            owner = f"own({1 if tenant == 'public' else 2})"
            for write, ends in [
                ("db(lambda s: setattr(stale(s, C, id=1, person_id=3), 'n', 8))", [owner]),
                ("db(lambda s: s.add(C(person_id=1, shop_id=None)))", ["own(1)", *by_id(5)]),
                ("db(lambda s: s.add_all([C(person_id=2), C(person_id=3)]))", ["own(2)", "own(3)", *by_id(7)]),
                ("run(sa.update(C), [dict(id=1, n=9), dict(id=3, n=9)])", [owner, "fetch(mine(3))"]),
                (
                    "db(lambda s: [s.delete(stale(s, L, id=n, cart_id=None, person_id=None)) for n in (2, 3)])",
                    ["rows(lines.filter(person=3))"],
                ),
            ]:
                check(reader, write, ends, quiet, writer, tenant=tenant, driver=driver)
            check(
                reader, "run(sa.delete(C).where(C.id == 1))", [owner], quiet[:-1], writer, tenant=tenant, driver=driver
            )


def test_a_query_follows_rows_only_if_tree_and_text_agree(start, direct):
    [worker] = start()
    direct.execute("""
        CREATE TABLE part (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE word (id text PRIMARY KEY);
        CREATE TABLE guarded (id int PRIMARY KEY); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
        CREATE TABLE granted (id int PRIMARY KEY); GRANT SELECT (id) ON granted TO PUBLIC""")
    of_one = "rows(carts.filter(person=1).annotate(x={}), 'x')".format
    by_key = "fetch(sa.select(t := sa.table({!r}, sa.column('id'))).where(t.c.id == {!r}))".format
    for table, read, words in [
        ("cart", "own(1)", "rows by person_id"),
        ("cart", "rows(carts.filter(person=1, pk=1))", "rows by id"),
        ("cart", "carts.filter(person=1).distinct()[:5].count()", "rows by person_id"),
        ("cart", "rows(lines.filter(cart__in=carts.filter(person=1)))", "rows by person_id"),
        ("cart", "rows(carts.filter(Q(n=1) | Q(n=2), shop=S[1]))", "rows by shop_id"),
        ("cart", "fetch(sa.union(mine(1), CARTS.where(C.id == 2)))", "rows by id and person_id"),
        ("cart", "len(lines.filter(pk__in=[1, 2]).prefetch_related('cart'))", "rows by id"),
        ("line", "len(carts.filter(pk=1).prefetch_related('line_set'))", "rows by cart_id"),
        ("cart", "lines.get(pk=1).cart.n", "rows by id"),
        ("line", "Cart(1).line_set.exists()", "rows by cart_id"),
        ("cart", "db(lambda s: s.get(L, 1).cart.n)", "rows by id"),
        ("cart", "db(lambda s: s.get(L, 1, options=[orm.selectinload(L.cart)]).n)", "rows by id"),
        ("cart", "rows(carts.filter(pk__in=[1, F('n')]))", "does not restrict it"),
        ("cart", "rows(carts.filter(n=1))", "does not restrict it by = or IN on id or person_id or shop_id"),
        ("cart", "rows(carts.filter(pk__in=range(8193)))", "more than 8,192 values of id"),
        ("cart", "[rows(carts.filter(pk__in=range(n, n + 6000))) for n in (0, 6000)]", "too many"),
        ("cart", "list(lines.filter(pk=1).select_related('cart')) and 1", "rows by id through line.cart_id"),
        ("cart", of_one("RawSQL('SELECT sum(n) FROM cart', ())"), "names it in raw SQL"),
        ("cart", of_one("RawSQL('SELECT total FROM totals', ())"), "through a view"),
        ("cart", "fetch(mine(1).where(sa.text('n < 0 OR n > 0')))", "an OR without parentheses"),
        ("cart", "rows(carts.filter(person=1).extra(where=['n < 0) OR (n > 0']))", "an OR without parentheses"),
        ("cart", "fetch(CARTS.where(sa.text('n > 0 -- any'), C.person_id == 1))", "a comment"),
        ("cart", "sql('SELECT n FROM cart WHERE id = 1')", "raw SQL"),
        ("note", "rows(Note.objects.filter(pk=1))", "it has triggers"),
        ("part", by_key("part", 1), "it has partitions"),
        ("guarded", by_key("guarded", 1), "row policies"),
        ("granted", by_key("granted", 1), "column privileges"),
        ("word", by_key("word", "a"), "no integer or UUID column"),
    ]:
        assert words in described(worker, read)[table], read

    worker("[(answer('rows(carts.filter(n=1))'), carts.filter(pk=2).update(n=n)) for n in range(2, 150)] and None")
    worker("from peerage._monitoring import usage_text\nfrom peerage._monitoring.diagnosis import inquiry", "exec")
    report = "\n".join(worker("usage_text.report(*inquiry.ask_fleet(peers._node, 'answer'))"))
    assert "\n    note: all, because it has triggers\n" in report
    assert "most often to `cart`. It reads the whole table, because a query does not restrict it" in report

    # A tracer's SQL comment changes nothing. The query's tree does not show other changes to a statement or its
    # parameters.
    worker(
        "def changed(change, line):\n"
        "    with connection.execute_wrapper(lambda run, text, given, *rest: run(*change(text, given), *rest)):\n"
        "        return eval(line)",
        "exec",
    )
    assert described(worker, "changed(lambda t, p: (t + ' /* id=1 */', p), 'own(1)')")["cart"] == "rows by person_id"
    for change in "(t + ' OR true', p)", "(t, [2])":
        assert described(worker, f"changed(lambda t, p: {change}, 'own(1)')")["cart"].startswith("all")


def test_every_other_write_ends_all_results_of_its_table(start):
    [worker] = start()
    for write in [
        "sql('UPDATE cart SET n = n + 1 WHERE id = 1')",
        "peerage.invalidate_tables('cart')",
        "carts.bulk_create([Cart(1, 2)], update_conflicts=True, update_fields=['n'], unique_fields=['id'])",
        "run(postgresql.insert(C).values(id=1, person_id=2).on_conflict_do_update('cart_pkey', set_=dict(n=5)))",
        "run(sa.insert(C).from_select(['person_id'], sa.select(P.id).where(P.id == 1)))",
        "begin('django'), Cart(1, 1).save(), sql('UPDATE cart SET n = n WHERE id = 2'), end()",
        "carts.filter(n=4).update(n=6)",
        "Shop(S[3]).save(), carts.filter(pk=1).update(n=RawSQL('everything()', ()))",
    ]:
        check(worker, write, ["own(4)", *by_id(4)], ["rows(Person.objects.filter(pk=1))"])
    check(worker, "Node.objects.filter(pk=2).delete()", ["rows(Node.objects.filter(pk=4))"])
    check(worker, "Note.objects.create(person_id=1)", ["rows(Note.objects.filter(person=2))"])
    # Without RETURNING, SQLAlchemy queries the next id first.
    worker(
        "early = sa.Table('cart', sa.MetaData(), sa.Column('person_id', sa.Integer),\n"
        "                 sa.Column('id', sa.Integer, primary_key=True), implicit_returning=False)",
        "exec",
    )
    check(worker, "run(early.insert().values(person_id=1))", ["own(1)"], ["own(4)", *by_id(4)])
    # If a key's values are unknown or too many, a write invalidates all row dependencies of that key, but of no other
    # key.
    check(worker, "carts.bulk_create([Cart(person_id=1) for _ in range(300)])", by_id(4), ["own(4)"])
    check(worker, "db(lambda s: s.add(C(shop_id=None)))", ["own(4)"], by_id(4))
    check(worker, "db(lambda s: s.add(C(person_id=1)))", ["own(1)", *by_id(4)], ["own(4)"], driver="autocommit")

    # A transaction bypasses the results of a table that it has written, and its own results depend on the whole table.
    warm(worker, ["own(3)"])
    worker("begin('django'), carts.filter(pk=4).update(n=8)")
    assert hits(worker, ["own(3)", "own(4)"]) == [False, False]
    worker("end()")


def test_lists_pages_and_async_functions_follow_rows(start):
    [worker] = start()
    worker(
        """
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page

@cache.cached_many(tables=True, name="many")
def many(ids):
    runs.append(ids)
    return dict(carts.filter(pk__in=ids).values_list("pk", "n"))

@cache_page("1h", tables=True)
def view(request, person):
    runs.append(person)
    return HttpResponse(str(own(person)))

@cache.cached(tables=True, name="in_task")
async def in_task(person):
    runs.append(person)
    async with AsyncSession(engines["asyncpg"]) as session:
        return (await session.scalars(sa.select(C.n).where(C.person_id == person))).all()

@cache.cached(dependent=True, name="outer")
def outer(person):
    runs.append(person)
    return answer(f"own({person})")

async def then_rest(call):
    return await call, await asyncio.sleep(0.05)

def count_runs(n):
    runs.clear()
    many([n]), view(RequestFactory().get(f"/{n}"), n), loop.run_until_complete(then_rest(in_task(n))), outer(n)
    return len(runs)
""",
        "exec",
    )
    until(lambda: worker("count_runs(1), count_runs(2)") == [0, 0])
    worker("carts.filter(pk=1).update(n=9)")
    assert worker("count_runs(2), count_runs(1)") == [0, 5]
    assert worker("many([1]), loop.run_until_complete(in_task(1))") == [{"1": 9}, [9]]


def test_the_option_adds_no_lock_and_few_statements(start, direct, postgres):
    [worker] = start()
    log = Path(postgres.folder, "log")

    def count_statements(line, driver="psycopg"):
        worker(f"attempt({line!r}, driver={driver!r})")  # this makes peerage read the catalog
        before = len(log.read_text())
        assert worker(f"attempt({line!r}, driver={driver!r})") is None
        return log.read_text()[before:].count("LOG:  ")

    direct.execute("ALTER ROLE postgres SET log_statement = 'all'")
    try:
        assert count_statements("Cart(1, 2, S[1], 3).save()") == 1
        flush = "db(lambda s: [setattr(stale(s, C, id=n), 'n', 1) for n in (1, 2, 3)])"
        assert count_statements(flush) == 2 + 3 + 1  # BEGIN and COMMIT, the rows of one executemany, and our query
        assert count_statements(flush, "autocommit") == 3
    finally:
        direct.execute("ALTER ROLE postgres RESET log_statement")
        worker("connection.close(), engines['psycopg'].dispose()")

    worker(
        "from peerage._cache import asking\nchanges, change = [], asking.change\n"
        "asking.change = lambda node, *given: changes.extend(given) or change(node, *given)",
        "exec",
    )
    worker("begin('django'), Cart(1, 3).save(), lines.create(cart_id=1), Line(2).delete(), end()")
    # One message invalidates all row dependencies before the commit, and another one after it. An announcement of the
    # commit may come first.
    assert worker("[len({channel for _, channel in each.places}) for each in changes if '#' in str(each)]") == [1, 1]

    # Another transaction holds what the write waits for, and then takes a lock that the write does not hold yet.
    direct.execute("UPDATE person SET n = id; CREATE UNIQUE INDEX ON person (n)")
    direct.execute("INSERT INTO line (id, cart_id) VALUES (2, 2), (20, 3), (21, 3)")
    for first, write, second in [
        ("INSERT INTO cart (person_id) VALUES (1)", "Person(1, 7).save()", "UPDATE person SET n = n WHERE id = 1"),
        (
            "UPDATE cart SET n = 0 WHERE id = 1",
            "run(sa.update(C), [dict(id=1, n=4), dict(id=2, n=4)])",
            "UPDATE cart SET n = 0 WHERE id = 2",
        ),
        (
            "UPDATE line SET n = 0 WHERE id = 20",
            "db(lambda s: [s.delete(stale(s, L, id=n)) for n in (20, 21)])",
            "UPDATE line SET n = 0 WHERE id = 21",
        ),
        (
            "UPDATE line SET n = 0 WHERE id = 3",
            "db(lambda s: [s.delete(stale(s, C, id=n)) for n in (3, 4)])",
            "UPDATE cart SET n = 0 WHERE id = 4",
        ),
        ("LOCK line IN SHARE MODE", "db(lambda s: s.delete(stale(s, L, id=2)))", "UPDATE line SET n = 0 WHERE id = 2"),
    ]:
        with psycopg.connect(postgres.url) as other:
            other.execute(first)
            writing = worker.ask(f"attempt({write!r})")
            until(lambda: has_waiter(direct))
            other.execute(second)
        assert writing.result(DEADLINE_S) is None

    # An error of our query reaches the application as the statement's own would.
    with psycopg.connect(postgres.url) as other:
        other.execute("UPDATE cart SET n = 0 WHERE id = 1")
        impatient = "db(lambda s: (s.execute(sa.text('SET LOCAL lock_timeout = 1')), s.delete(stale(s, C, id=1))))"
        assert "OperationalError: (psycopg.errors.LockNotAvailable)" in worker(f"attempt({impatient!r})")

    # A role may delete rows that it may not lock, and update rows that it may not read.
    direct.execute("""DROP ROLE IF EXISTS clerk; CREATE ROLE clerk; GRANT USAGE ON SCHEMA public TO clerk;
                      GRANT SELECT, DELETE ON line TO clerk; GRANT UPDATE ON cart TO clerk""")
    worker("peerage.invalidate_tables() and None")
    for write in [
        "begin('django'), sql('SET LOCAL ROLE clerk'), carts.update(n=1), end()",
        "db(lambda s: (s.execute(sa.text('SET LOCAL ROLE clerk')), s.delete(stale(s, L, id=1))))",
    ]:
        assert worker(f"attempt({write!r})") is None


def test_a_busy_table_falls_back_to_its_name_and_a_failed_hook_to_all_tables(start):
    [worker] = start()
    worker("from peerage._databases.slices import names\nnames.WINDOW_S = 3600", "exec")
    check(
        worker,
        "[lines.bulk_create([Line(cart_id=1) for _ in range(250)]) for _ in range(40)]",
        ["rows(lines.filter(cart=4))"],
        ["own(4)"],
    )
    check(worker, "Cart(1, 1, n=5).save()", ["own(1)"], ["own(4)"])

    worker("from peerage._databases.slices import writes\ndel writes.Change.learn", "exec")
    check(worker, "Cart(1, 1, n=6).save()", ["own(1)", "own(4)"])
    check(worker, "run(sa.update(C).where(C.id == 1).values(n=7))", ["fetch(mine(1))", "fetch(mine(4))"])
    for library in "django", "sqlalchemy":
        assert f"The patch {library}.slices does not fit" in worker.log.read_text()

    worker(
        "watch_tables(other := sa.create_engine('sqlite://'), rows=True)\n"
        "other.connect().execute(sa.text('SELECT 1 FROM sqlite_master'))",
        "exec",
    )
    assert "Row-level invalidation is off in a sqlite database" in worker.log.read_text()


def test_writes_cross_between_the_option_and_a_worker_of_the_last_release_without_it(start):
    program = Path(__file__).with_name("carts_shop.py")
    command = releases.python(releases.LAST, f"import runpy; runpy.run_path({str(program)!r}, run_name='__main__')")
    new, old, plain = start({}, {"command": command, "TEST_WHOLE": 1}, {"TEST_WHOLE": 1})
    assert old("peerage.__version__") != new("peerage.__version__")
    assert not plain("[name for name in sys.modules if name.startswith('peerage') and 'slices' in name]")
    for number, other in enumerate([old, plain]):
        check(other, f"carts.filter(pk=1).update(n={10 + number})", [f"own(1) + [{number}]"], writer=new)
        for write in [
            "carts.filter(pk=2).update(n=F('n') + 1)",
            """sql("DO $$BEGIN EXECUTE 'UPDATE ca' || 'rt SET n = n + 1'; END$$")""",
        ]:
            check(new, write, ["own(2)"], writer=other)
    check(new, "carts.filter(pk=3).update(n=9)", ["own(3)"], ["own(2)"])
    check(new, "sql('CREATE TABLE one (id int); UPDATE cart SET n = 20')", ["own(2)"], writer=plain)
    marks = "[(name, peerage._keys.keys.MARKS) for name in (b'peerage.schema', b'peerage.schema.rows')]"
    first, second, _ = new(f"peers._node.native.last_invalidations({marks})")
    assert 0 < first <= second  # so nothing is invalidated a second time

    warm(new, ["own(2)"])
    old("sql('CREATE TABLE two (id int); UPDATE cart SET n = 21')")
    until(lambda: "21" in new("answer('own(2)')")[0])
