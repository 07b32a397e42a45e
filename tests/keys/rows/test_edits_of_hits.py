"""An edit of a cached row of SQLAlchemy is saved, or raises."""

import pytest
import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.orm import Mapped, Session, mapped_column
from sqlalchemy.orm.exc import DetachedInstanceError, StaleDataError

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
