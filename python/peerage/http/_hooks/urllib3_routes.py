"""Reads the route of a request from the connection that urllib3 has chosen for it.

An open connection keeps the certificate that it began with, whatever its files or its pool say by now. So we note the
route of each socket when it is opened.
"""

from __future__ import annotations

import ssl
import weakref
from typing import Any

from ..._base.interruptions import ignoring
from ..._node.writes import new_tuple
from .._keys import tls
from .._model.routes import Route, foreign_name, is_local

PACKAGES = "urllib3", "botocore"
_CHECKS = "assert_hostname", "assert_fingerprint", "server_hostname", "ssl_minimum_version", "ca_cert_data"

_of_sockets: weakref.WeakKeyDictionary[Any, Route] = weakref.WeakKeyDictionary()


def route_of(pool: Any, connection: Any) -> Route:
    """Return the route that a request would take over this connection."""
    sock = getattr(connection, "sock", None)
    if sock is None or pool.scheme != "https":
        return read_route(pool, connection)
    try:
        return _of_sockets[sock]
    except (KeyError, TypeError):
        pass
    route = read_route(pool, connection).adding(*([] if getattr(connection, "is_verified", True) else ["unverified"]))
    route = route.private_to(connection, tls.EARLIER) if route.certificate else route
    with ignoring(TypeError):
        _of_sockets[sock] = route
    return route


def note_opened(pool: Any, connection: Any, sock: object, before: Route) -> bool:
    """Record the route of a new TLS socket, and return whether that route still equals `before`."""
    is_same = read_route(pool, connection, anew=True) == before
    with ignoring(TypeError):
        _of_sockets[sock] = before if is_same else before.private_to(connection, tls.CHANGED)
    return is_same


def read_route(pool: Any, connection: Any, *, anew: bool = False) -> Route:
    """Return the route that this connection would have if it were opened now."""
    proxy = pool.proxy
    said = vars(connection)
    others: tuple[object, ...] = ("urllib3", said.get("_dns_host"), said.get("port"), said.get("source_address"))
    is_near = False
    if proxy is not None or "_socks_options" in said:
        socks = said.get("_socks_options", {})
        others += str(proxy), repr(sorted(pool.proxy_headers.items())), repr(socks)
        is_near = is_local(socks.get("proxy_host") or proxy.host)
    route = new_tuple(Route, (others, b"", is_near, foreign_name(type(connection), PACKAGES), b"", ""))
    if proxy is not None and (context := getattr(pool.proxy_config, "ssl_context", None)) is not None:
        route = tls.with_context(route, context, pool, tuple, anew=anew)
    return _with_tls(route, pool, said, anew=anew) if pool.scheme == "https" else route


def _with_tls(route: Route, pool: Any, said: dict[str, Any], *, anew: bool) -> Route:
    """Return a route with the TLS settings of a connection, as they will be once it connects.

    On each connect, urllib3 sets the context's verification options, and loads the connection's files into it.
    """
    verifies = said.get("cert_reqs") not in (ssl.CERT_NONE, "CERT_NONE", "NONE")
    files = tls.read_files(said["cert_file"], said.get("key_file")) if said.get("cert_file") else b""
    route = route._replace(certificate=route.certificate + files).adding(verifies, repr(list(map(said.get, _CHECKS))))
    trusted = said.get("ca_certs"), said.get("ca_cert_dir")
    context = pool.conn_kw.get("ssl_context")
    if context is None:
        if not verifies:
            return route
        return route.adding(tls.read_authorities(*trusted) if any(trusted) else tls.read_default_authorities())
    reading = tls.read_context(context, anew=anew)
    if reading is None or reading.certificate is None:
        return route.private_to(pool, tls.UNREADABLE)
    if verifies:
        tls.load_authorities(context, reading, *trusted, said.get("ca_cert_data"))
        route = route.adding(type(context).__module__, int(context.verify_flags), reading.authorities)
        if reading.authorities is None:
            route = route.private_to(pool, tls.UNREADABLE)
    if not files:
        return route._replace(certificate=route.certificate + reading.certificate)
    # Another thread may load its own file into the same context while we connect.
    return route.private_to(pool, tls.CHANGED) if reading.had_another else route
