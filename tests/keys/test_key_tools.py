"""Any change of a record's client, connection or helper counts in its key, and mere use does not."""

import asyncio
import concurrent.futures
import contextvars
import dataclasses
import decimal
import http.server
import os
import queue
import socket
import sqlite3
import textwrap
import threading
from unittest import mock

import boto3
import httpx
import jinja2
import markdown
import markdown_it
import psycopg
import psycopg_pool
import pymongo
import pytest
import redis
import requests
import sqlalchemy.orm

import peerage

quick = pytest.mark.quick


@pytest.fixture
def key(cache):
    return cache.cached(lambda record: None).key


MAKERS = []


@dataclasses.dataclass
class Equipped:
    def __post_init__(self):
        self.tool = MAKERS.pop()()


def record_of(make):
    MAKERS.append(make)
    return Equipped()


def replaced(record, tool):
    record.tool = tool
    return record


def setting(name, value):
    return lambda tool: setattr(tool, name, value)


def check(key, make, use, change):
    used, changed = record_of(make), record_of(make)
    before = key(used)
    assert key(changed) == before
    use(used.tool)
    change(changed.tool)
    assert key(used) == before != key(changed) == key(changed)
    return used.tool, changed.tool


def select(db):
    assert db.execute(sqlalchemy.text("select 1")).scalar() == 1


def templates():
    return jinja2.Environment(loader=jinja2.DictLoader({"page": "{{ 1 }}"}))


@quick
@pytest.mark.parametrize(
    "make, use, change",
    [
        (markdown_it.MarkdownIt, lambda md: md.render("*a*"), lambda md: md.disable("emphasis")),
        (markdown_it.MarkdownIt, lambda md: md.render("*a*"), lambda md: md.add_render_rule("text", lambda *_: "")),
        pytest.param(
            markdown.Markdown,
            lambda md: md.convert("*a* <b>c</b>"),
            lambda md: md.inlinePatterns.deregister("link"),
            marks=pytest.mark.skipif(markdown.__version_info__ >= (3, 11, 5), reason="a use changes its private state"),
        ),
        (templates, lambda pages: pages.get_template("page").render(), setting("trim_blocks", True)),
        (templates, lambda pages: pages.get_template("page"), lambda pages: pages.add_extension("jinja2.ext.do")),
        (textwrap.TextWrapper, lambda wrapper: wrapper.wrap("a b"), setting("width", 3)),
        (decimal.Context, repr, setting("prec", 3)),
        (threading.local, repr, setting("visitor", "ann")),
        (lambda: contextvars.ContextVar("visitor"), repr, lambda variable: variable.set("ann")),
        (threading.Event, lambda event: event.wait(0), threading.Event.set),
        (asyncio.Event, repr, asyncio.Event.set),
        (queue.Queue, lambda jobs: (jobs.put(1), jobs.get()), lambda jobs: jobs.put(1)),
        (asyncio.Queue, lambda jobs: (jobs.put_nowait(1), jobs.get_nowait()), lambda jobs: jobs.put_nowait(1)),
    ],
)
def test_a_helper(key, make, use, change):
    check(key, make, use, change)


@quick
def test_a_changed_helper_gets_its_own_result(cache):
    render = cache.cached(lambda record: record.tool.renderInline("*a*"))
    plain, strict = record_of(markdown_it.MarkdownIt), record_of(markdown_it.MarkdownIt)
    strict.tool.disable("emphasis")
    assert [render(plain), render(strict), render.lookup(plain).tier] == ["<em>a</em>", "*a*", "local"]


@quick
def test_a_helper_whose_use_may_change_its_key_gives_right_results(cache):
    render = cache.cached(lambda record: record.tool.convert("[a](b)"))
    plain, strict = record_of(markdown.Markdown), record_of(markdown.Markdown)
    strict.tool.inlinePatterns.deregister("link")
    assert [render(record) for record in (plain, strict) * 2] == ['<p><a href="b">a</a></p>', "<p>[a](b)</p>"] * 2
    assert render.lookup(record_of(markdown.Markdown)).tier == "local"


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


@pytest.fixture
def site(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@quick
@pytest.mark.parametrize(
    "make, change",
    [
        (requests.Session, setting("verify", False)),
        (requests.Session, setting("tenant", 7)),
        (requests.Session, lambda session: session.hooks["response"].append(print)),
        (requests.Session, lambda session: session.headers.update({"User-Agent": "phone"})),
        (httpx.Client, setting("follow_redirects", True)),
    ],
)
def test_a_client_of_http(key, site, make, change):
    for client in check(key, make, lambda client: client.get(site), change):
        client.close()


@quick
@pytest.mark.parametrize(
    "change",
    [
        lambda session: session.info.update(tenant=7),
        setting("tenant", 7),
        lambda session: session.bind.update_execution_options(schema_translate_map={None: "other"}),
        lambda session: sqlalchemy.event.listen(session.bind, "connect", lambda *_: None),
        lambda session: sqlalchemy.event.listen(session, "do_orm_execute", lambda _: None),
    ],
)
def test_a_session_of_sqlalchemy(key, tmp_path, change):
    def make():
        engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/a", poolclass=sqlalchemy.NullPool)
        return sqlalchemy.orm.Session(engine)

    for session in check(key, make, select, change):
        session.close()


def storage(user="ann"):
    login = {"aws_access_key_id": user, "aws_secret_access_key": "secret"}
    return boto3.client("s3", "here", endpoint_url="http://127.0.0.1", **login)


@quick
@pytest.mark.parametrize(
    "make, listen",
    [
        (storage, lambda client, hook: client.meta.events.register("before-call.s3.GetObject", hook)),
        (sqlalchemy.orm.sessionmaker, lambda maker, hook: sqlalchemy.event.listen(maker, "do_orm_execute", hook)),
        (
            lambda: sqlalchemy.create_engine("sqlite://").execution_options(shop=1),
            lambda engine, hook: sqlalchemy.event.listen(engine, "begin", hook),
        ),
    ],
)
def test_listeners_count(key, make, listen):
    records = [record_of(make) for _ in range(3)]
    for record, name in zip(records, ("ann", "ann", "bob"), strict=True):
        listen(record.tool, lambda *_, visitor=name, **__: visitor)
    assert key(records[0]) == key(records[1]) != key(records[2])


@quick
def test_temporary_tables_of_sqlite_count(key, tmp_path):
    for db in check(
        key,
        lambda: sqlite3.connect(tmp_path / "db"),
        lambda db: db.execute("select 1"),
        lambda db: db.execute("create temp table cart (item)"),
    ):
        db.close()


@quick
@pytest.mark.parametrize(
    "make",
    [
        lambda name: sqlite3.connect(name),
        lambda name: sqlite3.connect(name).cursor(),
        lambda name: sqlalchemy.create_engine(f"sqlite:///{name}"),
        lambda name: redis.Redis(unix_socket_path=name),
        lambda name: sqlalchemy.create_engine(
            "postgresql+psycopg://", connect_args={"options": f"-csearch_path={name}"}
        ),
        lambda name: pymongo.MongoClient("127.0.0.1", username=name, password="secret", connect=False),
        lambda name: pymongo.MongoClient("127.0.0.1", connect=False).shop[name],
        lambda name: psycopg_pool.ConnectionPool(f"dbname={name}", open=False),
        storage,
        peerage.cache,
        peerage.bus,
        lambda name: redis.Sentinel([(name, 1)]).master_for("shop"),
    ],
)
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_client_counts_by_what_it_is_connected_to(key, tmp_path, monkeypatch, make):
    monkeypatch.chdir(tmp_path)
    first, second, third = (record_of(lambda: make("ann")) for _ in range(3))
    assert key(first) == key(second) != key(replaced(third, make("bob")))


def test_a_client_of_redis(key, servers):
    url = servers("redis").url
    clients = check(
        key,
        lambda: redis.from_url(url),
        lambda client: client.get("a"),
        lambda client: client.set_response_callback("GET", str),
    )
    for client in clients:
        client.close()


def test_connections_to_postgresql(key, servers):
    server = servers("postgresql")
    for driver in psycopg, pytest.importorskip("psycopg2"):
        for opened in (lambda db: db), (lambda db: db.cursor()):
            links = [driver.connect(server.url, options=f"-csearch_path={name}") for name in ("ann", "ann", "bob")]
            used, same, other = (record_of(lambda db=db, tool=opened: tool(db)) for db in links)
            links[0].cursor().execute("select 1")
            assert key(used) == key(same) != key(other)
            for link in links:
                link.close()


@quick
@pytest.mark.parametrize("make", [socket.socket, mock.MagicMock])
def test_an_unknown_connection_equals_only_itself(key, caplog, make):
    first, other = record_of(make), record_of(make)
    assert key(first) == key(first) != key(other)
    assert f"holds a {make.__name__}, which has no key" in caplog.text
    first.tool.close(), other.tool.close()


@quick
def test_a_future_counts_by_its_result(key):
    ann, again, bob = records = [record_of(concurrent.futures.Future) for _ in range(3)]
    assert key(ann) != key(ann)
    for record, name in zip(records, ("ann", "ann", "bob"), strict=True):
        record.tool.set_result(name)
    assert key(ann) == key(again) != key(bob)


@quick
def test_a_file_counts_by_its_contents_and_position(key, tmp_path):
    (path := tmp_path / "rows").write_text("a\nb\n")
    with path.open("rb") as file, path.open("rb") as other:
        first, second = record_of(lambda: file), record_of(lambda: other)
        keys = {key(first), key(second)}
        other.readline()
        keys.add(key(second))
        status = path.stat()
        path.write_text("c\nd\n")
        os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
        assert len({*keys, key(first)}) == 3


SHARED = {"rows": (row for row in "abc"), "token": "ann"}


@dataclasses.dataclass
class OfModule:
    def __post_init__(self):
        self.tools = [SHARED]


@quick
def test_a_variable_of_the_module_counts_as_far_as_it_can_be_read(key, monkeypatch):
    before = key(OfModule())
    assert key(OfModule()) == before
    monkeypatch.setitem(SHARED, "token", "bob")
    assert key(OfModule()) != before


@quick
def test_a_helper_that_is_too_large_is_read_only_once(key):
    class Counted:
        reads = 0

        def __cache_key__(self):
            Counted.reads += 1

    record = record_of(lambda: markdown_it.MarkdownIt(options_update={"rows": [Counted(), *[bytes(1 << 20)] * 300]}))
    assert key(record) != key(record) and Counted.reads == 1
