"""An HTTP server that counts each contender's requests. In /CONTENDER/KIND/NAME, the kind decides the answer."""

from __future__ import annotations

import collections
import contextlib
import json
import select
import socket
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote

SLOW_S = 0.3
SHORT_LIFETIME_S = 3
RETRY_AFTER_S = 3
CREDENTIALS = "Authorization", "X-Api-Key"

BODY = json.dumps([{"id": number, "title": f"the title of {number}"} for number in range(60)]).encode()
HEADERS = {  # like those of a page
    "Server": "upstream",
    "Date": "Thu, 01 Jan 2026 00:00:00 GMT",
    "Cache-Control": "max-age=600",
    "ETag": '"same"',
    "Content-Length": str(len(BODY)),
}
CONTROL_OF_KIND = {
    "slow": f"max-age={SHORT_LIFETIME_S}",
    "feed": f"max-age={SHORT_LIFETIME_S}, stale-while-revalidate=600, stale-if-error=600",
    "unstored": "no-store",
}


class Upstream(ThreadingHTTPServer):
    request_queue_size = 1024

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.hangs = False
        self.requests: collections.Counter[str] = collections.Counter()
        self.most_hanging: collections.Counter[str] = collections.Counter()
        self._hanging: dict[str, set[socket.socket]] = collections.defaultdict(set)
        self._lock = threading.Lock()

    def url(self, contender: str, path: str) -> str:
        return f"http://127.0.0.1:{self.server_port}/{quote(contender)}/{path}"

    def count(self, contender: str) -> None:
        with self._lock:
            self.requests[contender] += 1

    def hang(self, contender: str, connection: socket.socket) -> None:
        """Hold a request until its client hangs up."""
        hanging = self._hanging[contender]
        with self._lock:
            hanging.add(connection)
            still_open = sum(not _has_hung_up(each, 0) for each in hanging)
            self.most_hanging[contender] = max(self.most_hanging[contender], still_open)
        _has_hung_up(connection, None)
        with self._lock:
            hanging.remove(connection)


def _has_hung_up(connection: socket.socket, wait_ms: int | None) -> bool:
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(wait_ms))


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Upstream

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        _, contender, kind, _ = unquote(self.path).split("/")
        self.server.count(contender)
        if self.server.hangs:
            self.server.hang(contender, self.connection)
            self.close_connection = True
        elif kind == "busy":
            self._reply(429, {"Retry-After": str(RETRY_AFTER_S)}, b"")
        else:
            self._page(kind)

    def do_POST(self) -> None:
        self.do_GET()

    def _page(self, kind: str) -> None:
        if kind == "slow":
            time.sleep(SLOW_S)
        headers = {"Cache-Control": CONTROL_OF_KIND.get(kind, HEADERS["Cache-Control"]), "ETag": HEADERS["ETag"]}
        user = "".join(self.headers.get(name, "") for name in CREDENTIALS)
        if self.headers["If-None-Match"] == headers["ETag"]:
            self._reply(304, headers, b"")
        else:
            self._reply(200, headers, user.encode() or BODY)

    def _reply(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        if status != 304:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def serving() -> Iterator[Upstream]:
    with Upstream() as upstream:
        threading.Thread(target=upstream.serve_forever, daemon=True).start()
        try:
            yield upstream
        finally:
            upstream.shutdown()
