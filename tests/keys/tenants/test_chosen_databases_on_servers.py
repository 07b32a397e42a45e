"""The rule of test_chosen_databases.py holds with each database system, with async drivers, and under gevent."""

import json
from pathlib import Path

import pytest
from rig import output_of
from routed_site import KINDS, VISITS

SITE = Path(__file__).with_name("routed_site.py")
BY_A_STATEMENT = Path(__file__).parents[1] / "programs/tenants_chosen_by_a_statement.py"


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("database", ["sqlite", "postgresql", "mariadb"])
def test_each_tenant_gets_its_own_data_and_a_declaration_brings_the_hits_back(
    servers, peer_env, tmp_path, database, kind
):
    if database == "mariadb":
        url = f"mariadb://root@127.0.0.1:{servers(database).port}"
    else:
        url = "sqlite://" if database == "sqlite" else servers(database).url
    counts = json.loads(output_of(SITE, kind, url, env=peer_env(ENABLE_PEERS="false"), cwd=tmp_path))
    assert len(counts) >= 2 and counts == {way: [2 * len(VISITS), 2 * len(VISITS), 2] for way in counts}


@pytest.mark.parametrize("kind", ["sqlalchemy", "async", "django", "gevent"])
def test_use_chooses_a_tenant_as_search_path_does(servers, peer_env, kind):
    url = f"mysql+pymysql://root@127.0.0.1:{servers('mariadb').port}/shop"
    printed = output_of(BY_A_STATEMENT, kind, env=peer_env(ENABLE_PEERS="false", TEST_URL=url))
    assert printed.strip() == BY_A_STATEMENT.with_suffix(f".{kind}.txt").read_text().strip()
