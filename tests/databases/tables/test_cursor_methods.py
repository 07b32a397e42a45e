"""The methods of Django's cursor whose SQL peerage does not read invalidate all tables."""

import pytest
from rig.table_rules import COUNT, Shop

ROUTINES = {
    "postgresql": "CREATE FUNCTION add_other(a integer) RETURNS void LANGUAGE sql AS 'INSERT INTO other VALUES (a, a)'",
    "mariadb": "CREATE OR REPLACE PROCEDURE add_other(a integer) INSERT INTO other VALUES (a, a)",
}
CALLS = {"postgresql": ["copy", "callproc"], "mariadb": ["callproc"], "sqlite": ["executescript"]}


@pytest.mark.parametrize("kind", CALLS)
def test_such_a_write_counts_as_one_to_all_tables(shops, database, kind):
    place = database(kind, has_users=True)
    if kind in ROUTINES:
        place.execute(ROUTINES[kind])
    shop = Shop(*shops("django", place, ENABLE_PEERS="false"), place, "django")
    read, numbers = f"query({COUNT!r})", iter(range(10, 99))
    for method in CALLS[kind]:
        for is_debug in False, True:
            for end in (None, "commit", "rollback") if kind != "sqlite" else (None,):  # a script commits by itself
                shop.cache(read)
                [[before]] = shop.do(read)
                end and shop.do("begin()")
                shop.do(f"by_cursor({method!r}, {next(numbers)}, is_debug={is_debug})")
                assert shop.do(read) == [[before + 1]]
                if end:
                    assert shop.do(f"in_thread(query, {COUNT!r})") == [[before]]
                    shop.do(f"{end}()")
                assert shop.do(read) == [[before + (end != "rollback")]]
    assert "may write any table" in shop.log
    assert "raised" not in shop.log
