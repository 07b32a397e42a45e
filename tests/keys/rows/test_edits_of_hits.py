"""An edit of a cached row of SQLAlchemy is saved, or raises."""

import asyncio
import contextlib
import contextvars

import anyio
import pytest
import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Mapped, Session, mapped_column
from sqlalchemy.orm.attributes import flag_modified
from sqlalchemy.orm.exc import DetachedInstanceError, StaleDataError

from peerage._databases.ages.requests import RequestAge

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
    """Return the row of a hit, whose miss has returned a row of the session."""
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


@pytest.mark.parametrize(
    "edit",
    [
        lambda author: setattr(author, "name", "new"),
        lambda author: author.posts.append(Post(id=2)),
        lambda author: setattr(author.posts[0], "author_id", None),
    ],
)
def test_an_edit_that_no_session_would_save_raises_at_the_commit(hit, db, edit):
    edit(hit)
    with db.begin_nested():
        db.add(Post(id=3))
    with pytest.raises(DetachedInstanceError, match="session="):
        db.commit()
    db.rollback()
    db.commit()


@pytest.mark.parametrize("attach", [Session.add, Session.merge])
def test_an_edit_before_add_or_merge_is_saved(hit, db, attach):
    hit.name = "new"
    attach(db, hit)
    assert read(db, "select name from author") == ("new",)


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
    """Return the row of a hit, whose miss has returned a detached row."""

    @peers.cache("c", pickle=True).cached
    def find():
        row = load()
        db.expunge_all()
        return row

    find()
    return find()


@pytest.fixture(params=["session=", "add", "merge", "merge without a load"])
def attached(request, peers, db):
    """attached(cls, statement) -> the row of a hit in the session, after the statement has outdated it."""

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


# -- whose commit raises ---------------------------------------------------------------------------------


def in_other_context(function, *args):
    return contextvars.copy_context().run(function, *args)


class Repository:
    def __init__(self, session):
        self.session = session


@pytest.mark.parametrize("given", [lambda db: db, Repository])
def test_the_ignored_session_raises_in_whichever_context_it_commits_and_no_later_one_does(peers, db, given):
    find = peers.cache("c", pickle=True).cached(ignore=["source"])(lambda source: db.get(Author, 1))
    source = given(db)
    find(source)
    author = in_other_context(find, source)
    in_other_context(setattr, author, "name", "new")
    with Session(db.bind) as other:
        other.commit()
    with pytest.raises(DetachedInstanceError):
        in_other_context(db.commit)


@pytest.fixture
def hit_for(peers, db):
    """hit_for(ignored) -> the row of a hit, whose miss has ignored that session and returned a row of `db`."""
    find = peers.cache("c", pickle=True).cached(ignore=["ignored"])(lambda ignored: db.get(Author, 1))
    return lambda ignored: find(ignored) and find(ignored)


@pytest.mark.parametrize("scope", [contextlib.nullcontext, RequestAge])
@pytest.mark.parametrize("is_closed", [False, True])
def test_the_commit_of_another_session_than_the_ignored_one_raises_too(hit_for, db, scope, is_closed):
    with scope(), Session(db.bind) as ignored:
        author = hit_for(ignored)
        is_closed and ignored.close()
        author.name = "new"
        pytest.raises(DetachedInstanceError, db.commit)


def test_only_the_close_of_the_ignored_session_discards_its_edit(hit_for, db):
    with Session(db.bind) as ignored:
        hit_for(ignored).name = "new"
        db.close()
        pytest.raises(DetachedInstanceError, ignored.commit)
        hit_for(ignored).name = "shown"
    db.commit()


@pytest.mark.parametrize("start", [asyncio.create_task, lambda edit: asyncio.to_thread(asyncio.run, edit)])
def test_an_edit_in_a_child_task_fails_the_commit_of_its_parent_and_of_no_stranger(hit, db, start):
    async def edit():
        hit.name = "new"

    async def stranger():
        with Session(db.bind) as own:
            await asyncio.sleep(0)
            await edited.wait()
            own.commit()

    async def parent():
        other = asyncio.create_task(stranger())
        await asyncio.sleep(0)
        with Session(db.bind) as own:
            await start(edit())
            edited.set()
            await other
            pytest.raises(DetachedInstanceError, own.commit)

    edited = asyncio.Event()
    asyncio.run(parent())


@pytest.mark.parametrize("attach", [None, Session.add, Session.merge])
def test_a_flush_under_autocommit_counts_as_a_commit(hit, db, attach):
    db.close()
    with Session(db.bind.execution_options(isolation_level="AUTOCOMMIT")) as own:
        hit.name = "new"
        own.scalar(sa.select(Post.id))
        attach and attach(own, hit)
        with contextlib.nullcontext() if attach else pytest.raises(DetachedInstanceError, match="before the flush"):
            own.flush()
    assert read(db, "select name from author") == ("new" if attach else "old",)


@pytest.mark.parametrize("ignores_session", [True, False])
def test_an_async_commit_raises_too_unless_the_session_has_closed(peers, ignores_session):
    cache, engine = peers.cache("c", pickle=True), create_async_engine("sqlite+aiosqlite://")

    @cache.cached(ignore=["db"])
    async def by_argument(db):
        return await db.get(Author, 1)

    async def rename(end):
        async with AsyncSession(engine) as db:
            author = await (by_argument(db) if ignores_session else cache.aget_or_load("a", lambda: db.get(Author, 1)))
            author.name = "new"
            await end(db)

    async def main():
        async with engine.begin() as connection:
            await connection.run_sync(Base.metadata.create_all)
            await connection.execute(sa.insert(Author).values(id=1))
        await rename(AsyncSession.rollback)
        await rename(lambda _: asyncio.sleep(0))
        async with AsyncSession(engine) as db:
            await db.commit()
        with pytest.raises(DetachedInstanceError):
            await rename(AsyncSession.commit)
        await engine.dispose()

    asyncio.run(main())


def test_an_edit_reaches_each_commit_of_its_request_and_none_of_the_next(hit, db):
    with RequestAge():
        in_other_context(setattr, hit, "name", "new")
        with pytest.raises(DetachedInstanceError):
            in_other_context(db.commit)
        hit.name = "shown"
    db.commit()


def test_an_edit_raises_at_once_in_a_thread_whose_commit_could_not_find_it(hit):
    with pytest.raises(DetachedInstanceError, match="middleware Transactions"):
        anyio.run(anyio.to_thread.run_sync, setattr, hit, "name", "new")
    assert hit.name == "old"


@pytest.mark.parametrize("end", ["close", "rollback", "expunge_all"])
def test_a_discarded_edit_fails_no_later_commit(hit, db, end):
    hit.name = "shown"
    getattr(db, end)()
    assert read(db, "select name from author") == ("old",)


def test_the_close_of_a_later_session_discards_no_edit(hit, db):
    hit.name = "new"
    Session(db.bind).close()
    with pytest.raises(DetachedInstanceError):
        db.commit()


# -- checked writes --------------------------------------------------------------------------------------


@pytest.fixture
def find(peers, db):
    """find(cls) -> its first row, through a function with `session=`. The session is emptied before."""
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
def test_a_checked_write_of_a_deleted_row_raises(hit, db, attach):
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
    """find_detached(cls) -> its first row, which another session has loaded."""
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


def test_a_bulk_save_of_all_columns_checks_the_unedited_ones_too(hit, db):
    write(db, "update author set name = 'newer'")
    hit.details = {"a": 1}
    with pytest.raises(StaleDataError, match="newer change of name"):
        db.bulk_save_objects([hit], update_changed_only=False)
    db.bulk_save_objects([hit])
    assert read(db, "select name, details from author") == ("newer", '{"a": 1}')


def test_the_commit_raises_for_a_relation_that_a_bulk_save_has_left_out(hit, db):
    hit.posts.append(Post(id=2))
    db.bulk_save_objects([hit])
    pytest.raises(DetachedInstanceError, db.commit)
