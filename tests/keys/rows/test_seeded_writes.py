"""Random writes of cached rows leave the same tables as without a cache.

PEERAGE_TEST_SEEDS=200 runs more seeds. scripts/suites/sqlalchemy_rows.sh runs these tests on older versions of
SQLAlchemy.
"""

import re
from pathlib import Path

import pytest
from random_writes import KINDS
from rig import output_of
from rig.seeds import seeds

PROGRAM = Path(__file__).with_name("random_writes.py")
DATABASES = "sqlite", "postgresql", "mariadb"


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("database", DATABASES)
def test_answers_and_tables_agree(servers, peer_env, tmp_path, database, kind):
    if database == "sqlite":
        url = f"sqlite:///{tmp_path}/db"
    elif database == "mariadb":
        url = f"mariadb://root@127.0.0.1:{servers(database).port}/shop"
    else:
        url = servers(database).url
    drawn = seeds(4, first=4 * (KINDS.index(kind) + len(KINDS) * DATABASES.index(database)))
    said = output_of(PROGRAM, kind, url, drawn.start, len(drawn), env=peer_env(ENABLE_PEERS="false"))
    calls, hits, _, edits = map(int, re.findall(r"\d+", said))
    assert hits > calls / 5
    assert edits or kind.startswith("django")
