"""Tests which tables a statement reads and writes, according to the catalogs of real databases."""

import sys

import pytest
import schemas
from drawn_statements import SETTINGS, Drawer
from rig.catalogs import catalog_of, touched
from rig.mariadb import MYSQLD
from rig.seeds import seeds

from peerage._databases.catalog.refresh import read_facts
from peerage._databases.catalog.touched_tables import ALL, Catalog
from peerage._databases.drivers import Driver
from peerage._databases.sql.statement_kinds import Kind, kind_of
from peerage._databases.sql.transaction_effects import Effect, effect_of

SEEDS = seeds(1)
KINDS = "sqlite", "postgresql", "mariadb"
BUMP = "UPDATE item SET n = n + 1"

# Maps each statement to the tables that it writes.
WRITES = {
    "SELECT n FROM item": "",
    "SELECT 'update item', n AS \"delete\" FROM item": "",
    BUMP: "item",
    "/* update other */ update item set n = 1": "item",
    "WITH x AS (SELECT n FROM item WHERE 'delete it' <> '') SELECT * FROM x -- since the last update": "",
    "UPDATE shop SET n = length(replace('a', 'b', 'c'))": "shop",
    "UPDATE -- a comment\n item SET n = 1": "item",
    "UPDATE item SET n = (SELECT max(n) FROM other)": "item",
    "INSERT INTO audit SELECT id + 10, n FROM other": "audit",
    "INSERT INTO shop VALUES (7, 7)": "shop",
    "DELETE FROM note WHERE id IN (SELECT id FROM other)": "note",
    "DELETE FROM shop WHERE id = 2": "shop item note",
    "UPDATE source SET n = 1": "source audit",
}
OWN_WRITES = {
    "sqlite": {
        "INSERT OR REPLACE INTO shop VALUES (1, 1)": "shop item note",
        "INSERT INTO shop VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = (SELECT n FROM other)": "shop",
        "WITH x AS (SELECT n FROM other) UPDATE main.[item] SET n = (SELECT n FROM x)": "item",
        'INSERT INTO "Order Lines" VALUES (1)': "order+lines",
    },
    "mariadb": {
        "REPLACE INTO shop VALUES (1, 1)": "shop item note",
        "INSERT item VALUES (9, 9, 1)": "item",
        "INSERT INTO audit VALUES (1, 1) ON DUPLICATE KEY UPDATE n = (SELECT n FROM other)": "audit",
        "UPDATE other JOIN item USING (id) SET item.n = 5": "item other",
        "DELETE a FROM other JOIN audit a USING (id)": "audit other",
        "DELETE FROM a USING other JOIN audit a USING (id)": "audit other",
        "SET STATEMENT max_statement_time = 9 FOR UPDATE other JOIN item USING (id) SET item.n = 5": "item other",
        "# update other\nWITH x AS (SELECT TRUNCATE(1.5, 0), INSERT('a', 1, 1, 'b') FROM item) SELECT * FROM x": "",
        "UPDATE item SET n = 2--1 /*!, shop_id = (SELECT max(id) FROM other) */": "item",
        "UPDATE outer_view SET n = 1": "item",
        "INSERT INTO shop.`Order Lines` VALUES (1)": "order+lines",
    },
    "postgresql": {
        "SELECT n FROM item FOR UPDATE": "",
        "WITH x AS (SELECT n FROM item FOR NO KEY UPDATE) SELECT replace(n::text, 'a', 'b') FROM x": "",
        "SELECT total(), atomic_total()": "",
        "SELECT * FROM guarded, whole": "",
        "UPDATE ONLY public.item AS i SET n = o.n FROM other o": "item",
        "WITH x AS (UPDATE item SET n = n + 1 RETURNING n) SELECT * FROM x, other": "item",
        "WITH x AS (DELETE FROM note RETURNING n) INSERT INTO audit SELECT 9, n FROM x": "note audit",
        "INSERT INTO audit VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = (SELECT n FROM other)": "audit",
        "MERGE INTO audit USING other USING_ ON true WHEN MATCHED THEN UPDATE SET n = 1": "audit",
        "UPDATE outer_view SET n = 1": "item",
        "SELECT bump()": "item",
        "SELECT n FROM item -- bump()": "",
        "/* /* */ SELECT */ UPDATE item SET n = 1": "item",
        "DO $do$BEGIN -- create a table\n UPDATE item SET n = length($$execute$$); END$do$": "item",
        "DO 'BEGIN UPDATE item SET n = length(''a''); END'": "item",
        "SELECT 1; DO $A$BEGIN PERFORM $a$ -- $a$; UPDATE item SET n = 1; END$A$": "item",
        "SELECT atomic_bump()": "item note",
        "CALL bump_all()": "item",
        "DO $$BEGIN PERFORM bump(); END$$": "item",
        "SET work_mem = 4096; UPDATE item SET n = 1": "item",
        "EXPLAIN ANALYZE UPDATE item SET n = 1": "item",
        "SELECT bump_any('em')": ALL,
        "SELECT 1; TRUNCATE audit": ALL,
        "REFRESH MATERIALIZED VIEW totals": "totals",
        "INSERT INTO low VALUES (1)": "low",
        "INSERT INTO whole VALUES (11)": "whole audit",
        "INSERT INTO ticket DEFAULT VALUES": "ticket item",
        "INSERT INTO ruled VALUES (1)": "ruled audit",
        'INSERT INTO "Order Lines" VALUES (1)': "order+lines",
    },
}


def contents(place, tables):
    quote = "`" if place.kind == "mariadb" else '"'
    spelt = {table: table.replace("order lines", "Order Lines") for table in tables}
    return {table: place.execute(f"SELECT * FROM {quote}{spelt[table]}{quote}") for table in tables}


@pytest.mark.parametrize("kind", KINDS)
def test_a_write_covers_what_changes_and_not_what_it_only_reads(database, kind):
    place = database(kind)
    catalog = catalog_of(place)
    for sql, expected in (WRITES | OWN_WRITES[kind]).items():
        if MYSQLD and sql.startswith("SET STATEMENT"):
            continue
        writes = touched(catalog, sql).writes
        assert catalog.tables & writes | writes & {ALL} == {name.replace("+", " ") for name in expected.split()}, sql
        before = contents(place, catalog.tables)
        place.execute("BEGIN", sql)
        changed = {table for table, rows in contents(place, catalog.tables).items() if rows != before[table]}
        place.execute("ROLLBACK")
        for table in changed:
            assert ALL in writes or writes & touched(catalog, f'SELECT * FROM "{table}"').reads, (sql, table)


@pytest.mark.parametrize("kind", KINDS)
def test_a_query_reads_through_views(database, kind):
    catalog = catalog_of(database(kind))
    assert touched(catalog, "select n from OUTER_VIEW order by n").reads == {"item"}
    assert touched(catalog, 'SELECT * FROM "Order Lines"').reads == {"order lines"}
    assert touched(catalog, "SELECT 1").reads == set()


def test_a_query_reads_through_routines_policies_and_partitions(database):
    catalog = catalog_of(database("postgresql"))
    for source, expected in {
        "total()": "item",
        "atomic_total()": "item",
        "guarded": "guarded other",
        "totals": "totals",
        "whole": "whole low high",
        "low": "low whole",
    }.items():
        assert touched(catalog, f"SELECT * FROM {source}").reads == set(expected.split()), source


def locks_of(place, sql):
    """Return the tables that PostgreSQL locks for a statement, and those of them that it locks for a write."""
    rows = place.execute(
        "BEGIN",
        sql,
        """
        SELECT lower(relname), mode FROM pg_locks JOIN pg_class c ON c.oid = relation
        WHERE pid = pg_backend_pid() AND relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p', 'm')""",
    )
    place.execute("ROLLBACK")
    return {name for name, _ in rows}, {name for name, mode in rows if mode not in ("AccessShareLock", "RowShareLock")}


def test_the_tables_include_all_that_postgresql_locks(database):
    place = database("postgresql")
    catalog = catalog_of(place)
    for sql in [each for each in WRITES | OWN_WRITES["postgresql"] if not each.startswith("REFRESH")]:
        found, (locked, for_writing) = touched(catalog, sql), locks_of(place, sql)
        assert locked, sql
        assert locked <= found.reads, sql
        assert ALL in found.writes or for_writing <= catalog.with_overlapping(found.writes), sql


def check_drawn(catalog, drawn, written):
    """Check that no write is missed, and that an unambiguous statement counts as no write that it does not make."""
    assert written == drawn.writes, drawn
    for dialect in catalog.dialect, "":
        found = catalog.touched_by(drawn.sql, kind := kind_of(drawn.sql, dialect)).writes
        assert kind is Kind.DEFINITION or ALL in found or written <= found, drawn
        if written and not drawn.calls:
            assert effect_of(drawn.sql, dialect)[0] in (Effect.WRITE, Effect.CHANGE_ROWS), drawn
    if drawn.is_plain:
        assert touched(catalog, drawn.sql).writes & {ALL, *Drawer.TABLES} == written, drawn
        assert written or drawn.calls or effect_of(drawn.sql, catalog.dialect)[0] is Effect.READ, drawn


@pytest.mark.parametrize("setting", SETTINGS["postgresql"])
def test_drawn_strings_comments_and_names_hide_no_write_that_postgresql_locks(database, setting):
    place = database("postgresql")
    place.execute(setting, "SET escape_string_warning = off")
    for seed in SEEDS:
        statements = Drawer(seed, "postgresql", setting).draw(place, 150)
        catalog = catalog_of(place)
        for drawn in statements:
            locked, for_writing = locks_of(place, drawn.sql)
            assert locked <= touched(catalog, drawn.sql).reads, drawn
            check_drawn(catalog, drawn, for_writing)


@pytest.mark.parametrize(
    ("kind", "setting"), [(kind, each) for kind in ("mariadb", "sqlite") for each in SETTINGS[kind]]
)
def test_drawn_strings_comments_and_names_hide_no_row_that_changes(database, kind, setting):
    place = database(kind, has_users=True)
    place.execute(setting)
    for seed in SEEDS:
        statements = Drawer(seed, kind, setting).draw(place, 100)
        catalog = catalog_of(place)
        before = contents(place, Drawer.TABLES)
        for drawn in statements:
            place.execute("BEGIN", drawn.sql)
            after = contents(place, Drawer.TABLES)
            place.execute("ROLLBACK")
            check_drawn(catalog, drawn, {table for table in after if after[table] != before[table]})


def test_reading_the_catalog_locks_no_table_and_its_failure_aborts_no_transaction(database, monkeypatch):
    place = database("postgresql")
    driver = Driver("postgresql", place.connection, place.connection.cursor)
    place.execute("BEGIN")
    read_facts(driver, is_in_transaction=True)
    assert not place.execute(
        "SELECT relname FROM pg_locks JOIN pg_class c ON c.oid = relation WHERE relnamespace = 'public'::regnamespace"
    )
    monkeypatch.setattr("peerage._databases.catalog.postgresql.KEYS", "SELECT 1 / 0")
    with pytest.raises(Exception, match="division by zero"):
        read_facts(driver, is_in_transaction=True)
    assert place.execute(BUMP, "COMMIT", "SELECT n FROM item") == [[1], [1]]


def test_the_schemas_of_tenants_count_as_one(database):
    place = database("postgresql")
    alone = catalog_of(place).facts
    try:
        for tenant in "north", "south":
            place.execute(f"CREATE SCHEMA {tenant}", f"SET search_path = {tenant}", *schemas.TABLES)
        assert catalog_of(place).facts == alone
    finally:
        place.execute("DROP SCHEMA north, south CASCADE")


@pytest.mark.quick
def test_names_that_are_no_plain_words():
    long = "a" * 63
    catalog = Catalog([("table", name, "") for name in ("Größe", "a$b", "order", "€", long)])
    assert touched(catalog, f'SELECT * FROM "GRÖSSE", a$b, {long}bc ORDER BY 1').reads == {"grösse", "a$b", "€", long}
    assert touched(catalog, f"UPDATE {long}bc SET n = 1").writes >= {long}


def steps_of(function):
    """Return how many lines of Python and how many C calls a function executes."""
    steps = [0]

    def count(*_):
        steps[0] += 1
        return count

    sys.settrace(count)
    try:
        function()
    finally:
        sys.settrace(None)
    return steps[0]


def chain_of(count):
    """Return the catalog facts of a chain of tables.

    Each table cascades to the next, and has a trigger and a view that reads the next table's view.
    """
    return [
        fact
        for at in range(count)
        for fact in (
            ("table", f"t{at}", ""),
            ("on_delete", f"t{at}", f"t{at + 1}"),
            ("reference", f"t{at}", f"t{at + 1}"),
            ("view", f"v{at}", f"SELECT * FROM t{at}, v{at + 1}"),
            ("trigger", f"t{at}", f"UPDATE t{at + 1} SET n = 1"),
        )
    ]


def test_the_work_for_a_catalog_grows_with_its_size():
    def look_up(count):
        catalog = Catalog(chain_of(count))
        assert len(touched(catalog, "SELECT * FROM v0").reads) == count
        assert len(touched(catalog, "DELETE FROM t0").writes) >= count

    assert steps_of(lambda: look_up(5000)) < 11 * steps_of(lambda: look_up(500))
