"""An edit of a cached row of SQLAlchemy is saved, or raises."""

import asyncio
import contextlib
import contextvars
import copy
import dataclasses
import gc
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest
import sqlalchemy as sa
from rig import PATIENT_S
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import Mapped, Session, mapped_column
from sqlalchemy.orm.attributes import flag_modified
from sqlalchemy.orm.exc import DetachedInstanceError, StaleDataError

import peerage.testing

pytestmark = pytest.mark.quick


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(default="old")
    details: Mapped[dict] = mapped_column(sa.JSON, default=dict)
    posts: Mapped[list["Post"]] = orm.relationship(back_populates="author", lazy="selectin")


class Post(Base):
    __tablename__ = "post"
    id: Mapped[int] = mapped_column(primary_key=True)
    author_id: Mapped[int | None] = mapped_column(sa.ForeignKey("author.id"))
    author: Mapped[Author] = orm.relationship(back_populates="posts")


class Draft(Base):
    __tablename__ = "draft"
    id: Mapped[int] = mapped_column(primary_key=True)
    kind: Mapped[str]
    text: Mapped[str] = mapped_column(default="old")
    version: Mapped[int] = mapped_column()
    __mapper_args__ = {"version_id_col": version, "polymorphic_on": "kind", "polymorphic_identity": "draft"}


class Letter(Draft):
    __tablename__ = "letter"
    id: Mapped[int] = mapped_column(sa.ForeignKey("draft.id"), primary_key=True)
    pages: Mapped[int] = mapped_column(default=1)
    __mapper_args__ = {"polymorphic_identity": "letter"}


@pytest.fixture
def db():
    engine = sa.create_engine("sqlite://")
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add(Author(id=1, posts=[Post(id=1)]))
        session.commit()
        session.expunge_all()
        yield session
    engine.dispose()


@pytest.fixture(params=["cached", "cached_many", "get_or_load"])
def hit(request, peers, db):
    """Return a row from a cache hit. The earlier miss has returned a row that was attached to the session."""
    cache = peers.cache("c", pickle=True)
    many = cache.cached_many(lambda ids: {1: db.get(Author, 1)})
    find = {
        "cached": cache.cached(lambda: db.get(Author, 1)),
        "cached_many": lambda: many([1])[1],
        "get_or_load": lambda: cache.get_or_load("author", lambda: db.get(Author, 1)),
    }[request.param]
    of_miss = find()
    assert of_miss in db and not sa.inspect(of_miss).info
    db.expunge_all()
    find()
    return find()


EDITS = {
    "column": (lambda author: setattr(author, "name", "new"), "select name from author", "new"),
    "member": (lambda author: author.posts.append(Post(id=2)), "select count(author_id) from post", 2),
    "members": (lambda author: setattr(author, "posts", [Post(id=2)]), "select id from post where author_id", 2),
    "removal": (lambda author: author.posts.pop(), "select count(author_id) from post", 0),
    "related row": (lambda author: setattr(author.posts[0], "author_id", None), "select author_id from post", None),
    "new parent": (lambda author: setattr(author.posts[0], "author", Author(id=2)), "select author_id from post", 2),
}


@pytest.mark.parametrize("kind", EDITS)
def test_without_a_session_an_edit_raises_at_once_and_changes_nothing(hit, db, kind):
    with pytest.raises(DetachedInstanceError, match="session=, or add the row"):
        EDITS[kind][0](hit)
    db.add(hit)
    assert read(db, "select name, post.id from author join post on author_id = author.id") == ("old", 1)


@pytest.mark.parametrize("attach", [lambda db, row: db.add(row) or row, Session.merge])
def test_an_edit_is_saved_once_the_row_has_a_session(hit, db, attach):
    attach(db, hit).name = "new"
    db.commit()
    assert db.scalar(sa.select(Author.name)) == "new"


def test_a_new_row_may_refer_to_the_row_of_a_hit(hit, db):
    db.add(Post(id=2, author=hit))
    db.commit()
    assert db.scalar(sa.select(Post.author_id).where(Post.id == 2)) == 1


def test_a_row_that_was_detached_on_the_miss_too_may_be_edited(peers, db):
    @peers.cache("c", pickle=True).cached
    def find():
        db.expunge(row := db.get(Author, 1))
        return row

    for _ in range(2):
        find().name = "shown"
    assert find().name == "old"


def write(db, statement):
    """Change the database, and invalidate nothing."""
    db.execute(sa.text(statement))
    db.commit()
    db.expunge_all()


def read(db, query):
    db.commit()
    return tuple(db.execute(sa.text(query)).one())


def detached_hit(peers, db, load):
    """Return a row from a cache hit. The earlier miss has returned a detached row."""

    @peers.cache("c", pickle=True).cached
    def find():
        row = load()
        db.expunge_all()
        return row

    find()
    return find()


@pytest.fixture(params=["session=", "add", "merge", "merge without a load"])
def attached(request, peers, db):
    """attached(cls, statement) -> a row from a cache hit, attached to the session, which the statement has outdated."""

    def get(cls, statement):
        def load():
            return db.get(cls, 1, options=[orm.joinedload(Post.author)] if cls is Post else [])

        if request.param == "session=":
            find = peers.cache("c", pickle=True).cached(session="db")(lambda db: load())
            find(db)
            write(db, statement)
            return find(db)
        row = detached_hit(peers, db, load)
        write(db, statement)
        if request.param == "add":
            db.add(row)
            return row
        return db.merge(row, load=request.param == "merge")

    return get


def test_assigning_the_outdated_value_is_saved_and_no_other_column_is(attached, db):
    author = attached(Author, """update author set name = 'newer', details = '{"a": 1}'""")
    author.name = "old"
    assert read(db, "select name, details from author") == ("old", '{"a": 1}')


@pytest.mark.parametrize("attached", ["session=", "add", "merge without a load"], indirect=True)
def test_assigning_the_outdated_related_row_is_saved(attached, db):
    post = attached(Post, "update post set author_id = null")
    post.author = db.get(Author, 1)
    assert read(db, "select author_id from post") == (1,)


def test_a_real_change_keeps_its_history(attached, db):
    author, seen = attached(Author, "select 1"), []
    author.name = "new"
    sa.event.listen(db, "after_flush", lambda *_: seen.append(sa.inspect(author).attrs.name.history.deleted))
    db.flush()
    assert seen == [["old"]]


def test_a_row_that_a_query_has_renewed_sends_no_needless_update(peers, db):
    find, statements = peers.cache("c", pickle=True).cached(session="db")(lambda db: db.get(Author, 1)), []
    find(db)
    db.expunge_all()
    author = find(db)
    db.scalars(sa.select(Author)).one().name = author.name
    sa.event.listen(db.bind, "before_cursor_execute", lambda *given: statements.append(given[2]))
    db.flush()
    assert statements == []


def test_merge_saves_the_edits_of_a_detached_row_and_nothing_else(peers, db):
    author = detached_hit(peers, db, lambda: db.get(Author, 1))
    write(db, "update author set name = 'newer'")
    author.details["a"] = 1
    author.posts[0].author_id = None
    assert db.merge(author).name == "newer"
    assert read(db, "select name, details, author_id from author, post") == ("newer", '{"a": 1}', None)


def test_merge_raises_if_it_would_drop_a_newer_related_row(hit, db):
    write(db, "insert into post values (2, 1)")
    with pytest.raises(StaleDataError, match="newer change of posts"):
        db.merge(hit)
    assert read(db, "select count(author_id) from post") == (2,)


# -- which session a row joins ---------------------------------------------------------------------------


@dataclasses.dataclass(slots=True)
class Repository:
    session: Session


@pytest.fixture
def scoped(db):
    made = orm.scoped_session(orm.sessionmaker(db.bind))
    made.registry.set(db)
    return made


@pytest.fixture(params=["argument", "attribute", "list", "outer", "scoped", "scoped argument", "scoped loader"])
def call(request, peers, db):
    """call() -> a row from a cache hit, in a call whose session is `db`."""
    cache, runs = peers.cache("c", pickle=True), []
    scoped = request.getfixturevalue("scoped") if "scoped" in request.param else None

    def load(*_):
        runs.append(1)
        return db.get(Author, 1)

    find = cache.cached(name="find", ignore=["source"])(lambda source: load())
    outer = cache.cached(name="outer", ignore=["source"])(lambda source: find(source))
    many = cache.cached_many(name="many", ignore=["source"])(lambda ids, source: {1: load()})
    in_scope = cache.cached(name="scoped")(lambda: load())
    get = {
        "argument": lambda: find(db),
        "attribute": lambda: find(Repository(db)),
        "list": lambda: many([1], db)[1],
        "outer": lambda: find(db) and outer(db),
        "scoped": in_scope,
        "scoped argument": lambda: find(scoped),
        "scoped loader": lambda: cache.get_or_load("author", load),
    }[request.param]
    get()
    db.close()
    yield get
    assert runs == [1]


@pytest.mark.parametrize("kind", EDITS)
def test_the_first_edit_joins_the_session_of_the_call(call, db, kind):
    edit, query, saved = EDITS[kind]
    author = call()
    assert author not in db
    edit(author)
    assert read(db, query) == (saved,)


@pytest.mark.parametrize("attach", [Session.add, Session.merge])
def test_an_edit_before_add_or_merge_is_saved_and_fails_no_other_commit(call, db, attach):
    author = call()
    author.name = "new"
    Session(db.bind).commit()
    attach(db, author)
    assert read(db, "select name from author") == ("new",)


def test_an_edit_in_another_thread_joins_too(call, db):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(setattr, call(), "name", "new").result()
    assert read(db, "select name from author") == ("new",)


def test_after_a_close_the_row_is_detached_as_after_a_miss(call, db):
    author = call()
    db.close()
    author.name = "new"
    assert read(db, "select name from author") == ("old",)
    with Session(db.bind) as later:
        later.add(author)
        assert read(later, "select name from author") == ("new",)


@pytest.mark.parametrize("detach", [lambda db, row: copy.deepcopy(row), lambda db, row: db.add(row) or db.expunge(row)])
def test_the_edit_of_a_copy_or_of_an_expunged_row_is_not_saved(call, db, detach):
    author = call()
    (detach(db, author) or author).name = "shown"
    assert read(db, "select name from author") == ("old",)


def test_joining_inserts_no_row_that_only_refers_to_the_edited_one(call, db):
    author = call()
    draft = Post(id=2, author=author)
    author.name = "new"
    assert author in db and draft not in db


@pytest.mark.parametrize("cls", [Author, Post])
def test_an_edit_raises_if_the_session_has_another_object_for_one_of_the_rows(call, db, cls):
    author, own = call(), db.get(cls, 1)
    for _ in range(2):
        with pytest.raises(DetachedInstanceError, match="edit what the session's merge returns"):
            author.name = "new"
    assert author not in db and own in db
    db.merge(author).name = "new"
    assert read(db, "select name from author") == ("new",)


def test_a_row_joins_the_one_of_several_sessions_that_has_loaded_it(peers, db, scoped):
    find = peers.cache("c", pickle=True).cached(ignore=["a", "b", "c"])(lambda a, b, c: b.get(Author, 1))
    with Session(db.bind) as own, Session(db.bind) as other:
        find(db, own, other)
        own.close()
        (author := find(db, own, other)).name = "new"
        assert author in own


def test_an_edit_raises_if_the_miss_has_used_neither_the_ignored_nor_the_scoped_session(peers, db, scoped):
    with Session(db.bind) as used:
        find = peers.cache("c", pickle=True).cached(ignore=["db"])(lambda db: used.get(Author, 1))
        find(db)
        pytest.raises(DetachedInstanceError, setattr, find(db), "name", "new")


def test_a_row_joins_no_scoped_session_that_has_another_database_by_now(peers, db, scoped):
    find = peers.cache("c", pickle=True).cached(lambda: scoped.get(Author, 1))
    find()
    scoped.registry.set(Session(sa.create_engine("sqlite://")))
    pytest.raises(DetachedInstanceError, setattr, find(), "name", "new")


def test_a_hit_in_a_task_leaves_no_scoped_session_behind(peers):
    engine = create_async_engine("sqlite+aiosqlite://")
    scoped = async_scoped_session(async_sessionmaker(engine), scopefunc=asyncio.current_task)

    @peers.cache("c", pickle=True).cached
    async def find():
        return await scoped.get(Author, 1)

    async def in_task():
        return await find()

    async def request():
        await scoped().run_sync(lambda db: (Base.metadata.create_all(db.connection()), db.add(Author(id=1))))
        await scoped.commit()
        await find()
        assert [author.id for author in await asyncio.gather(in_task(), in_task())] == [1, 1]
        await scoped.remove()
        await engine.dispose()

    asyncio.run(request())
    assert not scoped.registry.registry


def test_a_row_that_all_callers_share_joins_no_session(peers, db):
    find = peers.cache("c", pickle=True, readonly=True).cached(ignore=["db"])(lambda db: db.get(Author, 1))
    find(db), db.close(), find(db), db.close()
    pytest.raises(DetachedInstanceError, setattr, find(db), "name", "new")


def test_a_hit_keeps_no_session_alive(peers, db):
    find = peers.cache("c", pickle=True).cached(ignore=["db"])(lambda db: db.get(Author, 1))
    find(db)
    sessions = weakref.WeakSet([own := Session(db.bind)])
    author = find(own)
    del own
    gc.collect()
    assert author.name == "old" and not sessions


@pytest.mark.parametrize("way", ["function", "list", "lookup", "peek"])
@pytest.mark.parametrize("vary", [(), contextvars.ContextVar("language", default="en").get])
def test_concurrent_async_calls_keep_their_own_sessions(way, vary):
    engine = create_async_engine("sqlite+aiosqlite://")

    async def load(pk, db):
        return await db.get(Author, 1)

    async def load_many(pks, db):
        return {pk: await load(pk, db) for pk in pks}

    def getter(node):
        cache = node.cache("c", pickle=True, vary=vary)
        if way == "list":
            many = cache.cached_many(name="many", ignore=["db"])(load_many)
            return lambda pk, db: many([pk], db)
        find = cache.cached(name="find", ignore=["db"])(load)
        return lambda pk, db: (find if way == "function" or db.info else getattr(find, way))(pk, db)

    async def read(get, pk, db):
        while (got := await get(pk, db)) is None:  # a peek does not wait for a result that is on its way to the owner
            await asyncio.sleep(0.01)
        return got

    async def main(nodes):
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
            await connection.execute(sa.insert(Author).values(id=1))
        first, second = map(getter, nodes)
        for pk in range(6):
            async with AsyncSession(engine, info={"fills": True}) as db:
                await first(pk, db)
            for _ in "remote", "local":
                sessions = [AsyncSession(engine) for _ in range(3)]
                answers = await asyncio.gather(*(read(second, pk, db) for db in sessions))
                for db, got in zip(sessions, answers, strict=True):
                    author = got[pk] if way == "list" else getattr(got, "value", got)
                    assert author not in db
                    author.name = "new"
                    assert author in db
                    await db.close()
        await engine.dispose()

    with peerage.testing.fleet(2, timeout=PATIENT_S) as nodes:
        asyncio.run(main(nodes))


# -- checked writes --------------------------------------------------------------------------------------


@pytest.fixture
def find(peers, db):
    """find(cls) -> the first row of `cls`, through a function with `session=`. The session is emptied first."""
    cached = peers.cache("c", pickle=True).cached(session="db")(
        lambda db, name: db.get(Base.registry._class_registry[name], 1)
    )
    db.add(Letter(id=1))
    db.commit()

    def get(cls):
        db.close()
        return cached(db, cls.__name__)

    return get


def add_page(row):
    row.pages += 1


@pytest.mark.parametrize(
    "cls, statement, edit",
    [
        (Letter, "update letter set pages = 5", add_page),
        (Letter, "update draft set version = 7", lambda row: setattr(row, "text", "new")),
        (Author, "insert into post values (2, 1)", lambda row: row.posts.clear()),
        (Author, "insert into post values (2, 1)", lambda row: row.posts.__setitem__(slice(None), [Post(id=3)])),
        (Letter, "update letter set pages = 5", lambda row: add_page(row) or flag_modified(row, "pages")),
        (Letter, "update letter set pages = 5", lambda row: flag_modified(row, "pages") or add_page(row)),
        (Author, """update author set details = '{"a": 1}'""", lambda row: setattr(row, "details", "text")),
    ],
)
def test_a_conflict_raises_and_the_retry_is_saved(find, db, cls, statement, edit):
    find(cls)
    write(db, statement)
    edit(find(cls))
    with pytest.raises(StaleDataError):
        db.commit()
    edit(find(cls))
    db.commit()


@pytest.mark.parametrize("attach", [Session.add, Session.merge])
def test_a_checked_write_of_a_deleted_row_raises(peers, db, attach):
    hit = detached_hit(peers, db, lambda: db.get(Author, 1))
    write(db, "delete from author")
    hit.details = {"a": 1}
    with pytest.raises(StaleDataError, match="its deletion"):
        attach(db, hit)
        db.flush()


def test_a_written_column_is_not_checked_again(find, db):
    find(Letter)
    selects = []
    sa.event.listen(db.bind, "before_cursor_execute", lambda *given: selects.append(given[2].startswith("SELECT")))
    letter = find(Letter)
    for _ in range(2):
        add_page(letter)
        db.flush()
    assert selects.count(True) == 1


def test_a_write_of_the_sessions_own_row_invalidates_the_result_that_has_its_twin(peers, db):
    find = peers.cache("c", pickle=True).cached(session="db")(lambda db: db.get(Author, 1))
    find(db)
    db.close()
    own = db.get(Author, 1)
    assert find(db) is own
    own.details = {"a": 1}
    db.commit()
    db.close()
    assert find(db).details == {"a": 1}


def test_a_set_row_is_written_unchecked_and_stays(peers, db):
    cache = peers.cache("c", pickle=True)
    cache.set("author", db.get(Author, 1))
    write(db, """update author set details = '{"a": 1}'""")
    cache.get_or_load("author", list, session=db).details = {}
    assert read(db, "select details from author") == ("{}",) and cache.get("author").id == 1


@pytest.mark.parametrize("has_session", [True, False])
def test_a_merge_into_another_database_raises_for_other_values_and_its_retry_copies_the_row(peers, db, has_session):
    @peers.cache("c", pickle=True).cached(ignore=["db"])
    def find(db):
        row = db.get(Post, 1)
        return row if has_session else db.close() or row

    find(db)
    Base.metadata.create_all(engine := sa.create_engine("sqlite://"))
    with Session(engine) as other:
        write(other, "insert into post values (1, null)")
        with pytest.raises(StaleDataError, match="another database's value of author_id"):
            other.merge(find(db))
        other.merge(find(db))
        assert read(other, "select author_id from post") == (1,)
    engine.dispose()


@pytest.fixture
def find_detached(peers, db):
    """find_detached(cls) -> the first row of `cls`, which another session has loaded."""
    db.add(Letter(id=1))
    db.commit()
    db.close()

    @peers.cache("c", pickle=True).cached
    def cached(name):
        with Session(db.bind) as own:
            return own.get(Base.registry._class_registry[name], 1)

    return lambda cls: cached(cls.__name__)


@pytest.mark.parametrize("has_savepoint", [False, True])
def test_a_retry_adds_its_rows_while_those_of_the_conflict_are_alive(find_detached, db, has_savepoint):
    find_detached(Letter), find_detached(Author)
    write(db, "update letter set pages = 5")
    alive = []

    def attempt():
        letter, author = find_detached(Letter), find_detached(Author)
        alive.extend([letter, author, *author.posts])
        add_page(letter)
        with db.begin_nested() if has_savepoint else contextlib.nullcontext():
            db.add_all([letter, author])
            db.flush()

    pytest.raises(StaleDataError, attempt)
    has_savepoint or db.rollback()
    attempt()
    assert read(db, "select pages from letter") == (6,)


def test_a_retry_may_edit_the_row_of_the_conflict_again(find_detached, db):
    find_detached(Letter)
    write(db, "update letter set pages = 5")
    db.add(letter := find_detached(Letter))
    add_page(letter)
    pytest.raises(StaleDataError, db.commit)
    db.rollback()
    add_page(letter)
    with pytest.raises(sa.exc.InvalidRequestError, match="already present"):
        db.add(find_detached(Letter))
    assert read(db, "select pages from letter") == (6,)


def test_a_flagged_number_that_is_current_is_saved(find, db):
    find(Letter)
    add_page(letter := find(Letter))
    for _ in range(2):
        flag_modified(letter, "pages")
    assert read(db, "select pages from letter") == (2,)


@pytest.mark.parametrize("is_added", [False, True])
def test_a_bulk_save_is_checked_and_invalidates(find_detached, db, is_added):
    def attempt():
        add_page(letter := find_detached(Letter))
        is_added and db.add(letter)
        db.bulk_save_objects(iter([Post(id=None), letter]))
        is_added and db.expire(letter)
        db.commit()

    find_detached(Letter)
    write(db, "update letter set pages = 5")
    with pytest.raises(StaleDataError, match="newer change of pages") as _conflict:
        attempt()
    db.rollback()
    attempt(), attempt()
    assert read(db, "select pages, (select count(*) from post) from letter") == (7, 3)


def test_a_bulk_save_of_all_columns_checks_the_unedited_ones_too(peers, db):
    hit = detached_hit(peers, db, lambda: db.get(Author, 1))
    write(db, "update author set name = 'newer'")
    hit.details = {"a": 1}
    with pytest.raises(StaleDataError, match="newer change of name"):
        db.bulk_save_objects([hit], update_changed_only=False)
    db.bulk_save_objects([hit])
    assert read(db, "select name, details from author") == ("newer", '{"a": 1}')
