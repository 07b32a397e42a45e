"""Tests what a statement's text reveals without a database. PEERAGE_TEST_SEEDS=100 generates more random texts."""

import random
import time

import pytest
from rig.seeds import seeds

from peerage._databases.catalog.touched_tables import ALL, Catalog
from peerage._databases.sql import transaction_effects as effects
from peerage._databases.sql.lexer import code_of, first_word
from peerage._databases.sql.names import sources_of, words_of
from peerage._databases.sql.statement_kinds import Kind, kind_of
from peerage._databases.sql.transaction_effects import Effect, effect_of
from peerage._databases.sql.two_phase import step_of

pytestmark = pytest.mark.quick

SEEDS = seeds(1)
DIALECTS = "postgresql", "mysql", "sqlite", ""


@pytest.mark.parametrize(
    ("dialect", "text", "code"),
    [
        ("postgresql", """A 'b''c' "D" E'\\'' $x$ $$ $x$ $1""", """a '____' "_" e'__' '________' $1"""),
        ("postgresql", "a /* /* */ b */ c # d --e\rf a$b$ g", "a               c # d    \rf a$b$ g"),
        ("postgresql", "DO $$a 'b'$$", "do   a '_'; "),
        ("mysql", "a /* /* */ b # c\n1--2 -- d", "a          b    \n1--2     "),
        ("mysql", """`a``b` "c" 'd\\\\' $$e$$""", """"____" "_" '___' $$e$$"""),
        ("sqlite", "[a'] '\\' `b` /* c", """"__" '_' "_"     """),
        ("", "İ 'a' -- b", "i '_'     "),
    ],
)
def test_the_code_has_no_strings_quoted_names_or_comments(dialect, text, code):
    assert code_of(text, dialect) == code


@pytest.mark.parametrize(
    ("dialect", "text"),
    [
        ("postgresql", r"'a\' update 'b'"),
        ("mysql", r"'a\' update '"),
        ("mysql", r'"a\" update "'),
        ("mysql", "/*!50000update */"),
        ("mysql", "/*M! update */"),
        ("postgresql", "'update"),
        ("postgresql", "$a$ update"),
        ("postgresql", "/* /* update */"),
        ("", "a # update"),
        ("", "$$ update $$"),
        ("postgresql", "DO 'update'"),
        ("postgresql", "DO $$ run('update') $$ LANGUAGE plperl"),
        ("postgresql", "DO LANGUAGE plperl $$ run('update') $$"),
        ("postgresql", "DO $a$ DO $$ update $$ $a$"),
    ],
)
def test_all_of_a_text_counts_if_it_can_be_read_in_two_ways(dialect, text):
    assert "update" in words_of(code_of(text, dialect))


@pytest.mark.parametrize(
    ("dialect", "text", "word"),
    [
        ("", "# a\n (SELECT 1)", "select"),
        ("", "/* /api/* */ SELECT 1", "select"),
        ("", "/* /* */ */ SELECT", "select"),
        ("", "/* /* */ SELECT */ UPDATE", ""),
        ("postgresql", "/* /* */ SELECT */ UPDATE", "update"),
        ("mysql", "/*! INSERT INTO a */ SELECT 1", ""),
        ("mysql", r"/* a */ SELECT 'b\''", "select"),
    ],
)
def test_the_first_word(dialect, text, word):
    assert first_word(text, dialect) == word


@pytest.mark.parametrize(
    ("sql", "effect", "name"),
    [
        ("WITH a AS (SELECT 'update', \"delete\") SELECT 1 -- insert", Effect.READ, ""),
        ("SELECT '; delete'", Effect.READ, ""),
        ("WITH a AS (SELECT 1 FOR UPDATE) SELECT INSERT('a', 1, 1, 'b'), TRUNCATE(1.5, 0)", Effect.READ, ""),
        ("WITH a AS (SELECT 1) REPLACE INTO b SELECT 1", Effect.WRITE, ""),
        ("SELECT 1; TRUNCATE a", Effect.WRITE, ""),
        ("SET STATEMENT a = ' for ' FOR UPDATE b SET n = 1", Effect.CHANGE_ROWS, ""),
        ('/* a */ ROLLBACK TO SAVEPOINT "S1" -- b', Effect.ROLLBACK, "s1"),
        ("ROLLBACK /* a */", Effect.ROLLBACK, ""),
        ("RELEASE SAVEPOINT `s1`", Effect.RELEASE, "s1"),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", Effect.SNAPSHOT, ""),
    ],
)
def test_the_effect_on_a_transaction(sql, effect, name):
    assert effect_of(sql) == (effect, name)


def test_comments_do_not_hide_the_end_of_a_transaction():
    for sql in "COMMIT", "end work;", "/* a */ COMMIT -- b", "COMMIT # a":
        assert effects.ends(sql, by_commit=True) and effects.ends(sql), sql
    assert effects.ends("ROLLBACK /* a */") and not effects.ends("ROLLBACK", by_commit=True)
    assert not any(map(effects.ends, ["ROLLBACK TO a", "COMMIT AND CHAIN", "COMMIT; BEGIN"]))
    assert effects.may_commit("SELECT 1; COMMIT") and not effects.may_commit("SELECT 'commit'")
    assert step_of("COMMIT /* a */ PREPARED 'One phase;' -- b") == (2, "'One phase;'")
    assert step_of("COMMIT -- after prepare transaction") == step_of("XA COMMIT 'a' ONE PHASE") == (0, "")


@pytest.mark.parametrize(
    ("sql", "kind"),
    [
        ("SET LOCAL a = 'select (b)'; SET LOCAL c = 1", Kind.CONTROL),
        ("BEGIN; SET LOCAL a = 1; -- b", Kind.CONTROL),
        ("SET a = 1; SELECT 1", Kind.SCRIPT),
        ("SET a = 1; TRUNCATE b", Kind.SCRIPT),
        ("SELECT 'a; b'", Kind.QUERY),
        ("BEGIN NOT ATOMIC CALL a; END", Kind.SCRIPT),
        ("SET STATEMENT a = 1 FOR TRUNCATE b", Kind.DYNAMIC),
        ("SET a = 1; SET STATEMENT a = 1 FOR CALL b", Kind.SCRIPT),
        ("EXPLAIN ANALYZE EXECUTE a", Kind.DYNAMIC),
    ],
)
def test_a_script_of_settings_touches_no_rows(sql, kind):
    assert kind_of(sql) is kind


@pytest.mark.parametrize(
    ("sql", "kind"),
    [
        ("SAVEPOINT s1", Kind.CONTROL),
        ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE;", Kind.CONTROL),
        (";", Kind.CONTROL),
        ("(SELECT 1)", Kind.QUERY),
        ("SET @a = bump()", Kind.ROWS),
        ("EXECUTE prepared", Kind.DYNAMIC),
        ("TRUNCATE item", Kind.DYNAMIC),
        ("/* x */ ALTER TABLE item ADD m integer", Kind.DEFINITION),
        ("/*!40000 ALTER TABLE item DISABLE KEYS */", Kind.DEFINITION),
        ("REPAIR TABLE item", Kind.DEFINITION),
    ],
)
def test_an_unknown_statement_counts_as_a_change_of_the_schema(sql, kind):
    assert kind_of(sql) is kind


def test_a_query_that_makes_a_table_counts_as_a_change_of_the_schema():
    for sql in (
        "SELECT * INTO late FROM item",
        'select replace(a, \'--\', "b\'") into temp "late" from item',
        "WITH x AS (INSERT INTO audit VALUES (1) RETURNING n) SELECT n INTO late FROM x",
        "EXPLAIN ANALYZE SELECT 1 INTO late",
        "BEGIN; SELECT 1 /* it's new */ INTO late; COMMIT",
    ):
        assert kind_of(sql) is Kind.DEFINITION, sql
    for sql in (
        "SELECT 'log into it', \"into\", $a$ into $a$ /* into */ FROM item -- into it",
        "SELECT n INTO @n FROM item",
        "SELECT n FROM item INTO OUTFILE 'items'",
        "SELECT pinto, into_n FROM item",
        "WITH x AS (SELECT 1) INSERT INTO item SELECT * FROM x",
        "SELECT 1; LOAD DATA INFILE 'x' INTO TABLE item",
        "DO $$DECLARE x integer; BEGIN SELECT 1 INTO x; END$$",
    ):
        assert kind_of(sql) is not Kind.DEFINITION, sql
    assert kind_of("SELECT `into` FROM item # into it", "mysql") is Kind.QUERY


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM item FOR UPDATE SKIP LOCKED",
        "SELECT * FROM item FOR NO KEY UPDATE OF item NOWAIT",
        "SELECT EXTRACT(YEAR FROM i.made), TRIM(BOTH 'a' FROM b), SUBSTRING(a FROM b FOR c) FROM item i",
        "SELECT a IS DISTINCT FROM b FROM item WHERE a IS NOT DISTINCT FROM c",
        "SELECT EXTRACT(DAY FROM (SELECT made FROM public.item))",
        "SELECT * FROM (item JOIN item b USING (id))",
        'WITH RECURSIVE a (n) AS (SELECT 1), "B c" AS NOT MATERIALIZED (TABLE a) SELECT * FROM a JOIN "B c" JOIN item',
        "INSERT INTO item (id) SELECT * FROM UNNEST(ARRAY[2]) JOIN LATERAL (SELECT 1) a JOIN pg_catalog.f (1)",
        "INSERT INTO item VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 1",
        "UPDATE ONLY item SET n = 1 FROM (VALUES (1)) a",
        "INSERT IGNORE INTO `item` SELECT 1 FROM DUAL ON DUPLICATE KEY UPDATE n = 1",
        "DELETE FROM item -- from bob",
        "MERGE INTO item USING (SELECT 1) a ON true WHEN MATCHED THEN UPDATE SET n = 1",
        "SELECT 'from bob', n INTO total FROM item JOIN pg_class JOIN information_schema.tables",
    ],
)
def test_only_tables_count_as_sources(sql):
    assert sources_of(sql) == {"item"}


def read_in_every_way(sql, dialect):
    """Call each function of the reader, and return the tables of the statement."""
    for function in effect_of, first_word, sources_of, effects.must_follow_closely:
        function(sql, dialect)
    for function in effects.begins, effects.ends, effects.may_commit, step_of:
        function(sql)
    return Catalog([("table", "t0", ""), ("dialect", dialect, "")]).touched_by(sql, kind_of(sql, dialect))


PIECES = [
    "'",
    "''",
    '"',
    "`",
    "[",
    "]",
    "\\",
    "--",
    "-- ",
    "#",
    "/*",
    "*/",
    "/*!",
    "$$",
    "$a$",
    "E",
    "\n",
    "\r",
    " ",
    ";",
    "(",
    ")",
    ".",
    "İ",
    "ß",
    "\ud800",
    "\0",
    "do ",
    "t0",
    "select ",
    "update ",
    "delete from ",
    "insert into ",
    "set ",
    "statement ",
    "for ",
    "with ",
    "as ",
    "call ",
    "rollback ",
    "from ",
]


def test_drawn_texts_raise_nothing_and_keep_their_length_and_their_first_write():
    for seed in SEEDS:
        draw = random.Random(seed)
        for _ in range(1500):
            text, dialect = "".join(draw.choices(PIECES, k=draw.randrange(12))), draw.choice(DIALECTS)
            read_in_every_way(text, dialect)
            code = code_of(text, dialect)
            assert len(code) == len(text), (dialect, text)
            assert read_in_every_way(f"UPDATE t0 SET n = 1; {text}", dialect).writes & {"t0", ALL}, (dialect, text)
            # Without a dialect, the reader keeps each word that any dialect treats as code.
            assert set(filter(str.isalpha, words_of(code))) <= set(words_of(code_of(text))), text


@pytest.mark.slow
@pytest.mark.parametrize(
    "filler",
    [
        "(1, 'a b c'), ",
        "a" * 13,
        " " * 13,
        "update only ",
        "replace or ",
        '"' * 13,
        "/*" * 6,
        "create a ",
        "$a into ",
        "\\'",
        "[",
        "/*!",
        "(",
        "from (",
        "do $$a$$ ",
        "set statement a for ",
        "a (",
        "-- a\n",
        ";",
        ", a (",
        "/* a */",
    ],
)
def test_a_long_statement_takes_no_quadratic_time(filler):
    """Twenty times the length may take 100 times the CPU time. A quadratic pattern would take 400 times."""

    def cpu_time_for(length):
        long, began = filler * (length // len(filler)), time.thread_time()
        script = f"WITH a AS (SELECT 1) INSERT INTO t0 VALUES {long}; SELECT 1"
        assert read_in_every_way(script, "").writes & {"t0", ALL}
        first_word(long), effect_of(f"SET {long}", "mysql"), effect_of(f"ROLLBACK {long}", "postgresql")
        return time.thread_time() - began

    assert any(cpu_time_for(40_000) < 100 * cpu_time_for(2000) + 0.1 for _ in range(3))
