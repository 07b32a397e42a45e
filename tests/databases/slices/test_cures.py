"""`peerage explain` names the queries that cause misses, and each fix that it proposes brings hits."""

import json

import carts_schema
import pytest
from rig import until

from peerage._monitoring.diagnosis import cures
from peerage._monitoring.diagnosis.table_advice import CURES, NO_CURE, OF_FOLLOWED_ROWS
from peerage._monitoring.usage_text import report

pytestmark = pytest.mark.timeout(600)

TOOLS = """
import itertools
from peerage._monitoring.diagnosis import inquiry
numbers = itertools.count()
Tag = _model("Tag", cart=_to(Cart), n=_n())
Box = _model("Box", box=_n(), n=_n())
# As in a generic relation, `person` is the kind of the object, and `n` is its id.
remarks = lines.filter(person=1)

class Keyed(Person):
    class Meta:
        app_label = "peerage"
        proxy = True

    def __cache_key__(self):
        return self.pk

def for_visitor(argument, times):
    "Return the row of a function that gets a visitor whose row each request writes."
    name = f"tried {next(numbers)}"
    function = cache.cached(name=name, tables=True)(lambda user: own(getattr(user, "pk", user)))
    for _ in range(times):
        Person.objects.filter(pk=1).update(n=F("n") + 1)
        function(eval(argument))
    return row_of(name)

def under_lock(**options):
    name = f"tried {next(numbers)}"
    function = cache.cached(name=name, tables=True, **options)(lambda: own(1))
    function()
    for _ in range(25):
        with transaction.atomic():
            sql("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
            function()
    return row_of(name)

def row_of(name):
    return inquiry.ask_fleet(peers._node, name)[0]

def tried(read, write, times, **options):
    "Return the row of a new function that has been called after each of so many writes."
    name = f"tried {next(numbers)}"
    function = cache.cached(name=name, **{"tables": True} | options)(lambda: eval(read))
    for _ in range(times):
        eval(write)
        assert function() == eval(read), read
    return row_of(name)
"""
VIEWS = """\
@cache.cached(tables=True, name="inner")
def inner(secret):
    return carts.filter(n=secret).count()

@cache.cached(tables=True, name="page")
def page(is_whole):
    Person.objects.get(pk=1)
    return inner(987654), lines.filter(**{} if is_whole else {"cart": 1}).count()

@cache.cached(tables=True, name="with django")
async def with_django():
    return await carts.acount()

@cache.cached(tables=True, name="with sqlalchemy")
async def with_sqlalchemy():
    async with AsyncSession(engines["asyncpg"]) as session:
        return await session.scalar(sa.select(sa.func.count(C.id)))
"""
OWN, CART = "own(1)", "carts.filter(pk=2).update(n=2)"
PERSON, TAG = "Person.objects.filter(pk=2).update(n=2)", "Tag.objects.filter(pk=2).update(n=2)"
JOINED = "list(carts.filter(person=1).order_by('pk').values_list('shop', 'line__n')[:2])"
LINE = "lines.filter(pk=2).update(n=2)"


@pytest.fixture
def start(shop, direct):
    carts_schema.create(direct), carts_schema.migrate(direct), carts_schema.fill(direct)
    direct.execute("DROP SCHEMA second CASCADE; CREATE TABLE tag AS SELECT id, id AS cart_id, n FROM cart; ANALYZE")

    def started(**changes):
        worker = shop(ENABLE_PEERS="false", **changes)
        worker(TOOLS, "exec")
        return worker

    return started


def cure_of(worker, read, write):
    row = worker(f"tried({read!r}, {write!r}, 3)")
    assert row["hits"] == 0, read
    return row["queries"][0]["cure"]


def always_hits(worker, read, write, **options):
    return worker(f"tried({read!r}, {write!r}, 3, **{options})")["runs"] == 1


def test_each_cure_of_a_query_brings_hits(start, direct):
    worker, cured = start(), {"follow_rows"}
    assert cure_of(start(TEST_WHOLE=1), OWN, CART) == CURES["follow_rows"]
    assert always_hits(worker, OWN, CART)

    def migrate(statement):
        direct.execute(f"{statement}; ANALYZE")
        worker("peerage.invalidate_tables() and None")

    def check(cure, read, write, new_read=None, new_write=None, migration=None):
        assert cure_of(worker, read, write) == CURES[cure], read
        if migration:
            migrate(migration)
        assert always_hits(worker, new_read or read, new_write or write), (cure, read)
        cured.add(cure)

    check("restrict", "rows(carts.filter(n=1))", CART, "rows(carts.filter(n=1, person=1))")
    check("restrict", "rows(carts.filter(n=1), 'person__n')", PERSON, "rows(carts.filter(pk=1), 'person__n')")
    sides = "C.id == 1, C.person_id == 3"
    check("restrict", f"fetch(CARTS.where(sa.or_({sides})))", CART, f"[fetch(CARTS.where(each)) for each in ({sides})]")
    loose = "fetch(mine(1).where(sa.text('{}')))"
    check("enclose_or", loose.format("n = 1 OR n = 7"), CART, loose.format("(n = 1 OR (n > 6 AND n < 8))"))
    check("fewer_values", "carts.filter(pk__in=[1, *range(5, 9000)]).count()", CART, "carts.filter(person=1).count()")
    raw = "rows(carts.filter(person=1, pk__in=RawSQL('SELECT id FROM cart WHERE id = 1', [])))"
    check("name_once", raw, CART, "rows(carts.filter(person=1, pk__in=carts.filter(pk=1)))")
    migrate("CREATE TABLE box (id int PRIMARY KEY, box int, n int); INSERT INTO box VALUES (1), (2)")
    worker("Renamed = _mapped('box', size=sa.Column(sa.Integer))", "exec")
    check(
        "name_once",
        "rows(Box.objects.filter(pk=1))",
        "Box.objects.filter(pk=2).update(n=2)",
        "fetch(sa.select(Renamed.size).filter_by(id=1))",
        migration="ALTER TABLE box RENAME box TO size",
    )
    check(
        "query_apart",
        "[note.person.n for note in Note.objects.filter(pk=2).select_related('person')]",
        PERSON,
        "[note.person.n for note in Note.objects.filter(pk=2).prefetch_related('person')]",
    )
    worker("held = orm.Session(engines['psycopg']); cart = held.get(C, 1); cart.lines", "exec")
    worker("def reload(): held.rollback(); cart.lines; cart.n", "exec")
    check("load_inside", "held.get(C, 1).n", f"{CART}, reload()", "db(lambda session: session.get(C, 1).n)")
    worker("held.close()")
    check("use_orm", "sql('SELECT * FROM cart WHERE person_id = 1')", CART, OWN)
    check("narrow_writes", OWN, "sql('UPDATE cart SET n = 2 WHERE id = 2')", new_write=CART)
    check("add_key", "rows(Tag.objects.filter(pk=1))", TAG, migration="ALTER TABLE tag ADD PRIMARY KEY (id)")
    check(
        "add_key",
        "rows(carts.filter(pk=1), 'tag__n')",
        TAG,
        migration="ALTER TABLE tag ADD FOREIGN KEY (cart_id) REFERENCES cart",
    )
    check(
        "query_once",
        "[rows(carts.filter(pk=pk), 'person__n') for pk in range(3, 40)]",
        PERSON,
        "rows(carts.filter(pk__in=range(3, 40)), 'person__n')",
    )
    migrate("ALTER TABLE tag ADD UNIQUE (n); INSERT INTO tag SELECT n, 1, n FROM generate_series(5, 1000) n")
    check(
        "query_once",
        "[rows(Tag.objects.filter(n=n), 'cart') for n in range(5, 45)]",
        TAG,
        "rows(Tag.objects.filter(n__in=range(5, 45)), 'cart')",
    )
    migrate("INSERT INTO cart (person_id) SELECT 3 FROM generate_series(1, 20000)")
    check("add_index", JOINED, LINE, migration="CREATE INDEX ON cart (person_id)")
    check(
        "query_apart",
        JOINED.replace("person=1", "person=3"),
        LINE,
        "[len(c.line_set.all()) for c in carts.filter(person=3).order_by('pk').prefetch_related('line_set')[:2]]",
    )
    assert cured == CURES.keys()


def test_a_query_without_a_cure_is_said_to_have_none(start, direct):
    worker = start()
    assert NO_CURE in cure_of(worker, "rows(Note.objects.filter(pk=1))", "Note.objects.filter(pk=2).update(n=2)")
    direct.execute("UPDATE line SET person_id = 1")
    for read in "rows(lines.filter(n=1))", "rows(remarks.filter(n=1))":
        advice = cure_of(worker, read, LINE)
        assert "generic relation" in advice
        assert "there is no fix" in advice


def test_a_busy_column_of_the_followed_row_is_to_be_moved(start):
    worker = start()
    read = "rows(carts.filter(pk=2), 'person')"
    assert cure_of(worker, read, CART) == OF_FOLLOWED_ROWS
    assert "".join(report(worker(f"tried({read!r}, {CART!r}, 25)"))).count(cures.MOVE_COLUMN) == 1
    assert always_hits(worker, read, TAG)


@pytest.mark.parametrize("changes", [{}, {"TEST_WHOLE": 1}])
def test_a_row_that_each_request_writes_is_to_be_passed_by_its_id(start, changes):
    worker = start(**changes)
    for text in worker("for_visitor('Person.objects.get(pk=1)', 100)")["says"], worker.log.read_text():
        assert cures.PASS_ID in text
        assert "__cache_key__" not in text
    assert CURES["load_inside"] in worker("for_visitor('Keyed.objects.get(pk=1)', 25)")["says"]
    assert worker("for_visitor('1', 3)")["runs"] == 1


def test_a_function_that_ignores_locks_hits_under_them(start):
    worker = start()
    assert cures.IGNORE_LOCKS in worker("under_lock()")["says"]
    assert worker("under_lock(ignore_locks=True)")["runs"] == 1


def test_recurring_ddl_is_logged_once_without_its_text(start):
    worker = start()

    def lines_after(write, times):
        assert worker(f"tried({OWN!r}, {write!r}, {times})")["hits"] == 0
        return [line for line in worker.log.read_text().splitlines() if "are invalidated" in line]

    assert lines_after("sql(f'CREATE TABLE new_{next(numbers)} ()')", 4) == []
    [line] = lines_after("run(sa.text('CREATE TABLE IF NOT EXISTS tag ()'))", 1)
    assert "because CREATE TABLE IF NOT EXISTS counts" in line
    [_, line] = lines_after("sql('CREATE OR REPLACE VIEW secret AS SELECT 1')", 5)
    assert "a recurring CREATE statement" in line
    assert "secret" not in line
    assert always_hits(worker, OWN, "None")


def test_a_cure_fits_the_writes_and_stands_once(start):
    worker, read = start(), "rows(carts.filter(pk=2)), rows(lines.filter(pk=2))"
    raw = 'sql(f\'UPDATE {["cart", "line"][next(numbers) % 2]} SET n = 2 WHERE id = 1\')'
    for write, count in (f"{CART} if next(numbers) % 2 else {LINE}", 0), (raw, 1):
        for times in 5, 25:  # without a verdict, and with one
            row = worker(f"tried({read!r}, {write!r}, {times})")
            assert (len(row["queries"]), "".join(report(row)).count(CURES["narrow_writes"])) == (2, count)


def test_each_cure_of_a_function_brings_hits(start):
    worker, read = start(), "carts.count()"
    says = worker(f"tried({read!r}, {CART!r}, 25)")["says"]
    assert cures.MOVE_COLUMN in says
    assert always_hits(worker, read, TAG)
    assert cures.STOP_FOLLOWING.format("") in says
    assert always_hits(worker, read, CART, skip_tables=["cart"], tags=["carts"])
    assert "a short `ttl` in place of `tables=True`" in says
    assert always_hits(worker, read, CART, tables=False, ttl="1m")

    writing = f"{TAG}, {read}"
    assert cures.MOVE_WRITE in worker(f"tried({writing!r}, '0', 25)")["says"]
    assert always_hits(worker, read, TAG)
    assert always_hits(worker, writing, "0", skip_tables=["tag"])


def test_a_table_that_is_no_longer_polled_keeps_its_hits(start):
    def after_polled_writes(listed):
        worker = start()
        worker(f"watch_tables(engines['psycopg'], rows=True, other_writes={listed}), peers.start() and None")
        until(lambda: worker("peers._node.figures.polls()[0]['succeeded_at']"))
        worker(f"answer({OWN!r}), answer('rows(Tag.objects)')")
        worker(f"{CART}, connection.connection.execute('UPDATE tag SET n = n + 1'), connection.close()")
        until(lambda: not worker("probe('rows(Tag.objects)')")[1])
        is_hit = worker(f"probe({OWN!r})")[1]
        return is_hit, {each["table"]: each["cure"] for each in worker("row_of('answer')")["queries"]}

    is_hit, advice = after_polled_writes(["tag", "totals"])  # `totals` is a view of `cart`
    assert (is_hit, advice["cart"]) == (False, cures.STOP_POLLING)
    assert after_polled_writes(["tag"])[0]


def test_each_query_is_named_by_its_line_with_its_share(start):
    worker = start()
    worker(f"exec(compile({VIEWS!r}, 'views.py', 'exec'), globals())")
    worker(f"[({LINE} if n % 4 else {CART}, page(True)) for n in range(100)] and page(False)")
    row = worker("row_of('page')")
    assert [(each["place"], each["table"], each["share"]) for each in row["queries"]] == [
        ("views.py:8", "line", pytest.approx(0.75, abs=0.03)),
        ("views.py:3", "cart", pytest.approx(0.25, abs=0.03)),
    ]
    assert row["slices"]["line"].startswith("all"), "only the last run has read a few rows"
    assert "It reads the whole table" in row["says"]
    assert "PEERAGE_WATCH_ROWS" not in json.dumps(row)
    assert "987654" not in str([each | {"share": 0} for each in row["queries"]])
    for library, place in ("django", "views.py:12"), ("sqlalchemy", "views.py:17"):
        worker(f"[({CART}, loop.run_until_complete(with_{library}())) for _ in range(15)]")
        assert place in [each["place"] for each in worker(f"row_of('with {library}')")["queries"]]
