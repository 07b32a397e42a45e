"""An engine that is not watched, beside a watched one of the same database."""

import pytest
from rig.table_rules import BUMP, READ

OTHER = """
def through(other, *statements):
    with other.begin() as connection:
        for statement in statements:
            connection.exec_driver_sql(statement)
"""

MIGRATE = """
from alembic.migration import MigrationContext
from alembic.operations import Operations

def migrate(step):
    with make_engine().connect() as connection:
        context = MigrationContext.configure(connection, opts={"version_table": "steps", "transactional_ddl": True})
        with context.begin_transaction():
            context.get_current_heads()
            step(Operations(context))
        connection.commit()

def in_autocommit(op):
    with op.get_context().autocommit_block():
        op.execute("UPDATE item SET n = 7 WHERE id = 1")
"""


def lines_of(shop):
    return [line for line in shop.log.splitlines() if "another engine" in line]


def test_its_first_write_is_logged_and_costs_no_hit(shop):
    """Watching it would end all hits beside its temporary tables and counters."""
    shop = shop("sqlalchemy", "sqlite", TEST_SKIP="note")
    shop.define(
        OTHER + "other, statements = make_engine(), []\n"
        "sa.event.listen(other, 'connect', lambda driver, _: driver.set_trace_callback(statements.append))"
    )
    harmless = (
        "CREATE TEMP TABLE report AS SELECT * FROM item",
        "INSERT INTO report SELECT * FROM item",
        "DROP TABLE report",
        "UPDATE note SET n = 1",
        "SELECT * FROM item",
    )
    shop.do(f"through(other, *{harmless})")  # the catalog is not known yet
    shop.do("watch_tables(sa.create_engine('sqlite://'))")  # a second database begins new results
    shop.cache()
    shop.do(f"through(make_engine(), *{harmless})")
    shop.do(f"through(sa.create_engine(URL, execution_options={{'peerage_unwatched': True}}), {BUMP!r})")
    shop.do(f"through(sa.create_engine('sqlite://'), 'CREATE TABLE item (id, n)', {BUMP!r})")
    assert not lines_of(shop)

    shop.do(f"through(other, {BUMP!r}, 'DELETE FROM audit'), through(make_engine(), {BUMP!r})")
    [line] = lines_of(shop)
    assert "such as those of tables_shop.query," in line
    assert "__main__.through() has written to the table item" in line
    assert shop.do("peers.explain(query, 'SELECT 1').unfollowed") == [line.partition("peerage:")[2]]
    assert shop.ask() == ([[0]], 0)
    assert not [each for each in shop.do("statements") if "sqlite_" in each]

    shop.do(f"watch_tables(other), through(other, {BUMP!r})")
    assert shop.ask() == ([[4]], 1)
    shop.do("through(make_engine(), 'DROP TABLE source')")
    assert "the table source" in lines_of(shop)[1]


@pytest.mark.parametrize(("library", "kind"), [("sqlalchemy", "mariadb"), ("async", "postgresql")])
def test_a_step_of_alembic_invalidates_everything(shop, library, kind):
    shop = shop(library, kind)
    shop.define(MIGRATE)
    shop.cache()
    shop.do("migrate(lambda op: None)")
    assert shop.ask() == ([[0]], 0)
    shop.do(f"migrate(lambda op: op.execute({BUMP!r}))")
    assert shop.ask() == ([[1]], 1)
    shop.do("migrate(in_autocommit)")
    assert shop.ask() == ([[7]], 1)
    shop.do("migrate(lambda op: op.execute('CREATE VIEW late AS SELECT n FROM other'))")
    shop.cache(READ, late := "query('SELECT sum(n) FROM late')")
    shop.sql("UPDATE other SET n = 3")
    assert shop.ask(late) == ([[3]], 1)
    assert not lines_of(shop)
