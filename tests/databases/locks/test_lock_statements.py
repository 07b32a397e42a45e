"""The reader of SQL says what takes a lock, and what sets an isolation level."""

import pytest

from peerage._databases.catalog.touched_tables import Catalog
from peerage._databases.sql.locks import Lock, leaves_tables_locked, level_set_by, lock_of
from peerage._databases.sql.statement_kinds import Kind, kind_of

pytestmark = pytest.mark.quick

CATALOG = Catalog(
    [
        ("dialect", "postgresql", ""),
        ("table", "t", ""),
        ("table", "counted", ""),
        ("view", "locking", "SELECT * FROM t FOR UPDATE"),
        ("trigger", "counted", "UPDATE t SET n = n + 1"),
        ("routine", "guard", "BEGIN LOCK t; END"),
    ]
)
STATEMENTS = {
    Lock.NONE: [
        "SELECT updated, lock, share FROM t",
        "SELECT 'for update' FROM t -- lock table t",
        "BEGIN",
        "SELECT pg_advisory_unlock(1)",
        "UNLOCK TABLES",
        "SET lock_timeout = 1",
    ],
    Lock.INSERT: ["INSERT INTO t VALUES ('on conflict')"],
    Lock.IMPLICIT: [
        "UPDATE t SET n = 1",
        "DELETE FROM t",
        "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
        "INSERT IGNORE INTO t VALUES (1)",
        "INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE n = 1",
        "INSERT INTO counted VALUES (1)",
        "BEGIN IMMEDIATE",
        "begin exclusive",
    ],
    Lock.EXPLICIT: [
        "SELECT 1 FROM t FOR /* x */\nUPDATE SKIP LOCKED",
        "select 1 from t for no key update",
        "SELECT 1 FROM t FOR KEY SHARE",
        "SELECT 1 FROM t LOCK IN SHARE MODE",
        "SELECT pg_catalog.pg_try_advisory_xact_lock_shared (1)",
        "WITH a AS (SELECT 1 FROM t FOR SHARE) SELECT * FROM a",
        "SELECT * FROM locking",
    ],
    Lock.LASTING: [
        "SELECT guard()",
        "/* x */ LOCK t",
        "BEGIN; LOCK TABLE t",
        "SELECT GET_LOCK('a', 1)",
        "SELECT pg_try_advisory_lock_shared(1) FROM t FOR UPDATE",
        "DO $$BEGIN PERFORM pg_advisory_lock(1); END$$",
    ],
}


@pytest.mark.parametrize(("lock", "text"), [(lock, text) for lock, texts in STATEMENTS.items() for text in texts])
def test_the_lock_of_a_statement(lock, text):
    kind = kind_of(text, "postgresql")
    assert (lock_of(text, "postgresql") if kind is Kind.CONTROL else CATALOG.touched_by(text, kind).lock) is lock


def test_lock_tables_outlasts_a_commit():
    assert leaves_tables_locked("LOCK TABLE t READ", were_locked=False)
    texts = "COMMIT", "SELECT 'unlock tables'", "UNLOCK TABLES", "START TRANSACTION"
    assert [leaves_tables_locked(text, were_locked=True) for text in texts] == [True, True, False, False]


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("START TRANSACTION ISOLATION LEVEL SERIALIZABLE", (True, False)),
        ("SET LOCAL transaction_isolation TO 'serializable'", (True, False)),
        ("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE", (True, True)),
        ("SET default_transaction_isolation = 'read committed'", (False, True)),
        ("SET GLOBAL TRANSACTION ISOLATION LEVEL SERIALIZABLE", None),
        ("SELECT 'isolation level serializable'", None),
    ],
)
def test_the_level_that_a_statement_sets(text, found):
    assert level_set_by(text) == found
