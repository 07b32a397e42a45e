"""What an application sets on a library's client or helper, such as a visitor's token. The rest of such an object
can't be read, or changes as it is used."""

from __future__ import annotations

import functools
import io
import os
import re
import secrets
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .constructors import assigned
from .held_parts import added_to_jinja, is_installed, is_tool, own_attributes, stand_in_for

Settings = dict[str, Any]

OF_TRANSPORT = {"accept-encoding", "connection", "user-agent"}      # the library's own headers
OF_BALANCERS = re.compile("AWSALB|AWSELB|ARRAffinity|__cf|_cfuvid")     # cookies; some change with each response
CREDENTIAL = re.compile(r"(^|_)(api_key|auth|base_url|organization|password|tenant|token|user|username)$")
OPTIONS = "config", "options", "settings"


def _of_client(client: Any, cookies: Iterable[tuple[str, ...]], **more: Any) -> Settings:
    headers = {name.lower(): value for name, value in client.headers.items()
               if name.lower() not in OF_TRANSPORT and value != "*/*"}
    kept = [cookie for cookie in cookies if not OF_BALANCERS.match(cookie[0])]
    return {**_credentials(client), "headers": headers, "cookies": kept, "auth": getattr(client, "auth", None), **more}


def _cookies(jar: Any) -> list[tuple[str, ...]]:
    return [(cookie.name, cookie.value, cookie.domain, cookie.path) for cookie in jar]


def _of_requests(session: Any) -> Settings:
    return _of_client(session, _cookies(session.cookies), params=session.params, cert=session.cert)


def _of_httpx(client: Any) -> Settings:
    return _of_client(client, _cookies(client.cookies.jar), params=str(client.params), url=str(client.base_url))


def _of_aiohttp(session: Any) -> Settings:
    return _of_client(session, [(one.key, one.value, one["domain"], one["path"]) for one in session.cookie_jar])


def _of_file(file: Any) -> Settings:
    """A file holds a record's data if it is open for both reading and writing. A log is not."""
    file = getattr(file, "_file", file)     # `fileno` would move a spooled one to disk
    if file.closed or not (file.readable() and file.writable() and file.seekable()):
        return {}
    file.flush()
    if isinstance(buffer := getattr(file, "buffer", file), io.BytesIO):
        return {"contents": buffer}
    status = os.fstat(file.fileno())
    return {"file": (status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, buffer.tell())}


def _of_sqlite(db: Any) -> Settings:
    """A database in memory belongs to its record alone."""
    try:
        if not db.total_changes:
            return {}
        cursor = db.cursor()
        cursor.row_factory = None
        if cursor.execute("pragma database_list").fetchall()[0][2]:     # the name of its file
            return {}
        return {"contents": io.BytesIO(db.serialize() if hasattr(db, "serialize") else "".join(db.iterdump()).encode())}
    except db.ProgrammingError:     # it is closed, or belongs to another thread
        return {}


def _credentials(tool: Any) -> Settings:
    held = getattr(tool, "__dict__", {}).copy()
    return {name: value for name, value in held.items() if isinstance(value, str | bytes) and CREDENTIAL.search(name)}


def _options(helper: Any) -> Settings:
    held = getattr(helper, "__dict__", {})
    tables = {name: held[name] for name in OPTIONS if isinstance(held.get(name), Mapping)}
    return {name: {key: one for key, one in table.items() if type(one) in (bool, int, float, str)}
            for name, table in tables.items()}


CLIENTS: dict[tuple[str, str], Callable[[Any], Settings]] = {
    ("aiohttp", "ClientSession"): _of_aiohttp,
    ("httpx", "BaseClient"): _of_httpx,
    ("jinja2", "Environment"): added_to_jinja,
    ("requests", "Session"): _of_requests,
}
STORES: dict[tuple[str, str], Callable[[Any], Settings]] = {
    ("_io", "_IOBase"): _of_file,
    ("sqlite3", "Connection"): _of_sqlite,
    ("tempfile", "SpooledTemporaryFile"): _of_file,
    ("tempfile", "_TemporaryFileWrapper"): _of_file,
}


def _look_up(table: Mapping[tuple[str, str], Callable[[Any], Settings]], cls: type) -> Callable[[Any], Settings] | None:
    names = ((base.__module__.partition(".")[0], base.__name__) for base in cls.__mro__)
    return next(filter(None, map(table.get, names)), None)


@functools.lru_cache(maxsize=1024)
def _reader(cls: Any) -> Callable[[Any], Settings]:
    if stand_in_for(cls):       # it counts as a whole
        return lambda _: {}
    return _look_up(CLIENTS | STORES, cls) or (_credentials if is_tool(cls) else _options)


def settings_of(helper: Any) -> Settings | None:
    """None if it has only its library's defaults."""
    cls: Any = type(helper)
    try:
        return {name: value for name, value in _reader(cls)(helper).items() if value} or None
    except Exception:       # another thread changes them, for example
        return {"unknown": secrets.token_bytes(16)}


def added_attributes(value: Any) -> dict[str, Any] | None:
    """The attributes that the application's subclass of a known client adds. None for any other object."""
    cls: Any = type(value)
    inherited = _inherited(cls)
    return None if inherited is None else own_attributes(value, inherited)


@functools.lru_cache(maxsize=1024)
def _inherited(cls: Any) -> set[str] | None:
    if is_installed(cls, object) or not _look_up(CLIENTS, cls):
        return None
    return {name for base in cls.__mro__ if is_installed(base, object) for name in assigned(base)}
