"""Tells `held.py` how to read locks, clients and connections, so that a changed setting counts and mere use does not.

Tables name a class by its package and its name, and hold for its subclasses too.
"""

from __future__ import annotations

import contextlib
import functools
import io
import operator
import os
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ..._values.modules import package_of
from .constructors import assigned
from .held_parts import own_attributes

Name = tuple[str, str]
Parts = Callable[[Any], Any]

RUNTIME_PACKAGES = {
    "_asyncio",
    "_thread",
    "anyio",
    "asyncio",
    "concurrent",
    "gevent",
    "multiprocessing",
    "threading",
    "trio",
    "uvloop",
}
LOCKS = re.compile(r"(?i)(Lock|Semaphore|Condition|Barrier|Limiter|Executor|Loop|Thread|Timer|Handle)$")
CONNECTIONS = re.compile(r"(?i)(Channel|Client|Connection|Engine|Pool|Session|Socket|Transport)$")
# Cookies of load balancers, which may change with each response.
BALANCER_COOKIES = re.compile("AWSALB|AWSELB|ARRAffinity|__cf|_cfuvid")
SAME_AS = {"httpcore2": "httpcore", "httpx2": "httpx"}  # these packages have the same classes as another one
FILE_BYTES_MAX = 1 << 20  # a larger file counts by the time of its last change


def _of_cookies(jar: Any) -> Any:
    return [
        (cookie.name, cookie.value, cookie.domain, cookie.path)
        for cookie in jar
        if not BALANCER_COOKIES.match(cookie.name)
    ]


def _of_aiohttp_cookies(jar: Any) -> Any:
    return [
        (cookie.key, cookie.value, cookie["domain"], cookie["path"])
        for cookie in jar
        if not BALANCER_COOKIES.match(cookie.key)
    ]


def _of_file(file: Any) -> Any:
    """Return the parts that represent an open file: its contents and position, or only the name of a write-only
    file."""
    file = getattr(file, "_file", file)  # `fileno` would move a spooled file to disk
    if file.closed or not file.readable():
        return file.closed, getattr(file, "name", None)
    file.flush()
    buffer = getattr(file, "buffer", file)
    if isinstance(buffer, io.BytesIO):
        return buffer, file.tell()
    status = os.fstat(file.fileno())
    position = file.tell()
    if status.st_size > FILE_BYTES_MAX:
        return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, position
    return os.pread(file.fileno(), status.st_size, 0), position, getattr(file, "encoding", None)


def _of_sqlite(db: Any) -> Any:
    """Return the parts that represent an SQLite connection.

    They include the contents of temporary tables and of databases in memory, which belong to this connection alone.
    """
    try:
        changes = db.total_changes
    except db.ProgrammingError:  # the connection is closed
        return None
    cursor = db.cursor()
    cursor.row_factory = None
    files = [row[1:] for row in cursor.execute("pragma database_list").fetchall()]
    in_memory = [
        name
        for name, file in files
        if not file and cursor.execute('pragma "{}".page_count'.format(name.replace('"', '""'))).fetchall()[0][0]
    ]
    if hasattr(db, "serialize"):
        contents = [db.serialize(name=name) for name in in_memory]
    else:  # Python 3.10 can dump only the main database
        contents = ["".join(db.iterdump()) if name == "main" else changes for name in in_memory]
    return [row for row in files if row[1]], contents, db.in_transaction and changes, db.row_factory, db.text_factory


def _of_postgres(db: Any) -> Any:
    address = None
    if not db.closed:
        address = operator.attrgetter("host", "port", "dbname", "user", "options")(db.info)
    return address, getattr(db, "row_factory", None), db.cursor_factory


def _of_redis_pool(pool: Any) -> Any:
    """Return the parts that represent a Redis pool, without the handlers and placeholders that it adds to its
    options."""
    options = {
        name: value
        for name, value in pool.connection_kwargs.items()
        if type(value) is not object and not name.endswith(("_handler", "_registry", "_pool"))
    }
    sentinels = getattr(getattr(pool, "sentinel_manager", None), "sentinels", ())  # their order changes with use
    service = getattr(pool, "service_name", None), getattr(pool, "is_master", None), set(sentinels)
    return pool.connection_class, options, service


def _listeners(events: Any) -> Any:
    names = getattr(events, "local", events)._event_names  # a connection joins its own with those of its engine
    found = {name: list(getattr(events, name)) for name in names}
    return {name: listeners for name, listeners in found.items() if listeners}


def _of_engine(engine: Any) -> Any:
    on_connect = [
        listener for listener in engine.pool.dispatch.connect if not listener.__module__.startswith("sqlalchemy.")
    ]
    return (
        engine.url.render_as_string(False),
        dict(engine.get_execution_options()),
        engine.pool._creator,
        on_connect,
        list(engine.pool.dispatch.checkout),
        _listeners(engine.dispatch),
    )


def _of_orm_session(session: Any) -> Any:
    changes = [*session.new], [*session.dirty], [*session.deleted]
    options = getattr(session, "execution_options", None)
    binds = session.binds if hasattr(session, "binds") else session._Session__binds  # before SQLAlchemy 2.1
    return session.bind, dict(binds), dict(session.info), changes, options, _listeners(session.dispatch)


def _of_session_maker(maker: Any) -> Any:
    events = maker.class_.dispatch
    listeners = [list(getattr(events, name)._clslevel.get(maker.class_, ())) for name in events._event_names]
    return maker.kw, maker.class_.__bases__, listeners


def _of_boto(client: Any) -> Any:
    meta = client.meta
    login = client._request_signer._credentials
    handlers = []
    pending = [("", meta.events._emitter._handlers._root)]
    while pending:
        event, node = pending.pop()
        handlers += [
            (event, handler) for group in node["values"] or () for handler in group if not _is_of_boto(handler)
        ]
        pending += [(f"{event}.{name}", child) for name, child in node["children"].items()]
    user = getattr(login, "_access_key", None) or getattr(login, "access_key", None)  # `access_key` may refresh it
    return meta.endpoint_url, meta.region_name, meta.config, user, handlers


def _is_of_boto(handler: Any) -> bool:
    return str(getattr(getattr(handler, "func", handler), "__module__", "")).startswith(("boto3.", "botocore."))


def _of_future(future: Any) -> Any:
    """Return the result of a finished future. Raise LookupError for a pending one, which has no key."""
    if not future.done():
        raise LookupError
    return future.result()


def _of_variable(variable: Any) -> Any:
    with contextlib.suppress(LookupError):
        return variable.name, variable.get()
    return variable.name


def _nothing(_: Any) -> None: ...


# These attributes are ignored: they change when the object is used, and have no effect on what it does next.
TRANSIENT: dict[Name, set[str]] = {
    ("httpcore", "AsyncConnectionPool"): {"_connections", "_network_backend", "_requests"},
    ("httpcore", "ConnectionPool"): {"_connections", "_requests"},
    ("httpx", "BaseClient"): {"_state"},
    ("httpx", "Headers"): {"_encoding"},
    ("jinja2", "Environment"): {"cache"},
    ("markdown", "BlockParser"): {"root"},
    ("markdown", "InlineProcessor"): {"ancestors", "parent_map", "stashed_nodes"},
    ("markdown", "Markdown"): {"htmlStash", "lines"},
    ("markdown", "Registry"): {"_is_sorted"},
    ("markdown_it", "ParserInline"): {"terminator_re"},  # it is built from a set, so its order varies
    ("markdown_it", "Ruler"): {"__cache__"},
    ("peerage", "Names"): {"_loaded_tag", "loaded_tags"},  # they follow from its prefix
    ("requests", "HTTPAdapter"): {"proxy_manager"},
    ("urllib3", "PoolManager"): {"pools"},
}
# These functions return the parts that represent a tool. Attributes that the application has added count too.
PARTS: dict[Name, Parts] = {
    ("_asyncio", "Future"): _of_future,
    ("_contextvars", "ContextVar"): _of_variable,
    ("_io", "_IOBase"): _of_file,
    ("_thread", "_local"): _nothing,
    ("aiohttp", "BaseConnector"): lambda link: (getattr(link, "_ssl", None), getattr(link, "path", None)),
    ("aiohttp", "CookieJar"): _of_aiohttp_cookies,
    ("asyncio", "Event"): operator.methodcaller("is_set"),
    ("asyncio", "Queue"): operator.attrgetter("_queue"),
    ("botocore", "BaseClient"): _of_boto,
    ("concurrent", "Future"): _of_future,
    ("django", "BaseConnectionProxy"): lambda proxy: proxy._connections[proxy._alias],
    ("http", "CookieJar"): _of_cookies,
    ("pymongo", "MongoClient"): lambda client: (repr(client), client.options.pool_options._credentials),
    ("queue", "Queue"): operator.attrgetter("queue"),
    ("random", "SystemRandom"): _nothing,
    ("redis", "ConnectionPool"): _of_redis_pool,
    ("sqlalchemy", "Dialect"): _nothing,
    ("sqlalchemy", "sessionmaker"): _of_session_maker,
    ("sqlite3", "Connection"): _of_sqlite,
    ("tempfile", "SpooledTemporaryFile"): _of_file,
    ("tempfile", "_TemporaryFileWrapper"): _of_file,
    ("threading", "Event"): operator.methodcaller("is_set"),
}
# These functions do the same for tools with state that Python does not see, such as a transaction or a client
# certificate.
SESSIONS: dict[Name, Parts] = {
    ("django", "BaseDatabaseWrapper"): operator.attrgetter("alias", "settings_dict"),
    ("psycopg", "BaseConnection"): _of_postgres,
    ("psycopg", "BaseCursor"): operator.attrgetter("connection", "row_factory"),
    ("psycopg2", "connection"): _of_postgres,
    ("psycopg2", "cursor"): operator.attrgetter("connection"),
    ("psycopg_pool", "BasePool"): operator.attrgetter("conninfo", "kwargs", "_configure"),
    ("sqlalchemy", "Connection"): lambda db: (db.engine, dict(db.get_execution_options()), _listeners(db.dispatch)),
    ("sqlalchemy", "Engine"): _of_engine,
    ("sqlalchemy", "Session"): _of_orm_session,
    ("sqlite3", "Cursor"): operator.attrgetter("connection", "row_factory"),
    ("ssl", "SSLContext"): operator.attrgetter("check_hostname", "verify_mode"),
}


def _package(cls: type) -> str:
    name = package_of(cls)
    return SAME_AS.get(name, name)


def _listed(cls: type, table: Mapping[Name, Any]) -> Iterator[Name]:
    return filter(table.__contains__, ((_package(base), base.__name__) for base in cls.__mro__))


@functools.lru_cache(maxsize=1024)
def transient(cls: Any) -> set[str]:
    return {attribute for name in _listed(cls, TRANSIENT) for attribute in TRANSIENT[name]}


@functools.lru_cache(maxsize=1024)
def stand_in_for(cls: Any) -> Parts | None:
    name = next(_listed(cls, PARTS | SESSIONS), None)
    if name is None or issubclass(cls, io.BytesIO | io.StringIO):
        return None
    parts = (PARTS | SESSIONS)[name]
    library_bases = [base for base in cls.__mro__ if _package(base) == name[0]]
    own = {attribute for base in library_bases for attribute in (*assigned(base), *vars(base))}
    return lambda tool: (parts(tool), own_attributes(tool, own))


@functools.lru_cache(maxsize=1024)
def has_session(cls: Any) -> bool:
    return any(_listed(cls, SESSIONS))


@functools.lru_cache(maxsize=1024)
def is_lock(cls: Any) -> bool:
    """Return whether the class is a lock, thread, executor or event loop.

    These decide only when and where code runs.
    """
    return _package(cls) in RUNTIME_PACKAGES and bool(LOCKS.search(cls.__name__))


@functools.lru_cache(maxsize=1024)
def is_connection(cls: Any) -> bool:
    """Return whether the class looks like a connection, judged by its name. A mock counts as a connection."""
    return _package(cls) == "unittest" or any(CONNECTIONS.search(base.__name__) for base in cls.__mro__)
