"""What an application sets on a library's client or helper, such as a visitor's token. The rest of such an object can't
be read, or changes as it is used."""

from __future__ import annotations

import functools
import re
import secrets
import sys
from collections.abc import Callable, Iterable
from typing import Any

from .held_parts import is_tool

OF_TRANSPORT = {"accept-encoding", "connection", "user-agent"}      # the library's own headers
CREDENTIAL = re.compile(r"(^|_)(api_key|auth|base_url|organization|password|tenant|token|user|username)$")


def _of_client(client: Any, jar: Iterable[Any], **more: Any) -> dict[str, Any]:
    headers = {name.lower(): value for name, value in client.headers.items()
               if name.lower() not in OF_TRANSPORT and value != "*/*"}
    cookies = [(cookie.domain, cookie.path, cookie.name, cookie.value) for cookie in jar]
    return {"headers": headers, "cookies": cookies, "auth": getattr(client, "auth", None), **more}


def _of_requests(session: Any) -> dict[str, Any]:
    return _of_client(session, session.cookies, params=session.params, cert=session.cert)


def _of_httpx(client: Any) -> dict[str, Any]:
    return _of_client(client, client.cookies.jar, params=str(client.params), url=str(client.base_url))


def _of_aiohttp(session: Any) -> dict[str, Any]:
    return _of_client(session, (), cookies=[cookie.OutputString() for cookie in session.cookie_jar])


def _of_jinja(environment: Any) -> dict[str, Any]:
    defaults = sys.modules["jinja2.defaults"]
    tables = {"globals": defaults.DEFAULT_NAMESPACE, "filters": defaults.DEFAULT_FILTERS}
    added = {table: {name: one for name, one in getattr(environment, table).items() if standard.get(name) is not one}
             for table, standard in tables.items()}
    return {**added, "loader": environment.loader, "autoescape": environment.autoescape}


def _of_other_tool(tool: Any) -> dict[str, Any]:
    held = list(getattr(tool, "__dict__", {}).items())
    return {name: value for name, value in held if isinstance(value, str | bytes) and CREDENTIAL.search(name)}


BY_NAME: dict[tuple[str, str], Callable[[Any], dict[str, Any]]] = {
    ("aiohttp", "ClientSession"): _of_aiohttp,
    ("httpx", "BaseClient"): _of_httpx,
    ("jinja2", "Environment"): _of_jinja,
    ("requests", "Session"): _of_requests,
}


@functools.lru_cache(maxsize=1024)
def _reader(cls: Any) -> Callable[[Any], dict[str, Any]] | None:
    names = ((base.__module__.partition(".")[0], base.__name__) for base in cls.__mro__)
    return next(filter(None, map(BY_NAME.get, names)), _of_other_tool if is_tool(cls) else None)


def settings_of(helper: Any) -> dict[str, Any] | None:
    """None if it has only its library's defaults, or is of another kind."""
    cls: Any = type(helper)
    if not (read := _reader(cls)):
        return None
    try:
        return {name: value for name, value in read(helper).items() if value} or None
    except Exception:       # another thread changes them, for example
        return {"unknown": secrets.token_bytes(16)}
