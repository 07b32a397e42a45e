"""Implements the HTTP server of `peerage dashboard`, and its access control.

On loopback, any web page could reach the server through the operator's browser, by a name that resolves to 127.0.0.1
(DNS rebinding). So the `Host` header must then name a loopback address. Any other address needs a password.
"""

from __future__ import annotations

import base64
import contextlib
import hmac
import ipaddress
import re
import socket
import socketserver
import sys
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler
from typing import Any

from .._base import checks
from .._config.environment import PASSWORD_VARIABLE
from .._native import Error, SettingError
from .._node.processes._probes import join_address
from ..dashboard.answers import HEADERS, Response

CONNECTIONS_MAX = 128  # a further connection closes the oldest, so slow clients can't use up threads or descriptors

_ADDRESS = re.compile(r"(?:(?:\[([\da-fA-F:.]+)\]|([\w.-]+)):)?(\d{1,5})", re.ASCII)
_LOOPBACK_HOST = re.compile(r"(localhost|127(\.\d{1,3}){3}|\[::1\])(:\d+)?", re.ASCII | re.IGNORECASE)


def plain(status: int, line: str, *more: tuple[str, str]) -> Response:
    return Response(status, (("Content-Type", "text/plain; charset=utf-8"), *HEADERS, *more), f"{line}\n".encode())


class Server(socketserver.ThreadingTCPServer):
    """Serves each connection on a thread. `respond` gets the method, path and query of each authorized request."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = CONNECTIONS_MAX
    respond: Callable[[str, str, str], Response]

    def __init__(self, listen: str, password: str) -> None:
        given = _ADDRESS.fullmatch(listen)
        if given is None or int(given[3]) > 65535:
            raise SettingError(f"--listen: a port, or an address such as 10.0.0.5:9946, not {checks.shown(listen)}")
        self.password = password.encode(errors="surrogateescape")
        self._open: list[socket.socket] = []  # the oldest first
        try:
            found: Any = socket.getaddrinfo(given[1] or given[2] or "127.0.0.1", given[3], type=socket.SOCK_STREAM)
            self.address_family, *_, address = min(found)  # IPv4 first
            self.is_on_loopback = ipaddress.ip_address(address[0]).is_loopback
            if not (self.is_on_loopback or password):
                raise SettingError(f"--listen: {listen} is not loopback. Give --password-file or {PASSWORD_VARIABLE}")
            super().__init__(address, _Handler)
        except (OSError, UnicodeError) as error:
            raise SettingError(f"--listen: can't listen on {listen}: {error}") from None
        self.url = f"http://{join_address(*self.socket.getsockname()[:2])}/"

    def process_request(self, request: Any, client_address: Any) -> None:
        self._open = [each for each in self._open if each.fileno() >= 0] + [request]
        if len(self._open) > CONNECTIONS_MAX:
            with contextlib.suppress(OSError):
                self._open.pop(0).shutdown(socket.SHUT_RDWR)
        super().process_request(request, client_address)

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], OSError):  # an OSError is routine, as when a client disconnects
            super().handle_error(request, client_address)


class _Handler(BaseHTTPRequestHandler):
    server: Server
    timeout = 30

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        try:
            response = self._refusal() or self.server.respond(self.command, path, query)
        except Error as error:
            response = plain(503, f"The workers can't be asked: {error}")
        length = {"Content-Length": str(len(response.body))} if response.body else {}
        self.send_response_only(response.status)
        for name, value in (dict(response.headers) | length).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(response.body)

    do_HEAD = do_GET

    def _refusal(self) -> Response | None:
        if self.server.is_on_loopback and not _LOOPBACK_HOST.fullmatch(",".join(self.headers.get_all("Host", []))):
            return plain(403, "The Host header must be localhost or a loopback address.")
        if self.server.password and not hmac.compare_digest(self._given_password(), self.server.password):
            return plain(401, "Give the password, with any user name.", ("WWW-Authenticate", 'Basic realm="peerage"'))
        return None

    def _given_password(self) -> bytes:
        scheme, _, credentials = self.headers.get("Authorization", "").partition(" ")
        try:
            return base64.b64decode(credentials).partition(b":")[2] if scheme.lower() == "basic" else b""
        except ValueError:
            return b""

    def log_message(self, *_: object) -> None:
        """Log nothing, because a query string may contain a cache key."""
