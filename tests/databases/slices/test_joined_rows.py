"""Tests the tracking of rows behind joins: which queries benefit, and what the lookup of joined keys may cost."""

import contextlib
from pathlib import Path

import pytest
from carts_checks import check, described, hits
from carts_histories import DRIVERS, has_waiter
from carts_joins import joins
from rig import DEADLINE_S, until

pytestmark = pytest.mark.timeout(600)

DJANGO, SQLALCHEMY = "rows(lines.filter(cart__person={}))", "fetch(LINES.join(L.cart).where(C.person_id == {}))"


@pytest.fixture
def worker(start):
    [worker] = start()
    worker(
        "import gc\nusages = [each for each in gc.get_objects() if type(each) is peerage._node.usage.Usage]",
        "exec",
    )
    return worker


def test_a_tied_table_is_followed_by_rows_and_any_other_counts_whole(worker):
    for tenant, driver in ("public", "psycopg2"), ("second", "asyncpg"):
        found = {}
        for query in joins():
            worker("[each.slices.clear() for each in usages]")
            tables = described(worker, query.format(p=1, c=1, s=1), tenant=tenant, driver=driver)
            found[query] = sorted(table for table, read in tables.items() if read.startswith("all"))
        assert found == joins()
    reads = [DJANGO, SQLALCHEMY, "buyers_of({}, orm.joinedload)", "rows(Person.objects.filter(bought__person={}))"]
    for driver in DRIVERS:
        check(
            worker,
            "lines.create(cart_id=1, person_id=3)",
            [each.format(1) for each in reads],
            [each.format(2) for each in reads],
            driver=driver,
        )

    for table, read, words in [
        ("line", DJANGO.format(3), "rows by cart_id through cart.id"),
        ("person", "rows(Note.objects.filter(pk=1), 'person__n')", "joins it to note, whose rows are not tracked"),
        ("line", "fetch(mine(1).join(L, L.n == C.id))", "joins it by n, which is no integer or UUID column of a"),
        ("line", "fetch(mine(1).join(L, L.id == C.n))", "rows by id through cart.n"),
    ]:
        assert words in described(worker, read)[table]
    assert "The patch" not in worker.log.read_text()


def test_the_narrowest_key_is_followed_and_a_lookup_reads_few_rows(worker, direct):
    direct.execute("""
        INSERT INTO person SELECT generate_series(5, 2000);
        INSERT INTO cart (person_id) SELECT greatest(5, 2000 - n / 20) FROM generate_series(1, 60000) n;
        CREATE INDEX ON line (person_id); CREATE INDEX ON second.line (person_id); ANALYZE""")
    for read in "rows(carts.filter(shop=S[1]).filter(person=1))", "fetch(mine(1).where(C.shop_id == S[1]))":
        assert described(worker, read)["cart"] == "rows by person_id"
    assert described(worker, "rows(carts.filter(person__in=range(5000, 6000), shop=S[1]))")["cart"] == "rows by shop_id"
    # A join on keys wins over a much wider condition. If the join's lookup is useless, the condition still counts.
    assert described(worker, "rows(carts.filter(shop=S[1], line__person=1))")["cart"].endswith("through line.cart_id")
    worker("bound_lookups(0, 0)")
    assert described(worker, "rows(carts.filter(shop=S[1], line__person=2))")["cart"] == "rows by shop_id"
    worker("bound_lookups(8192, 3600)")

    def extra_rows(read):
        """Return how many more carts the database reads for a miss than for the query alone."""
        count = (
            'eval(sql("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables '
            "WHERE relid = 'cart'::regclass\")[0])[0]"
        )
        _, first, _, second, _, third, _ = worker(
            f"begin('django'), {count}, {read}, {count}, answer({read!r}), {count}, end()"
        )
        return (third - second) - (second - first)

    assert abs(extra_rows(DJANGO.format(1))) < 10
    assert described(worker, DJANGO.format(2))["line"].endswith("no index begins with cart.person_id")
    worker("sql('CREATE INDEX ON cart (person_id); CREATE INDEX ON second.cart (person_id)')")
    assert described(worker, DJANGO.format(2))["line"].startswith("rows")
    # Person 5 owns the last third of the table, so the planner would prefer a sequential scan.
    assert 8000 < extra_rows(DJANGO.format(5)) < 8300
    assert abs(extra_rows(DJANGO.format(5) + " + []")) < 10
    assert described(worker, DJANGO.format(5) + " + [1]")["line"].endswith("too many rows of cart")
    check(worker, "lines.create(cart_id=60000)", [DJANGO.format(5), SQLALCHEMY.format(5)], [DJANGO.format(2)])


def test_lookups_are_few_and_unseen_and_may_fail(worker, direct, postgres):
    log = Path(postgres.folder, "log")

    def count_lookups(read):
        before = len(log.read_text())
        worker(f"answer({read!r})")
        return log.read_text()[before:].count("WITH peerage_step_0")

    worker("""sql("SET log_statement = 'all'")""")
    assert count_lookups("rows(Person.objects.filter(pk=1), 'cart__line__person__n', 'cart__shop__cart__n')") == 1
    assert count_lookups("rows(carts.filter(pk=1), 'line__n')") == 0  # the join is on the restricted key
    assert count_lookups(f"rows(lines), {DJANGO.format(1)}") == 0
    assert count_lookups(loop := f"[{DJANGO.format('n')} for n in range(50, 0, -1)]") == 32
    assert described(worker, loop)["line"].endswith("too many queries with joins")
    check(worker, "lines.create(cart_id=1)", [loop])
    worker(
        f"""
from django.test import TestCase
with TestCase().assertNumQueries(1):
    answer({DJANGO.format(4)!r})
seen = []
sa.event.listen(engines["psycopg"], "before_cursor_execute", lambda *given: seen.append(given[2]))
answer({SQLALCHEMY.format(4)!r})""",
        "exec",
    )
    assert worker("len(seen)") == 1

    # Under SERIALIZABLE, the lookup takes no predicate lock. This query takes none either, because it reads no row.
    worker("begin('django'), sql('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')")
    worker("""answer("rows(lines.filter(raw_condition('false'), cart__person=1))")""")
    assert not direct.execute("SELECT FROM pg_locks WHERE mode = 'SIReadLock'").rowcount
    worker("end()")

    @contextlib.contextmanager
    def stopped_lookup(line, stop):
        with direct.transaction():
            direct.execute("SELECT pg_advisory_xact_lock(1)")
            asked = worker.ask(line)
            until(lambda: has_waiter(direct))
            direct.execute(f"SELECT {stop}(pid) FROM pg_locks WHERE NOT granted")
            yield asked.result(DEADLINE_S)

    worker("bound_lookups(8192, 0)")
    twice = "db(lambda s: [len(s.execute(each).all()) for each in (LINES.join(L.cart).where(C.person_id == 3), CARTS)])"
    with_django = f"[len({DJANGO.format(3)}), carts.count()]"
    for read, driver in [(with_django, "psycopg"), *((twice, each) for each in DRIVERS)]:
        where = {"tenant": "second", "driver": driver}
        call = f"answer_with_late_lookup({read!r}, 'second', {driver!r})"
        with stopped_lookup(f"attempt({call!r})", "pg_terminate_backend") as error:
            assert error.startswith(("OperationalError", "DBAPIError", "InterfaceError"))
        worker("connection.close(), answer.invalidate_all() and None")
        with stopped_lookup(call, "pg_cancel_backend") as found:
            assert found == [1, 4]  # this shows that the transaction has continued
        assert described(worker, read, **where)["line"].endswith("the lookup of the joined keys has failed")
        assert hits(worker, [read], **where) == [True]
    assert "the lookup of its keys raised QueryCanceled" in worker.log.read_text()
    assert "The patch" not in worker.log.read_text()
