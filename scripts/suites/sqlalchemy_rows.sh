#!/usr/bin/env bash
# SQLAlchemy's tests of events, loading and sessions must have the same outcomes while peerage notes the ages of all
# rows as without it. Random programs must also give the same answers with session= as without a cache, here and on
# SQLAlchemy 1.4. VERSION picks another SQLAlchemy than the newest. See scripts/suites.sh.
# starts its own fleet
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=watching/setup.sh
. scripts/suites/watching/setup.sh

root=$PWD
cd "$WORK"
"$PYTHON" -m pip install aiosqlite asyncpg psycopg2-binary 'psycopg[binary]'

random_programs()
{
    PYTHONPATH=$root/tests/support "$PYTHON" "$root/tests/keys/rows/random_sessions.py" "${PEERAGE_TEST_SEEDS:-20}"
    for kind in plain async; do
        ENABLE_PEERS=false "$PYTHON" "$root/tests/keys/rows/random_writes.py" "$kind" "sqlite:///$WORK/writes.db" \
            0 "${PEERAGE_TEST_SEEDS:-20}"
    done
}

if [ -z "${VERSION:-}" ]; then
    "$PYTHON" -m pip install 'sqlalchemy[asyncio]<2'
    random_programs
    "$PYTHON" -m pip install --upgrade 'sqlalchemy[asyncio]' sqlmodel
fi
set_up_sqlalchemy asyncpg psycopg2-binary
random_programs

cat >test/test_peerage_canary.py <<'TESTS'
import contextvars

from sqlalchemy import Column, Integer, create_engine
from sqlalchemy.orm import Session, declarative_base
from sqlalchemy.testing import fixtures

import peerage
from peerage._base import patches as _patches


class CanaryTest(fixtures.TestBase):
    def test_only_the_result_of_a_fresh_row_is_shared(self):
        class Note(declarative_base()):
            __tablename__, id = "note", Column(Integer, primary_key=True)

        engine, cache = create_engine("sqlite://"), peerage.cache("watching", ttl="1h")
        label = cache.cached(name="label", ignore=["row", "text"], tags=["notes"])(lambda row, text: text)
        Note.metadata.create_all(engine)
        with Session(engine) as session:
            session.execute(Note.__table__.insert(), [{"id": 1}, {"id": 2}])
            old = session.get(Note, 1)
            contextvars.Context().run(cache.invalidate_tag, "notes")
            assert (label(old, "old"), label(session.get(Note, 2), "new"), label(None, "")) == ("old", "new", "new")
        engine.dispose()
        assert not _patches.failures
TESTS

WATCH=rows compare test/test_peerage_canary.py --dburi '{url}' --maxfail 0 \
    test/orm/test_{events,loading,session,session_state_change,scoping,expire,merge,pickled,selectin_relations}.py
