"""The text of a statement is read once, and what is remembered of statements is bounded."""

import subprocess
import sys

import pytest
from rig import DEADLINE_S

from peerage._databases.sql.facts import CACHE_BYTES_MAX, facts_of

pytestmark = pytest.mark.timeout(600)

COUNTING = """
comment, sent = "", []

def through_django(execute, text, *rest):
    sent.append(text)
    return execute(comment + text, *rest)

def through_sqlalchemy(_connection, _cursor, text, parameters, *_):
    sent.append(text)
    return comment + text, parameters

connection.ensure_connection()
connection.execute_wrappers.append(through_django)
sa.event.listen(engines["psycopg"], "before_cursor_execute", through_sqlalchemy, retval=True)

def miss(line):
    return answer(line + " " * len(runs))

def atomic(line):
    with transaction.atomic():
        eval(line)

def third_run(line):
    calls = []
    def note(frame, event, _):
        if event == "call" and "/_databases/sql/" in frame.f_code.co_filename:
            calls.append(frame.f_code.co_name)
    eval(line)
    eval(line)
    sent.clear()
    sys.setprofile(note)
    try:
        eval(line)
    finally:
        sys.setprofile(None)
    return calls, len(sent)
"""
READS = [
    "own(1)",
    "rows(lines.filter(cart__person=1))",
    "sql('/* app */ select n from cart')",
    "fetch(mine(1))",
    "fetch(sa.text('-- app\\nselect n from cart'))",
]
WRITES = [
    "carts.create(person_id=1)",
    "carts.filter(pk=1).update(n=3)",
    "lines.filter(pk=1).delete()",
    "sql('/* app */ update cart set n = 3')",
    "sql('select n from cart for update')",
    "sql('set lock_timeout = 0')",
    "db(lambda s: s.add(C(person_id=1)))",
    "run(sa.update(C).where(C.id == 1).values(n=3))",
    "run_for_ids(L.__table__.delete(), 1, 2)",
    "run(sa.text('/* app */ update cart set n = 3'))",
]

MILLION = """
import tracemalloc
from peerage._databases.sql.facts import facts_of

tracemalloc.start()
for number in range(1_000_000):
    facts_of(f"UPDATE cart SET n = {number}").effect
for number in range(2000):
    facts_of(f"SELECT {number}, '" + chr(0x1F600) * 20_000 + "'").effect
print(tracemalloc.get_traced_memory()[1])
"""


@pytest.mark.parametrize("changes", [{"TEST_WHOLE": "1"}, {}], ids=["tables", "rows"])
def test_a_repeated_statement_makes_one_call(start, changes):
    [worker] = start(changes)
    worker(COUNTING, "exec")
    lines = [*READS, *(f"miss({line!r})" for line in READS), *WRITES]
    for comment in "", "/* trace */ ":
        worker(f"comment = {comment!r}", "exec")
        for line in *lines, *(f"atomic({line!r})" for line in lines):
            assert worker(f"third_run({line!r})") == [["facts_of"], 1], comment + line


def test_a_million_statements_leave_the_memory_bounded():
    assert int(subprocess.check_output([sys.executable, "-c", MILLION])) < CACHE_BYTES_MAX


@pytest.mark.parametrize("send", ["sql({})", "db(lambda s: s.connection().exec_driver_sql({}) and None)"])
def test_a_statement_of_50_mb_is_followed_and_not_kept(start, send):
    [worker] = start()
    small = send.format("'UPDATE cart SET n = 0 WHERE id = 4'")
    worker(small)
    before = worker("answer('own(1)')")
    worker("import gc\nhuge = 'UPDATE cart SET n = 77 /*' + 'x' * 50_000_000 + '*/'", "exec")
    references = worker("sys.getrefcount(huge)")
    worker.ask(send.format("huge")).result(4 * DEADLINE_S)  # scanning it takes most of a minute on a busy machine
    assert worker("answer('own(1)')") != before
    worker(small)  # a connection knows its last statement
    worker("gc.collect()")
    assert worker("sys.getrefcount(huge)") == references


@pytest.mark.quick
def test_a_subclass_of_str_counts_by_its_characters():
    class Unhashable(str):
        __hash__ = None

    assert facts_of(Unhashable("COMMIT")) is facts_of("COMMIT")
