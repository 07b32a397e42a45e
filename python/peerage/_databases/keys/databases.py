"""Returns the *address* of the database that a session, connection or engine uses. An address has no password.

Classes are recognized by their package and name, so no library is imported.
"""

from __future__ import annotations

import functools
import inspect
import os
import re
import secrets
from collections.abc import Container, Mapping, Set
from typing import Any

from ..._keys.sources import BETWEEN, Addresser

SCHEMAS = "schema_translate_map"
ADDRESS = "_peerage_address"  # the attribute that caches an engine's address
REPLICAS_MAX = 32
PASSWORD = re.compile(r"(?<=:)[^:@/\s]*(?=@)|(?<=password=)[^\s&]*")  # matches a password in a connection string
# These driver arguments choose a server, a database, a schema or a user.
CHOOSING = (
    *("host", "hostaddr", "server", "port", "unix_socket", "unix_sock", "dsn", "service", "service_name", "sid"),
    *("read_default_file", "read_default_group", "dbname", "database", "db", "catalog", "schema"),
    *("options", "search_path", "init_command", "user", "role"),
)

_replicas: dict[str, Set[str]] = {}  # the addresses of each group of replicas, by the address of each member


@functools.lru_cache(maxsize=1024)
def addresser_of(cls: type) -> Addresser | None:
    """Return the function that gives the address of this class's objects, or None if they use no database."""
    for base in cls.__mro__:
        if found := ADDRESSERS.get((str(base.__module__).partition(".")[0], base.__name__)):
            if found is _of_session and cls.get_bind.__module__ == "sqlalchemy.orm.session":  # type: ignore[attr-defined]
                return _of_plain_session
            return found
    return None


def address_of(value: object) -> str:
    """Return the address of the database that an object uses, or an empty text."""
    cls: type = type(value)
    addresser = addresser_of(cls)
    return addresser(value) if addresser else ""


def _of_plain_session(session: Any) -> str:
    """Return the address of a session's database, as `_of_session` does.

    For a session with one engine and no schemas, this takes a fifth of the time.
    """
    try:
        held = session.__dict__
        bind = engine = held["bind"]
        if (transaction := held["_transaction"]) is not None:
            if transaction._parent is not None:
                return _of_session(session)
            if connections := transaction._connections:
                bind = connections[bind][0]
        has_more = held.get("binds") or held.get("_Session__binds") or held.get("execution_options")
        if not (has_more or SCHEMAS in bind._execution_options):
            address: str = engine._peerage_address
            return address
    except (AttributeError, KeyError):  # the engine has no cached address yet, or the session has no engine
        pass
    return _of_session(session)


def _of_session(session: Any) -> str:
    """Return the addresses of all binds of a session. A custom `get_bind` may choose a bind by the tenant."""
    connections = getattr(session.get_transaction(), "_connections", {})  # keyed by connection and by engine
    library = type(session).get_bind.__module__
    if library in ("sqlalchemy.orm.session", "sqlalchemy.ext.horizontal_shard"):
        binds = [session.bind, *vars(session).get("_ShardedSession__shards", {}).values()]
    elif library == "flask_sqlalchemy.session":
        binds = [*session._db.engines.values()]
    else:
        binds = [_routed_bind(session, connections)]
    binds += (vars(session).get("binds") or vars(session).get("_Session__binds") or {}).values()
    if connections:  # connections may have other schemas than their engines
        binds = [connections.get(bind, (bind,))[0] for bind in binds]
    options = getattr(session, "execution_options", None) or {}
    between = (
        " " if library == "sqlalchemy.ext.horizontal_shard" else BETWEEN
    )  # a list of all shards does not say which one was chosen
    return between.join([of_bind(bind, options) for bind in binds if bind is not None])


def _routed_bind(session: Any, connections: Container[Any]) -> Any:
    """Return one bind that represents all replicas among which a session's own `get_bind` rotates.

    `get_bind` is called for whole cycles, so a round-robin router keeps its position. A connected replica is
    preferred, because its connection may have schemas. Otherwise the replica with the lowest address is returned."""
    first, bind = session.get_bind(), session.get_bind()
    if bind is first:
        return first
    replicas = {of_bind(first): first}
    while (address := of_bind(bind)) not in replicas and len(replicas) < REPLICAS_MAX:
        replicas[address] = bind
        bind = session.get_bind()
    group = {each for address in replicas for each in replicas_of(address)}
    if len(group) < REPLICAS_MAX:
        _replicas.update(dict.fromkeys(group, group))
    for _ in range(len(replicas) - 1):  # the repeated answer has begun a second round
        session.get_bind()
    return replicas[min(replicas, key=lambda address: (replicas[address] not in connections, address))]


def replicas_of(address: str) -> Set[str]:
    """Return this address, and those of the replicas among which a session has rotated with it."""
    return _replicas.get(address) or {address}


def of_bind(bind: Any, options: Mapping[str, Any] | None = None) -> str:
    """Return the address of SQLAlchemy's engine or connection, with its schemas or those of these options."""
    address = of_engine(bind.engine)
    if schemas := (options and options.get(SCHEMAS)) or bind.get_execution_options().get(SCHEMAS):
        pairs = [str(pair) for pair in schemas.items() if pair[0] != "_none"]  # the first statement adds that name
        return f"{address} {sorted(pairs)}"
    return address


def of_engine(engine: Any) -> str:
    """Return the address of an engine, without any schemas."""
    address: str | None
    if (address := vars(engine).get(ADDRESS)) is None:
        url = engine.url
        shown: str = url.difference_update_query(["password"]).render_as_string(hide_password=True)
        address = shown.partition("://")[2] + _of_connect_args(engine)
        if url.get_backend_name() == "sqlite" and url.database in (None, "", ":memory:"):
            address += _random_name(engine)
        vars(engine)[ADDRESS] = address
    return address


def _random_name(engine: Any) -> str:
    """Return a name for a database that has no address. Engines that are made by `execution_options` share it."""
    while "_proxied" in vars(engine):
        engine = engine._proxied
    name: str = vars(engine).setdefault("_peerage_name", secrets.token_hex(8))
    return name


def _of_connect_args(engine: Any) -> str:
    """Return the `connect_args` that choose an engine's data. Only the closure of the pool's creator has them."""
    creator = getattr(engine.pool, "_creator", None)
    # The application's own creator may connect to any database.
    if getattr(creator, "__module__", "") != "sqlalchemy.engine.create":
        return f" creator={_random_name(engine)}"
    given = inspect.getclosurevars(creator).nonlocals.get("cparams", {})  # type: ignore[arg-type]
    url = engine.url  # the dialect could translate the URL, but may warn or log in while it does
    of_url = {"host": url.host, "port": url.port, "user": url.username}
    of_url |= dict.fromkeys(("dbname", "database", "db"), url.database) | dict(url.query)
    given = {**given, **(given.get("server_settings") or {})}
    chosen = [f" {name}={given[name]}" for name in CHOOSING if name in given and given[name] != of_url.get(name)]
    return PASSWORD.sub("", "".join(chosen))


def _of_django(connection: Any) -> str:
    """Return the address of Django's connection, with the schema that django-tenants has set."""
    return of_alias(connection.alias, connection.settings_dict) + str(getattr(connection, "schema_name", ""))


def of_alias(alias: str, settings: Mapping[str, Any]) -> str:
    """Return the address of an entry in Django's DATABASES."""
    options = settings.get("OPTIONS", {})
    parts = [settings.get(name, "") for name in ("USER", "HOST", "PORT", "NAME")]
    parts += [options.get(name) for name in ("options", "service", "read_default_file")]
    if settings.get("NAME") == ":memory:":
        parts += [alias, os.getpid()]
    return f"{parts} "


def _of_sqlite(connection: Any) -> str:
    import sqlite3

    cursor = sqlite3.Cursor(connection)  # this cursor does not use the connection's `row_factory`
    path = cursor.execute("pragma database_list").fetchall()[0][2]
    return os.fsdecode(path) or f"memory {os.getpid()} {_name_of_sqlite(cursor)}"


def _name_of_sqlite(cursor: Any) -> object:
    """Return a random name for the cursor's connection. Its `id` would not do, because Python reuses ids.

    A connection takes neither attributes nor weak references, so an SQL function holds the name."""
    try:
        return cursor.execute("select peerage_name()").fetchall()[0][0]
    except cursor.connection.DatabaseError:
        name = secrets.randbits(63)
        cursor.connection.create_function("peerage_name", 0, lambda: name)
        return name


def _of_psycopg(connection: Any) -> str:
    info = connection.info
    return f"{info.user}@{info.host}:{info.port}/{info.dbname} {info.options}"


def _of_asyncpg(connection: Any) -> str:
    return f"{connection._params.user}@{connection._addr}/{connection._params.database}"


def _of_mysql(connection: Any) -> str:
    return str([getattr(connection, name, None) for name in ("user", "host", "port", "unix_socket", "db")])


def _through(attribute: str) -> Addresser:
    return lambda holder: address_of(getattr(holder, attribute))


ADDRESSERS: dict[tuple[str, str], Addresser] = {
    ("aiomysql", "Connection"): _of_mysql,
    ("asyncpg", "Connection"): _of_asyncpg,
    ("asyncpg", "PoolConnectionProxy"): _of_asyncpg,
    ("django", "BaseDatabaseWrapper"): _of_django,
    ("django", "ConnectionProxy"): _of_django,
    ("django", "CursorWrapper"): _through("db"),
    ("psycopg", "BaseConnection"): _of_psycopg,
    ("psycopg", "BaseCursor"): _through("connection"),
    ("psycopg2", "connection"): _of_psycopg,
    ("psycopg2", "cursor"): _through("connection"),
    ("pymysql", "Connection"): _of_mysql,
    ("pymysql", "Cursor"): _through("connection"),
    ("sqlalchemy", "AsyncConnection"): lambda connection: of_bind(connection.sync_connection or connection.sync_engine),
    ("sqlalchemy", "AsyncEngine"): _through("sync_engine"),
    ("sqlalchemy", "AsyncSession"): _through("sync_session"),
    ("sqlalchemy", "Connection"): of_bind,
    ("sqlalchemy", "Engine"): of_bind,
    ("sqlalchemy", "Session"): _of_session,
    ("sqlalchemy", "async_scoped_session"): lambda scoped: address_of(scoped()),
    ("sqlalchemy", "scoped_session"): lambda scoped: address_of(scoped()),
    ("sqlalchemy", "sessionmaker"): lambda maker: address_of(maker.kw.get("bind")),
    ("sqlalchemy", "async_sessionmaker"): lambda maker: address_of(maker.kw.get("bind")),
    ("sqlite3", "Connection"): _of_sqlite,
    ("sqlite3", "Cursor"): _through("connection"),
}
