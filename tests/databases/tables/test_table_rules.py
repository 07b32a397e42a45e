"""Tests the rules of docs/data/tables.md, one by one, in a single process for each library."""

import pytest
from rig import until
from rig.mariadb import MYSQLD
from rig.table_rules import AUDIT, BUMP, COUNT, READ, SUM

BLOCK = "DO 1" if MYSQLD else "BEGIN NOT ATOMIC DO 1; END"  # MySQL has no such blocks


def check_transactions(shop):
    other, listed = f"query({COUNT!r})", f"many({COUNT!r})"
    shop.cache(READ, other, listed, f"outer({SUM!r})", f"plain({SUM!r})")
    with shop.transaction("rollback"):
        shop.sql(BUMP)
        assert shop.ask() == shop.ask(f"many({SUM!r})") == ([[1]], 1)
        assert shop.ask(f"outer({SUM!r})") == ([[1]], 2)
        assert shop.ask(other) == shop.ask(listed) == ([[1]], 0)
        assert shop.ask(f"plain({SUM!r})") == ([[0]], 0)
        shop.sql(BUMP)
        assert shop.ask() == ([[2]], 1)
    assert shop.ask()[0] == shop.ask(f"outer({SUM!r})")[0] == [[0]]
    assert shop.ask(other) == ([[1]], 0)


def check_statements_of_its_own(shop):
    """The application commits by an SQL statement, and the cache is bypassed until that statement."""
    shop.cache()
    [[before]] = shop.do(READ)
    if shop.library == "django":
        shop.sql("BEGIN", BUMP)
        assert shop.ask(f"query({SUM + ' WHERE 1 = 1'!r})") == ([[before + 1]], 1)
        shop.sql("COMMIT")
        assert shop.ask() == ([[before + 1]], 1)
    else:
        with shop.transaction("rollback"):
            shop.sql(BUMP, "COMMIT")
            assert shop.do(f"in_thread(is_stored, {SUM!r})") is False


def check_old_data(shop):
    with shop.transaction(is_snapshot=True):
        [[before]] = shop.sql(SUM)
        shop.write_unseen(BUMP, "item")
        assert shop.ask() == shop.ask() == ([[before]], 1)
        shop.cache(f"query({AUDIT!r})")
    assert shop.ask() == ([[before + 1]], 1)

    shop.do("of_row(load_shop())")  # from this call on, peerage records when such rows were loaded
    shop.define("row = load_shop()")
    shop.cache("of_row(row)")
    shop.sql(BUMP)
    assert shop.ask("of_row(row)") == shop.ask("of_row(row)") == ([0, before + 1], 1)
    assert shop.ask("of_row(load_shop())") == ([0, before + 2], 1)


def check_rows_in_the_key(shop):
    """A row in the key adds no table dependency. It needs none, because other data gives another key."""
    shop.define("row = load_shop()")
    shop.cache("of_version(row)", "of_version(load_shop())")
    _, before = shop.do("of_version(row)")
    shop.sql(BUMP)
    assert shop.ask("of_version(load_shop())") == ([0, before + 1], 1)
    assert shop.do("of_version(row)") == [0, before]
    assert shop.ask("of_version(load_shop())") == ([0, before + 1], 0)


def check_moved_rows(shop):
    """Tracking rows would not suffice here: the UPDATE does not name the shop that loses its item."""
    counts = [f"query({f'SELECT count(*) FROM item WHERE shop_id = {pk}'!r})" for pk in (1, 2)]
    shop.cache(*counts)
    shop.sql("UPDATE item SET shop_id = 1 WHERE id = 2")
    assert [shop.ask(count) for count in counts] == [([[2]], 1), ([[0]], 1)]
    shop.sql("UPDATE item SET shop_id = 2 WHERE id = 2")


def check_skipping(shop):
    both = f"skipping({'SELECT audit.n, item.n FROM audit, item WHERE item.id = 1'!r})"
    shop.cache(both, f"query({COUNT!r})")
    shop.sql("UPDATE audit SET n = 5")
    assert shop.ask(both)[1] == 0
    shop.do("invalidate_tag('audit') and None")
    assert shop.ask(both)[1] == 1
    shop.sql(BUMP)
    assert shop.ask(both)[1] == 1
    shop.cache(f"query({'SELECT count(*) FROM note'!r})")
    shop.sql("DELETE FROM note")  # the site is set to skip this table
    assert shop.ask(f"query({'SELECT count(*) FROM note'!r})") == ([[1]], 0)


def check_unseen_writes(shop):
    shop.cache()
    shop.place.execute(BUMP)
    assert shop.ask()[1] == 0
    shop.do("peerage.invalidate_tables('other', 'public.ITEM') and None")
    assert shop.ask()[1] == 1
    with shop.transaction():
        [[before]] = shop.sql(SUM)
        shop.do(f"driver().cursor().execute({BUMP!r}) and None, peerage.invalidate_tables('item') and None")
        assert shop.ask() == ([[before + 1]], 1)
    assert shop.ask() == ([[before + 1]], 1)
    shop.do("peerage.invalidate_tables() and None")
    assert shop.ask()[1] == 1


def check_migrations(shop):
    shop.place.execute("CREATE TABLE late (n integer)", "CREATE VIEW late_view AS SELECT n FROM late")
    late = f"query({'SELECT count(*) FROM late_view'!r})"
    shop.cache(late, READ)
    shop.sql("INSERT INTO late VALUES (1)")
    assert shop.ask(late) == ([[1]], 1)
    shop.sql("DROP VIEW late_view", "CREATE VIEW late_view AS SELECT n FROM other")
    assert shop.ask()[1] == 1
    shop.cache(late)
    shop.sql("INSERT INTO other VALUES (2, 2)")
    assert shop.ask(late) == ([[2]], 1)


def check_failures(shop):
    """A failed statement raises as usual, and the writes before it still invalidate."""
    shop.cache()
    [[before]] = shop.do(READ)
    with shop.transaction():
        shop.sql(BUMP)
        with shop.transaction("rollback"):
            assert "IntegrityError" in shop.sql("sql('INSERT INTO other VALUES (1, 1)')", how="raised")
    assert "IntegrityError" in shop.sql("autocommit('INSERT INTO other VALUES (1, 1)')", how="raised")
    assert shop.ask() == ([[before + 1]], 1)


@pytest.mark.parametrize(
    ("library", "kind"),
    [("django", "sqlite"), ("django", "mariadb"), ("sqlalchemy", "postgresql"), ("async", "postgresql")],
)
def test_the_rules(shop, library, kind):
    started = shop(library, kind, TEST_SKIP="no*")
    for check in (
        check_transactions,
        check_statements_of_its_own,
        check_old_data,
        check_rows_in_the_key,
        check_moved_rows,
        check_skipping,
        check_unseen_writes,
        check_migrations,
        check_failures,
    ):
        check(started)


@pytest.mark.parametrize("library", ["django", "sqlalchemy"])
def test_a_caller_that_waits_for_a_run_on_old_rows_does_not_get_its_result(shop, tmp_path, library):
    """Not storing that result would not be enough."""
    shop, gate = shop(library, "sqlite"), tmp_path / "gate"
    shop.define("from concurrent.futures import ThreadPoolExecutor\npool = ThreadPoolExecutor(1)")
    shop.cache(f"query({COUNT!r})")
    shop.do(f"pool.submit(lambda: (begin(is_snapshot=True), sql({SUM!r}))).result()")
    shop.write_unseen(BUMP, "item")
    shop.do(f"gates.append({str(gate)!r})")
    shop.define(f"old = pool.submit(query, {SUM!r})")
    until(gate.exists)
    if library == "sqlalchemy":  # the next caller gets a session of its own
        shop.define("old_session = sessions.pop()")
    shop.define(f"new = ThreadPoolExecutor(1).submit(query, {SUM!r})")
    until(lambda: shop.do("peers.stats()['loads_joined']"))
    gate.unlink()
    assert shop.do("old.result(), new.result()") == [[[0]], [[1]]]
    assert shop.ask() == ([[1]], 0)


def test_a_table_that_a_query_has_made_is_followed(shop):
    shop, late = shop("django", "postgresql"), f"query({'SELECT count(*) FROM late'!r})"
    shop.sql("SELECT n INTO late FROM other")
    shop.cache(late)
    shop.sql("INSERT INTO late VALUES (1)")
    assert shop.ask(late) == ([[2]], 1)


@pytest.mark.parametrize("library", ["django", "sqlalchemy"])
def test_a_write_with_rows_in_sqlite_is_invalidated_after_its_commit(shop, library):
    """SQLite commits only when the last row is fetched. At the invalidation, the write must be visible to all."""
    shop = shop(library, "sqlite")
    shop.define(
        "import schemas\nfrom peerage._databases.tables import invalidation as site\n"
        "seen, other = [], schemas.connect(KIND, WHERE)\n"
        f"site.send = lambda *args, **kwargs: seen.append(schemas.execute(other, {SUM!r}))"
    )
    assert shop.sql("UPDATE item SET n = 5 RETURNING n", how="autocommit") == [[5], [5]]
    assert shop.do("seen") == [[[10]]]


@pytest.mark.parametrize(
    ("kind", "scripts"),
    [
        ("sqlite", [["sql('BEGIN')", "sql(BUMP)", "driver().commit()"]]),
        (
            "postgresql",
            [
                ["with driver().transaction(): sql(BUMP)"],
                [
                    "sql('BEGIN')",
                    "sql('CREATE TEMP TABLE once (n integer UNIQUE INITIALLY DEFERRED)')",
                    "sql('INSERT INTO once VALUES (1), (1)')",
                    "raised('sql(\"END\")')",
                ],
            ],
        ),
        (
            "mariadb",
            [[f"sql({BLOCK!r})"], ["sql('BEGIN')", "sql('COMMIT /* done */')"], ["sql('BEGIN')", "driver().commit()"]],
        ),
    ],
)
def test_a_write_in_autocommit_is_invalidated_however_the_last_transaction_has_ended(shop, kind, scripts):
    shop = shop("django", kind)
    for script in scripts:
        shop.define("\n".join([f"BUMP = {BUMP!r}", *script]))
        for _ in range(2):
            shop.do(f"in_thread(query, {SUM!r})")
            shop.sql(BUMP)
            assert shop.do(f"in_thread(query, {SUM!r})") == shop.place.execute(SUM), script
        shop.do("connection.close()")


def test_a_commit_by_the_driver_counts_at_the_next_statement(shop):
    shop = shop("django", "sqlite")
    shop.sql(COUNT, "BEGIN", BUMP)
    assert shop.do(f"in_thread(query, {SUM!r})") == [[0]]
    shop.do("driver().commit()")
    shop.sql(COUNT)
    assert shop.do(f"in_thread(query, {SUM!r})") == [[1]]


def test_each_statement_that_begins_a_transaction_in_mariadb_is_followed(shop):
    shop = shop("django", "mariadb")
    for count, (begin, *end) in enumerate(
        [
            ("/* mine */ BEGIN", "COMMIT"),
            ("XA START 'x'", "XA END 'x'", "XA COMMIT 'x' ONE PHASE"),
            ("SET autocommit = 0", "COMMIT"),
            ("SET autocommit = 0", "SET autocommit = 1"),
        ]
    ):
        shop.sql(begin, BUMP)
        assert shop.do(f"in_thread(query, {SUM!r})") == [[count]], begin
        shop.sql(*end)
        assert shop.do(f"in_thread(query, {SUM!r})") == [[count + 1]], begin
    shop.sql(BLOCK, BUMP)
    shop.cache()


def test_reading_the_catalog_does_not_make_sqlite_refuse_a_first_write(shop):
    """A transaction that has already read fails at once if another one has the lock. One that has not read waits."""
    shop = shop("django", "sqlite")
    shop.define("statements = []\ndriver().set_trace_callback(statements.append)")
    with shop.transaction():
        shop.sql("UPDATE source SET n = 1")
        assert shop.do("statements[:2]") == ["BEGIN", "UPDATE source SET n = 1"]
        assert shop.do("sorted(peerage._databases.transactions.callers.written_tables())") == ["audit", "source"]


def test_in_a_test_case_of_django_a_write_counts_at_once_and_so_does_the_rollback(shop):
    shop = shop("django", "sqlite")
    shop.define("case = test_case()\ncase.__enter__()")
    shop.cache()
    shop.sql(BUMP)
    assert [shop.ask(), shop.ask()] == [([[1]], 1), ([[1]], 0)]
    with shop.transaction():
        shop.sql(BUMP)
        assert shop.ask() == ([[2]], 1)
    shop.do("case.__exit__(None, None, None)")
    assert shop.ask() == ([[0]], 1)


def test_the_objects_of_a_session_add_all_that_it_has_read(shop):
    shop = shop("sqlalchemy", "postgresql")
    shop.define(
        "@cached(ttl='1h', tables=True)\ndef amounts(): return ran([item.n for item in sessions[0].get(Shop, 1).items])"
    )
    with shop.transaction():
        shop.define("held = load_shop()")
        shop.cache("amounts()", f"query({COUNT!r})")
        shop.write_unseen(BUMP, "item")
        assert shop.ask("amounts()") == shop.ask("amounts()") == ([0], 1)
        assert shop.ask(f"query({COUNT!r})")[1] == 0
    with shop.transaction("rollback"):
        shop.define("held = load_shop()\nheld.items[0].n = 9")
        assert shop.ask("amounts()") == ([9], 1)
    with shop.transaction():
        assert shop.ask("amounts()") == ([1], 1)


def test_the_rows_of_a_hit_join_their_session_and_follow_their_table(shop):
    shop = shop("sqlalchemy", "sqlite")
    shop.define(
        "@cache.cached(ttl='1h', tables=True, pickle=True, ignore=['db'], session='db')\n"
        "def first(db): return ran(db.get(Item, 1))\n"
        "def amount():\n    with Session(engine) as db:\n        return [(row := first(db)).n, row in db]"
    )
    shop.cache("amount()")
    shop.sql(BUMP)
    assert shop.ask("amount()") == ([1, True], 1)


def test_a_function_runs_uncached_if_its_database_can_not_be_followed(shop):
    shop = shop("sqlalchemy", "mariadb")
    shop.define(
        "@cached(ttl='1h', tables=True)\n"
        "def through(name):\n    with globals()[name].connect() as db:\n"
        f"        return ran(db.scalar(sa.text({COUNT!r})))\n"
        "unwatched, replica, closed, foreign = (make_engine() for _ in range(4))\n"
        "watch_tables(replica), watch_tables(closed), watch_tables(foreign, peers=peerage.Peers())"
    )
    shop.place.execute("SET GLOBAL read_only = 1")
    try:
        assert shop.ask("through('replica'), through('replica')") == ([1, 1], 2)
    finally:
        shop.place.execute("SET GLOBAL read_only = 0")
    assert "it reads a replica" in shop.log
    for name in "unwatched", "foreign":
        assert shop.ask(f"through({name!r}), through({name!r})") == ([1, 1], 2)
    shop.cache()
    shop.define(
        "from peerage._databases.catalog import mysql\nmysql.QUERIES = ['SELECT * FROM information_schema.absent']"
    )
    assert shop.ask("through('closed'), through('closed')") == ([1, 1], 2)
    assert f"The catalog of a {'mysql' if MYSQLD else 'mariadb'} database can't be read" in shop.log
    shop.define("with closed.begin() as db: db.execute(sa.text('UPDATE other SET n = 1'))")
    assert shop.ask()[1] == 1


def test_an_unwatched_trigger_counts_once_the_catalog_is_read_again(shop):
    shop = shop("sqlalchemy", "sqlite")
    shop.cache(f"query({AUDIT!r})")
    shop.place.execute("CREATE TRIGGER late AFTER UPDATE ON other BEGIN UPDATE audit SET n = 7; END")
    shop.sql("UPDATE other SET n = 1")
    shop.define(
        "from peerage._databases.tables.invalidation import sites\n"
        "from peerage._databases.catalog.refresh import databases_of\n"
        "for each in databases_of(sites[peers._node]): each.reading.until = 0"
    )
    shop.sql(COUNT)
    until(lambda: shop.do(f"query({AUDIT!r})") == [[7]])


def test_a_table_that_was_queried_before_its_unwatched_migration_counts_once_the_catalog_is_read_again(shop):
    shop, late = shop("sqlalchemy", "sqlite"), f"query({'SELECT count(*) FROM late'!r})"
    assert "no such table" in shop.do(f"raised({late!r})")
    shop.place.execute("CREATE TABLE late (n integer)")
    assert shop.do(late) == [[0]]
    shop.sql("INSERT INTO late VALUES (1)")
    shop.define(
        "from peerage._databases.tables.invalidation import sites\n"
        "from peerage._databases.catalog.refresh import databases_of\n"
        "for each in databases_of(sites[peers._node]): each.reading.until = 0"
    )
    shop.sql(COUNT)
    until(lambda: shop.do(late) == [[1]])


@pytest.mark.parametrize(
    ("library", "line"), [("django", "PEERAGE_WATCH_TABLES = True"), ("sqlalchemy", "watch_tables(engine)")]
)
def test_without_watching_the_option_is_an_error_and_no_code_for_tables_is_loaded(shop, library, line):
    shop = shop(library, "sqlite", TEST_UNWATCHED=1)
    with shop.transaction():
        shop.sql(BUMP)
        shop.do(f"plain({SUM!r})")
    assert not shop.do("[name for name in sys.modules if name.startswith('peerage._databases.tables')]")
    assert (error := shop.do(f"raised({READ!r})")).startswith("RuntimeError")
    assert line in error


def test_explain_lists_the_tables_and_names_the_one_that_causes_the_misses(shop):
    shop, joined = shop("django", "sqlite"), "SELECT sum(item.n) FROM item, shop"
    shop.do(f"[(outer({joined!r}), sql({BUMP!r})) for _ in range(150)] and outer({joined!r})")
    place = f"peers.explain(outer.key({joined!r}))"
    assert shop.do(f"{place}.tables, {place}.uses") == [["item", "shop"], ["tables_shop.query"]]
    assert "It has read the tables item, shop." in shop.do(f"{place}.would")
    shop.define(
        "from peerage._monitoring import usage_text\nfrom peerage._monitoring.diagnosis import inquiry\n"
        "def report(name): return '\\n'.join(usage_text.report(*inquiry.ask_fleet(peers._node, name)))"
    )
    assert "tables          item, shop" in (report := shop.do("report('tables_shop.query')"))
    assert "most often to `item`" in report
    assert "  item: all, because row-level invalidation needs PostgreSQL" in report
    assert "PEERAGE_WATCH_ROWS" not in report
    assert "name it in `skip_tables=`, and invalidate those results by a tag" in report
    assert "`skip_tables=` of the cached function that reads it" in shop.do("report('tables_shop.outer')")


def test_no_query_of_ours_comes_before_a_script_that_sets_the_isolation_level(shop):
    """Such a script must not count as a change of the schema either, or the catalog would stay unknown."""
    shop = shop("django", "postgresql")
    shop.sql(COUNT, "CREATE TABLE late (n integer)")
    shop.define(
        "from peerage._databases.tables import invalidation\nsent = []\n"
        "invalidation.send = lambda *args, **kwargs: sent.append(args)"
    )
    with shop.transaction():
        shop.sql("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT 1")
    assert shop.do("len(sent)") == 0
