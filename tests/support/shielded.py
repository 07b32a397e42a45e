"""For the tests of `peerage.http`: an upstream on loopback, and one blocking face for the clients of all libraries."""

import asyncio
import contextlib
import importlib
import secrets
import sys
import threading
from concurrent.futures import Future
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from rig import DEADLINE_S, until

from peerage.http import shield

LIBRARIES = "httpx", "httpx-async", "httpx2", "httpx2-async", "requests"
MAIN_LIBRARIES = "httpx", "httpx-async", "requests"  # httpx2 has the adapter of httpx
FRESH = {"Cache-Control": "max-age=600"}


class Visit(BaseHTTPRequestHandler):
    """One request, as the upstream's function gets it. `number` counts from 1."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            self.server.visits.append((self.command, self.path, self.headers))
            self.number = len(self.server.visits)
        answer = self.server.answer(self)
        if answer is None or isinstance(answer, bytes):
            self.wfile.write(answer or b"")
            self.close_connection = True
            return
        status, headers, body = answer
        body = body if isinstance(body, bytes) else str(body).encode()
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        if status != 304:
            self.send_header("Content-Length", len(body))
        self.end_headers()
        if status != 304 and self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = serve

    def log_message(self, *_):
        pass


class Upstream(ThreadingHTTPServer):
    """`answer(visit)` returns a status, headers and a body. After raw bytes or None, the connection ends."""

    request_queue_size = 64
    block_on_close = False
    used_ports = set()

    def __init__(self, answer, tls=None):
        super().__init__(("127.0.0.1", 0), Visit)
        while self.server_port in self.used_ports:  # a fleet that tests share may still pause that origin
            self.server_close()
            super().__init__(("127.0.0.1", 0), Visit)
        self.used_ports.add(self.server_port)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.answer = answer
        self.visits = []
        self.lock = threading.Lock()
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, request, address):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, address)

    def count(self, method="GET"):
        return sum(visit[0] == method for visit in self.visits)


class Client:
    def __init__(self, site, raw):
        self.site = site
        self.raw = raw

    def request(self, method, url, timeout=DEADLINE_S, **options):
        if self.site.library == "requests":
            options.setdefault("allow_redirects", False)
            options["data"] = options.pop("content", None)
        return self.site.wait(self.raw.request(method, url, timeout=timeout, **options))

    def get(self, url, **options):
        return self.request("GET", url, **options)

    def open(self, url):
        """Return a response with `stream=True`."""
        if self.site.library == "requests":
            return self.raw.get(url, stream=True, timeout=DEADLINE_S)
        return self.site.wait(self.raw.send(self.raw.build_request("GET", url, timeout=DEADLINE_S), stream=True))

    def read(self, response):
        if self.site.library == "requests":
            return response.content
        return self.site.wait(response.aread() if self.site.is_async else response.read())

    def close(self):
        self.site.wait(self.raw.aclose() if self.site.is_async else self.raw.close())


class Site(contextlib.ExitStack):
    """The clients of one library, with a cache and a throttle of their own on each of these nodes."""

    def __init__(self, library, nodes):
        super().__init__()
        pytest.importorskip(library.removesuffix("-async"))
        self.library = library
        self.module = importlib.import_module(library.removesuffix("-async"))
        self.is_async = library.endswith("-async")
        self.nodes = nodes
        self.name = f"site-{secrets.token_hex(4)}"
        if self.is_async:
            self.loop = asyncio.new_event_loop()
            thread = threading.Thread(target=self.loop.run_forever, daemon=True)
            thread.start()
            self.callback(self.loop.close)
            self.callback(thread.join)
            self.callback(self.loop.call_soon_threadsafe, self.loop.stop)

    def begin(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop)

    def wait(self, result):
        return self.begin(result).result() if self.is_async else result

    def upstream(self, answer, tls=None):
        made = Upstream(answer, tls)
        self.callback(made.server_close)
        self.callback(made.shutdown)
        return made

    def bare(self, **settings):
        if self.library == "requests":
            raw = self.module.Session()
            vars(raw).update(settings, trust_env=False)
        else:
            raw = (self.module.AsyncClient if self.is_async else self.module.Client)(trust_env=False, **settings)
        client = Client(self, raw)
        self.callback(client.close)
        return client

    def throttle(self, worker=0, **limits):
        return self.nodes[worker % len(self.nodes)].throttle(self.name, **limits)

    def client(self, worker=0, bare=None, limits=None, cache=None, **options):
        client = bare or self.bare()
        if limits is not None:
            options["throttle"] = self.throttle(worker, **limits)
        shield(client.raw, self.nodes[worker % len(self.nodes)].cache(self.name, **cache or {}), **options)
        return client

    def clients(self, count=2, **options):
        return [self.client(worker, **options) for worker in range(count)]

    @contextlib.contextmanager
    def awaiting(self, count):
        """At its end, wait until `count` more callers have joined a load."""

        def joined():
            return sum(node.stats()["loads_joined"] for node in self.nodes)

        before = joined()
        yield
        until(lambda: joined() >= before + count)


def outcome(function, *arguments, **options):
    """Return the function's result or its exception."""
    try:
        return function(*arguments, **options)
    except Exception as error:
        return error


def begin(function, *arguments, **options):
    """Return the future of an `outcome` in another thread."""
    future = Future()
    threading.Thread(target=lambda: future.set_result(outcome(function, *arguments, **options)), daemon=True).start()
    return future


def status_of(response):
    return response.headers["Cache-Status"].rpartition("peerage; ")[2]
