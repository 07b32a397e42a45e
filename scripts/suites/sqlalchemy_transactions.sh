#!/usr/bin/env bash
# SQLAlchemy's tests of sessions and transactions, plain and async, must have the same outcomes while peerage watches
# as without it. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=watching/setup.sh
. scripts/suites/watching/setup.sh

set_up_sqlalchemy aiosqlite asyncpg

cat >test/test_peerage_canary.py <<'TESTS'
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session
from sqlalchemy.testing import fixtures

import peerage


class CanaryTest(fixtures.TestBase):
    def test_an_uncommitted_row_is_not_shared(self):
        engine = create_engine("sqlite://")
        with Session(engine) as session:
            count = peerage.cache("watching", ttl="1h", transactions=True).cached(name="count")(
                lambda: session.scalar(text("SELECT count(*) FROM note")))
            session.execute(text("CREATE TABLE note (id)")), session.commit()
            session.execute(text("INSERT INTO note VALUES (1)"))
            assert (count(), session.rollback(), count()) == (1, None, 0)
        engine.dispose()

    def test_a_write_invalidates_its_table(self):
        engine = create_engine("sqlite://")
        with Session(engine) as session:
            count = peerage.cache("tables", ttl="1h", tables=True).cached(name="rows")(
                lambda: session.scalar(text("SELECT count(*) FROM note")))
            session.execute(text("CREATE TABLE note (id)")), session.commit()
            assert (count(), count.lookup().tier) == (0, "local")
            session.execute(text("INSERT INTO note VALUES (1)")), session.commit()
            assert count() == 1
        engine.dispose()
TESTS

compare test/test_peerage_canary.py --dburi '{url}' --maxfail 0 \
    --dbdriver pysqlite --dbdriver aiosqlite --dbdriver psycopg --dbdriver asyncpg \
    test/engine/test_{transaction,reconnect}.py test/orm/test_{session,session_state_change,scoping,transaction}.py \
    test/ext/asyncio/test_{engine,session}.py
