"""A dependent result that a writing transaction has computed is shared at its commit, unless that outdates it."""

import pytest
from rig import until
from rig.table_rules import AUDIT, BUMP, READ, SUM

VISIT, SKIPPED = "UPDATE other SET n = n + 1", "UPDATE note SET n = n + 1"
BOTH = "SELECT sum(item.n), sum(note.n) FROM item, note"

FUNCTIONS = """
rate = [1]
options = {"ttl": "1h", "tables": True}

@cached(ttl="1m")
def exchange():
    return rate[0]

@cached(**options)
def price(case):
    return ran(exchange() + sql("SELECT count(*) FROM shop")[0][0])

@cached(**options, negative_ttl="1m")
def absent():
    raise KeyError(ran(sql("SELECT count(*) FROM shop")))

@cached(ttl="1h", dependent=True)
def without_tables():
    return ran(sql("SELECT count(*) FROM shop"))

@cached(**options)
def without_queries():
    return ran(1)
"""

# The caches of with_sqlalchemy.py follow no transactions, unless this comes first.
FOLLOWING = (
    "import with_sqlalchemy\n"
    "cached = with_sqlalchemy._adapted(peerage.cache('following', transactions=True).cached)\n"
    "query = cached(ttl='1h', tables=True, name='query')(lambda text: ran(sql(text)))"
)


def runs_in_visits(shop, line, write=VISIT):
    runs = []
    for _ in range(3):
        with shop.transaction():
            shop.sql(write)
            runs.append(shop.ask(line)[1])
    return runs


def check_sharing(shop):
    assert runs_in_visits(shop, READ) == [1, 0, 0]
    assert runs_in_visits(shop, f"many({AUDIT!r})") == [1, 0, 0]
    assert runs_in_visits(shop, f"query({AUDIT!r})", SKIPPED) == [1, 0, 0]
    runs_in_visits(shop, "raised('absent()')")
    assert shop.ask("raised('absent()')") == ("KeyError: [[2]]", 0)
    shop.sql(BUMP)
    assert shop.ask() == ([[1]], 1)


def check_nothing_is_stored_before_the_commit(shop):
    """Storing at once if the written tables differ would serve the rolled-back rows of a skipped table."""
    both = f"query({BOTH!r})"
    right = shop.sql(BOTH)
    with shop.transaction("rollback"):
        shop.sql(VISIT, SKIPPED)
        assert shop.ask(both)[0] != right
        assert shop.do(f"in_thread(is_stored, {BOTH!r})") is False
    with shop.transaction():
        shop.sql(VISIT)
        with shop.transaction("rollback"):
            shop.sql(SKIPPED)
            shop.do(both)
    assert shop.ask(both) == (right, 1)


def check_later_changes(shop):
    for line in READ, f"many({SUM!r})":
        for before in VISIT, BUMP:
            shop.sql(BUMP)
            with shop.transaction():
                shop.sql(before)
                shop.do(line)
                shop.sql(BUMP)
            assert shop.ask(line) == (shop.sql(SUM), 1)
    with shop.transaction():
        shop.sql(VISIT)
        assert shop.do("price('invalidated')") == 3
        shop.do("rate.insert(0, 2), in_thread(invalidate_exchange) and None")
    assert shop.ask("price('invalidated')") == (4, 1)


def check_lifetime(shop):
    """It must end with the result that it has used."""
    assert runs_in_visits(shop, "price('expired')") == [1, 0, 0]
    shop.define("import peerage.testing\nrate[0] = 5\npeerage.testing.advance('2m')")
    assert shop.ask("price('expired')") == (7, 1)


@pytest.mark.parametrize(
    ("library", "setup"),
    [("django", ""), ("sqlalchemy", ""), ("async", FOLLOWING)],
    ids=["django", "sqlalchemy", "async and following"],
)
def test_the_commit_shares_only_what_is_still_right(shop, library, setup):
    started = shop(library, "sqlite", TEST_SKIP="note")
    started.define(setup + FUNCTIONS + "invalidate_exchange = getattr(exchange, 'cached', exchange).invalidate\n")
    started.do("exchange()")
    for check in check_sharing, check_nothing_is_stored_before_the_commit, check_later_changes, check_lifetime:
        check(started)


def test_pages_outer_functions_and_those_without_tables_or_queries_are_shared_too(shop):
    shop = shop("django", "sqlite")
    shop.define(FUNCTIONS)
    assert runs_in_visits(shop, "without_tables()") == runs_in_visits(shop, "without_queries()") == [1, 0, 0]
    assert runs_in_visits(shop, f"outer({SUM!r})") == [2, 1, 0]  # each commit shares one level
    shop.define(
        f"@cache_page('1h', tables=True)\ndef counting(request): return JsonResponse(ran(sql({SUM!r})), safe=False)"
    )
    assert runs_in_visits(shop, "counting(RequestFactory().get('/')).status_code") == [1, 0, 0]


def test_a_function_at_the_owner_keeps_no_result_with_its_callers_language(shop):
    shop = shop("django", "sqlite")
    shop.define(
        "from django.utils import translation\n"
        "@cached(ttl='1h', tables=True, at_owner=True, localized=False, name='language')\n"
        f"def language(): return [translation.get_language(), sql({SUM!r})]\n"
        "translation.activate('de')"
    )
    with shop.transaction():
        shop.sql(VISIT)
        assert shop.do("language()")[0] == "de"
    assert shop.do("in_thread(language)")[0] != "de"


def test_an_uncommitted_write_leaves_other_threads_their_hits(shop):
    """Invalidating at each write would serve a test's fixture, and cost production its hits."""
    shop = shop("sqlalchemy", "sqlite")
    shop.cache()
    with shop.transaction():
        shop.sql(BUMP)
        assert shop.do(f"in_thread(counted, {READ!r})") == [[[0]], 0]


def test_another_worker_and_a_guest_share_at_their_commits_with_redis(database, shops, redis):
    place = database("sqlite")
    writer, reader = shops("django", place, 2, PEER_REDIS_URL=redis.url)
    for number, actor in enumerate([writer, *shops("django", place, PEER_ROLE="guest", PEER_REDIS_URL=redis.url)]):
        actor(READ)  # a guest joins
        lines = [f"query({f'{AUDIT} WHERE id > -{number}{key}'!r})" for key in range(6)]  # with either owner
        outdated = [line.replace("audit", "other") for line in lines]
        actor(f"begin(), sql({VISIT!r}), {', '.join(lines + outdated)}, sql({VISIT!r}), commit()")
        until(lambda: all(reader(f"is_stored({line[6:-1]})") for line in lines))
        assert [reader(f"counted({line!r})") for line in lines] == [[[[0]], 0]] * 6
        assert [reader(line) for line in outdated] == [[[2 * number + 2]]] * 6


def test_a_function_that_writes_a_table_which_it_reads_is_reported(shop):
    shop = shop("django", "sqlite")
    shop.define(f"@cached(ttl='1h', tables=True)\ndef bumping(): return ran([sql({SUM!r}), sql({BUMP!r})][0])")
    assert [shop.ask("bumping()")[1] for _ in range(3)] == [1, 1, 1]
    [line] = [line for line in shop.log.splitlines() if "bumping()" in line]
    assert "writes to a table that it reads" in line and "skip_tables=" in line
