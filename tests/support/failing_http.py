"""An HTTP server on loopback that fails in many ways, and the clients that call it with credentials."""

import asyncio
import collections
import contextlib
import gzip
import importlib
import socket
import struct
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SECRET = "s3cr" + "3t"  # no line of a traceback may spell it
BODY = '{"error": {"message": "slow down, café", "code": "quota"}}'.encode()
HUGE = bytes(range(256)) * 12_000
HEADERS = {"X-Key": SECRET, "Cookie": f"session={SECRET}"}


class Handler(BaseHTTPRequestHandler):
    """The first part of the path chooses the failure."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.fetches[self.path] += 1
        self.close_connection = True
        with contextlib.suppress(OSError):
            getattr(self, f"answer_{self.path.split('/')[1]}")()

    do_GET = do_POST

    def begin(self, status=429, **headers):
        self.send_response(status, "Slow Down")
        common = {"Retry-After": 7, "Set-Cookie": f"id={SECRET}", "X-Latin": "é", "Connection": "close"}
        for name, value in (common | headers).items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()

    def whole(self, body, **headers):
        self.begin(Content_Length=len(body), **headers)
        self.wfile.write(body)

    def answer_status(self):
        self.whole(BODY, Content_Type="application/json")

    def answer_redirect(self):
        self.begin(302, Location="/status", Content_Length=0)

    def answer_timeout(self):
        self.server.released.wait()

    def answer_closed(self):
        pass

    def answer_half(self):
        self.wfile.write(f"HTTP/1.1 429 No\r\nSet-Cookie: id={SECRET}\r\nRetry-After: 7\r\nX-Latin: e\r\n".encode())

    def answer_compressed(self):
        self.whole(gzip.compress(BODY), Content_Encoding="gzip")

    def answer_bomb(self):
        self.whole(gzip.compress(bytes(20 << 20)), Content_Encoding="gzip")

    def answer_huge(self):
        self.whole(HUGE)

    def answer_forged(self):
        self.whole(b"no\nCRITICAL forged \x1b[2J %s")

    def answer_unsized(self):
        self.begin()
        self.wfile.write(BODY)

    def answer_chunked(self, between=lambda: None):
        self.begin(Transfer_Encoding="chunked")
        self.wfile.write(b"%x\r\n%s" % (len(BODY), BODY[:9]))
        between()
        self.wfile.write(BODY[9:] + b"\r\n0\r\n\r\n")

    def answer_stalling(self):
        self.answer_chunked(self.server.released.wait)

    def answer_endless(self, part=HUGE, pause_s=0):
        self.begin()
        while not self.server.released.wait(pause_s):
            self.wfile.write(part)

    def answer_dripping(self):
        self.answer_endless(HUGE[:256], 0.02)

    def answer_reset(self):
        self.begin()
        self.server.released.wait()
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.rfile.close()
        self.connection.close()

    def log_message(self, *_):
        pass


class FailingServer(ThreadingHTTPServer):
    """A context manager. Its stalled answers go on when `released` is set."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.fetches = collections.Counter()
        self.released = threading.Event()
        self._refusing = socket.socket()
        self._refusing.bind(("127.0.0.1", 0))
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def url(self, failure):
        port = self._refusing.getsockname()[1] if failure == "refused" else self.server_port
        scheme = "https" if failure == "tls" else "http"
        return f"{scheme}://127.0.0.1:{port}/{failure}"

    def __exit__(self, *_):
        self.released.set()
        self.shutdown()
        self.server_close()
        self._refusing.close()


def fetch(client, url):
    """Send a request with credentials in its URL, headers and body, and raise the client's exception."""
    timeout_s = 0.2 if "/timeout" in url or "/tls" in url else 60
    with_login = url.replace("://", f"://{SECRET}:{SECRET}@")
    library = importlib.import_module(client.removesuffix("-stream"))
    if client == "urllib":
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(urllib.request.Request(url, SECRET.encode(), HEADERS), timeout=timeout_s)
    elif client == "aiohttp":
        asyncio.run(_fetch_with_aiohttp(library, with_login, timeout_s))
    elif client == "openai":
        transport = library.DefaultHttpxClient(trust_env=False, verify=False)
        with library.OpenAI(api_key=SECRET, base_url=url, max_retries=0, http_client=transport) as sdk:
            sdk.post("/embeddings", body={"input": SECRET}, cast_to=object, options={"timeout": timeout_s})
    elif client.startswith("requests"):
        session = library.Session()
        session.trust_env = False
        is_stream = client.endswith("-stream")
        session.post(with_login, SECRET, headers=HEADERS, timeout=timeout_s, stream=is_stream).raise_for_status()
    else:
        with library.Client(trust_env=False, verify=False, follow_redirects=True, timeout=timeout_s) as session:
            session.post(with_login, content=SECRET, headers=HEADERS).raise_for_status()


async def _fetch_with_aiohttp(aiohttp, url, timeout_s):
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_read=timeout_s)) as session:
        await session.post(url, data=SECRET, headers=HEADERS, raise_for_status=True)


def raised(function, *args):
    """Return the exception that a call raises."""
    try:
        function(*args)
    except Exception as error:
        return error
    raise AssertionError("it has not raised")


def body_of(error):
    return error.response.content if hasattr(error, "response") else error.read()


def seen(error):
    """Return what a handler reads from the exception of any of these clients."""
    found = {"class": f"{type(error).__module__}.{type(error).__name__}", "errno": getattr(error, "errno", None)}
    if (response := getattr(error, "response", None)) is not None:
        found["status"] = response.status_code
        found["reason"] = getattr(response, "reason", None) or response.reason_phrase
        found["body"] = response.text
    elif hasattr(error, "status"):
        response = error
        found["status"] = error.status
        found["reason"] = getattr(error, "reason", None) or error.message
        found["body"] = error.read().decode("latin-1") if hasattr(error, "read") else None
    if response is not None:
        found["headers"] = [response.headers["retry-after"], response.headers["x-latin"]]
        found["history"] = [each.headers["location"] for each in getattr(response, "history", ())]
    if request := getattr(error, "request", None) or getattr(error, "request_info", None):
        found["request"] = [request.method, str(request.url).rpartition("127.0.0.1")[2]]
    return found
