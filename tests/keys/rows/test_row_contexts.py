"""The key of a SQLAlchemy row covers its database and all that affects its later loads, even if the row is a record."""

import asyncio
import dataclasses
import inspect
import itertools

import pytest
import sqlalchemy as sa
import sqlmodel
from sqlalchemy import orm
from sqlalchemy.orm import Mapped, Session, mapped_column, relationship

from peerage._databases.keys import arguments

TENANTS = "north", "south"


class Base(orm.DeclarativeBase):
    pass


class HasState:
    state = sa.Column(sa.String, nullable=False)


class Post(HasState, Base):
    __tablename__ = "post"
    id: Mapped[int] = mapped_column(primary_key=True)
    blog_id: Mapped[int | None] = mapped_column(sa.ForeignKey("blog.id"))


class Blog(Base):
    __tablename__ = "blog"
    id: Mapped[int] = mapped_column(primary_key=True)
    rank: Mapped[int] = mapped_column(default=1)
    posts: Mapped[list[Post]] = relationship(order_by=Post.id)
    stream: orm.DynamicMapped[Post] = relationship(overlaps="posts")


class Site(Base):
    __tablename__ = "site"
    id: Mapped[int] = mapped_column(sa.ForeignKey(Blog.id), primary_key=True)
    blog: Mapped[Blog] = relationship()


class Records(orm.MappedAsDataclass, orm.DeclarativeBase):
    pass


class DataPost(Records):
    __tablename__ = "post"
    id: Mapped[int] = mapped_column(primary_key=True)
    state: Mapped[str] = mapped_column(default=None, nullable=False)
    blog_id: Mapped[int | None] = mapped_column(sa.ForeignKey("blog.id"), default=None)


class DataBlog(Records):
    __tablename__ = "blog"
    id: Mapped[int] = mapped_column(primary_key=True)
    rank: Mapped[int] = mapped_column(default=None)
    posts: Mapped[list[DataPost]] = relationship(default_factory=list, order_by=DataPost.id)


class Model(sqlmodel.SQLModel, registry=orm.registry()):
    metadata = sa.MetaData()


class ModelPost(Model, table=True):
    __tablename__ = "post"
    id: int = sqlmodel.Field(primary_key=True)
    state: str
    blog_id: int | None = sqlmodel.Field(default=None, foreign_key="blog.id")


class ModelBlog(Model, table=True):
    __tablename__ = "blog"
    id: int = sqlmodel.Field(primary_key=True)
    rank: int
    posts: list[ModelPost] = sqlmodel.Relationship()
    stream: list[ModelPost] = sqlmodel.Relationship(sa_relationship_kwargs={"lazy": "dynamic", "overlaps": "posts"})


POSTS = {Blog: Post, DataBlog: DataPost, ModelBlog: ModelPost}
all_kinds = pytest.mark.parametrize("model", POSTS)
records = pytest.mark.parametrize("model", [DataBlog, ModelBlog])


@pytest.fixture
def engines(tmp_path):
    """Each tenant has the same two blogs. The first blog's posts have the states "public", "draft" and the tenant."""
    made = [sa.create_engine(f"sqlite:///{tmp_path}/{tenant}", poolclass=sa.NullPool) for tenant in TENANTS]
    for tenant, engine in zip(TENANTS, made, strict=True):
        Base.metadata.create_all(engine)
        with Session(engine) as db, db.begin():
            posts = [Post(id=pk, state=state) for pk, state in enumerate(("public", "draft", tenant), 1)]
            db.add_all([Site(blog=Blog(id=1, posts=posts)), Blog(id=2)])
    return made


@pytest.fixture
def session(engines, stack):
    return lambda bind=engines[0], **options: stack.enter_context(Session(bind, **options))


@pytest.fixture
def read(cache):
    """Evaluates an expression of a row, and returns its value and whether the function ran."""
    cached = cache.cached(lambda row, what: eval(what))

    def read(row, what="[post.state for post in row.posts]"):
        value, tier, *_ = cached.lookup(row, what)
        return value, tier == "load"

    return read


TENANT = "orm.object_session(row).scalar(sa.select(Post.state).where(Post.id == 3))"


# -- databases and schemas -------------------------------------------------------------------------------


@all_kinds
def test_rows_of_two_databases_share_nothing(engines, session, read, model):
    found = [read(session(engine).get(model, 2), TENANT) for engine in engines * 2]
    assert found == [("north", True), ("south", True), ("north", False), ("south", False)]


@all_kinds
@pytest.mark.parametrize("place", ["engine", "connection", "savepoint", "session"])
def test_rows_of_two_schemas_share_nothing(engines, session, read, tmp_path, model, place):
    if place == "session" and "execution_options" not in inspect.signature(Session).parameters:
        pytest.skip("from SQLAlchemy 2.1 on")
    shared = sa.create_engine("sqlite://", poolclass=sa.NullPool)

    @sa.event.listens_for(shared, "connect")
    def attach(connection, _):
        for tenant in TENANTS:
            connection.execute(f"ATTACH ? AS {tenant}", [f"{tmp_path}/{tenant}"])

    def blog(tenant):
        options = {"schema_translate_map": {None: tenant}}
        if place in ("engine", "session"):
            db = (
                session(shared.execution_options(**options))
                if place == "engine"
                else session(shared, execution_options=options)
            )
        else:
            (db := session(shared)).connection(execution_options=options)
        row = db.get(model, 2)
        if place == "savepoint":
            db.begin_nested()
        return row

    found = [read(blog(tenant), TENANT) for tenant in TENANTS * 2]
    assert found == [("north", True), ("south", True), ("north", False), ("south", False)]


def test_a_constructed_row_shares_no_result_with_a_loaded_one_and_the_log_says_so(session, read, caplog):
    arguments._announce_context.cache_clear()
    with caplog.at_level("INFO", "peerage"):
        found = [read(row, "len(row.posts)") for row in (ModelBlog(id=1, rank=1), session().get(ModelBlog, 1))]
    assert found == [(0, True), (3, True)] and caplog.text.count("Rows of ModelBlog with equal fields") == 1


@all_kinds
def test_a_session_that_takes_turns_among_replicas_is_not_asked_again(engines, read, model):
    turns, used = itertools.cycle(engines), []

    class Routing(Session):
        def get_bind(self, *args, **kwargs):
            used.append(next(turns))
            return used[-1]

    for _ in range(4):
        with Routing() as db:
            read(db.get(orm.class_mapper(POSTS[model]), 1), "row.state")
    assert used == engines * 2


# -- filters ---------------------------------------------------------------------------------------------

FILTERS = {
    "criteria": lambda blog, post, state: orm.with_loader_criteria(post, post.state == state),
    "a lambda": lambda blog, post, state: orm.with_loader_criteria(post, lambda cls: cls.state == state),
    "and_": lambda blog, post, state: orm.lazyload(blog.posts.and_(post.state == state)),
    "a list": lambda blog, post, state: orm.with_loader_criteria(post, post.state.in_([state])),
    "text": lambda blog, post, state: orm.lazyload(blog.posts.and_(sa.literal_column("state") == sa.text(repr(state)))),
}


@pytest.mark.parametrize("model", [Blog, ModelBlog])
@pytest.mark.parametrize("kind", FILTERS)
def test_a_filter_for_later_loads_counts_with_its_parameters(session, read, model, kind):
    def blog(state):
        options = [FILTERS[kind](model, POSTS[model], state)] if state else []
        return session().scalars(sa.select(model).where(model.id == 1).options(*options)).one()

    expected = [["public", "draft", "north"], ["draft"], ["public"]]
    for has_run in True, False:
        assert [read(blog(state)) for state in (None, "draft", "public")] == [(each, has_run) for each in expected]


def test_lambdas_for_a_mixin_count_with_their_constants(session, read):
    options = [
        orm.with_loader_criteria(HasState, lambda cls: cls.state == "draft", include_aliases=True),
        orm.with_loader_criteria(HasState, lambda cls: cls.state == "public", include_aliases=True),
    ]
    found = [read(session().get(Blog, 1, options=[option])) for option in options * 2]
    assert found == [(["draft"], True), (["public"], True), (["draft"], False), (["public"], False)]


def test_options_for_the_relationships_of_a_related_row_count(session, read):
    def site(*options):
        row = session().get(Site, 1, options=[orm.defaultload(Site.blog).options(*options)])
        return read(row, "len(row.blog.posts)")

    filtered = orm.selectinload(Blog.posts.and_(Post.id > 1))
    assert [site(), site(filtered), site(filtered)] == [(3, True), (2, True), (2, False)]
    if hasattr(orm, "noload"):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("warnings.warn", lambda *_, **__: None)  # SQLAlchemy 2.1 deprecates `noload`
            assert site(orm.noload(Blog.posts)) == (0, True)


def test_the_payload_of_an_applications_option_counts(session, read):
    class Only(orm.UserDefinedOption):
        propagate_to_loaders = True

    def add_filter(execution):
        for option in execution.user_defined_options if execution.is_relationship_load else ():
            execution.statement = execution.statement.where(Post.state == option.payload)

    found = []
    for state in "draft", "public", "draft":
        sa.event.listen(db := session(), "do_orm_execute", add_filter)
        found.append(read(db.get(Blog, 1, options=[Only(state)])))
    assert found == [(["draft"], True), (["public"], True), (["draft"], False)]


def test_a_row_that_has_nothing_to_load_is_not_split_by_filters(session, read):
    options = [[orm.with_loader_criteria(Post, Post.id < most)] for most in (5, 6)]
    rows = [session().get(Post, 1, options=each) for each in ([], *options)]
    assert [read(row, "row.state")[1] for row in rows] == [True, False, False]


@pytest.mark.parametrize("model", [Blog, ModelBlog])
def test_changes_of_a_dynamic_relationship_count(session, read, model):
    def states(row):
        return read(row, "sorted(post.state for post in row.stream)")

    def new(state):
        return POSTS[model](id=9, state=state)

    assert [states(model(id=5, rank=1, stream=[new(state)])) for state in "aba"] == [
        (["a"], True),
        (["b"], True),
        (["a"], False),
    ]
    for state in "ab":
        row = (db := session()).get(model, 2)
        row.stream.append(new(state))
        assert states(row) == ([state], True)
        db.rollback()
    for pk, left in (1, ["draft", "north"]), (2, ["north", "public"]):
        row = (db := session()).get(model, 1)
        row.stream.remove(db.get(POSTS[model], pk))
        assert states(row) == (left, True)
        db.rollback()


# -- records ---------------------------------------------------------------------------------------------


@dataclasses.dataclass
class Page:
    blogs: list


def counting(decorate):
    """Return a cached function of one argument, whose result is the number of the run that has computed it."""
    runs = itertools.count(1)
    return decorate(lambda row: next(runs))


@records
@pytest.mark.parametrize("options", [{}, {"channel": "blogs"}, {"tags": list("abcde")}, {"vary": lambda: "cs"}])
@pytest.mark.parametrize("wrap", [lambda row: row, lambda row: Page([row])])
def test_a_primary_key_invalidates_all_versions_of_a_record_and_no_other_row(peers, session, model, options, wrap):
    vary = options.get("vary", ())
    number = counting(peers.cache(ttl="1h", vary=vary).cached(**({} if vary else options), name="number"))
    rows = [session().get(model, pk) for pk in (1, 1, 2)]
    rows[1].posts[:], rows[1].rank = rows[1].posts, 5
    assert [number(wrap(row)) for row in rows * 2] == [1, 2, 3] * 2
    number.invalidate(wrap(model(id=1)))
    assert [number(wrap(row)) for row in rows] == [4, 5, 3]
    asyncio.run(number.ainvalidate(wrap(rows[1])))  # a reverted edit finds no outdated result
    assert [number(wrap(row)) for row in rows] == [6, 7, 3]


@records
def test_without_room_for_the_hidden_tag_a_row_invalidates_all_results(cache, session, model):
    number = counting(cache.cached(tags=list("abcdef")))
    rows = [session().get(model, pk) for pk in (1, 2)]
    assert list(map(number, rows * 2)) == [1, 2] * 2
    number.invalidate(rows[0])
    assert list(map(number, rows)) == [3, 4]
    number.invalidate(model(id=1))
    assert list(map(number, rows)) == [5, 6]


def test_unsaved_records_are_invalidated_one_by_one(cache):
    number, rows = counting(cache.cached), [ModelBlog(rank=rank) for rank in (1, 2)]
    assert list(map(number, rows)) == [1, 2]
    number.invalidate(rows[0])
    assert list(map(number, rows)) == [3, 2]


@records
def test_lists_of_ids_beside_a_record(peers, engines, session, model):
    runs = []

    # Otherwise the sessions that are open during an invalidation would bypass all results.
    @peers.cache(transactions=False).cached_many
    def states(ids, blog):
        runs.append(ids)
        return {pk: orm.object_session(blog).get(Post, pk).state for pk in ids}

    for _ in range(2):
        assert [states([1, 3], session(engine).get(model, 2))[3] for engine in engines] == list(TENANTS)
    states.invalidate([3], model(id=2))
    states([1, 3], session().get(model, 2))
    asyncio.run(states.ainvalidate([1], model(id=2)))
    states([1, 3], session().get(model, 2))
    assert runs == [[1, 3], [1, 3], [3], [1]]


@records
@pytest.mark.parametrize("is_expired", [False, True])
def test_neither_a_key_nor_an_invalidation_flushes(peers, session, model, is_expired):
    number, db = counting(peers.cache(transactions=False).cached), session()
    row, other = db.get(model, 1), session().get(model, 2)
    assert [number(other), number(session().get(model, 1))] == [1, 2]
    if is_expired:
        db.commit()
    db.add(half_filled := POSTS[model](id=9))
    number(row)
    number.invalidate(row)
    assert half_filled in db.new and number(other) == 1 and number(session().get(model, 1)) > 2


def test_a_dataclass_still_counts_by_the_relationships_among_its_fields(engines, session, read):
    def add_post(pk):
        with Session(engines[0]) as db, db.begin():
            db.add(Post(id=pk, state="new", blog_id=2))

    def count(*, is_dirty):
        row = (db := session()).get(DataBlog, 2)
        db.add_all([Blog(id=9)] * is_dirty)
        found = read(row, "len(row.posts)")
        db.rollback()
        return found

    assert [count(is_dirty=False), count(is_dirty=False), count(is_dirty=True)] == [(0, True), (0, False), (0, True)]
    add_post(7)
    assert [count(is_dirty=True), count(is_dirty=False)] == [(1, True), (1, True)]


@records
def test_an_expired_record_of_a_clean_session_still_hits(session, read, model):
    row = (db := session()).get(model, 1)
    assert read(row, "row.rank") == (1, True)
    db.commit()
    assert read(row, "row.rank") == (1, False)
