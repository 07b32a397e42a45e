"""The programs of test_kinds_on_two_hosts.py. They share a folder, whose file `broken` begins the faults.

origin HOST FOLDER          an API for models over TLS, and a proxy that tunnels to it
worker HOST FOLDER [proxy]  calls it through OpenAI's SDK, and appends its metrics to a file once a second
"""

import contextlib
import json
import os
import socket
import socketserver
import ssl
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT, PROXY_PORT = 8443, 3128
MODELS = "well", "fails", "hangs", "stalls"  # each is named for what it does once the origin is broken
FOREVER_S = 3600

role, host, folder, *words = sys.argv[1:]
broken = Path(folder, "broken")
authority = Path(folder, "origin.pem")


class Api(BaseHTTPRequestHandler):
    def do_GET(self):
        self.begin(200, "application/json")
        self.wfile.write(b"{}")

    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        fault = asked["model"] if broken.exists() else "well"
        time.sleep(FOREVER_S if fault == "hangs" else 0)
        self.begin(500 if fault == "fails" else 200, "text/event-stream" if asked["stream"] else "application/json")
        self.wfile.write(b'data: {"choices": []}\n\n' if asked["stream"] else b"{}")
        time.sleep(FOREVER_S if fault == "stalls" else 0.1 * asked["stream"])

    def begin(self, status, kind):
        self.send_response_only(status)
        self.send_header("Content-Type", kind)
        self.end_headers()


class Tunnel(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        Path(folder, "tunnelled").touch()
        with socket.create_connection((host, PORT)) as origin:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            threading.Thread(target=pour, args=(self.connection, origin), daemon=True).start()
            pour(origin, self.connection)


def pour(source, sink):
    with contextlib.suppress(OSError):
        while part := source.recv(65536):
            sink.sendall(part)
        sink.shutdown(socket.SHUT_WR)


def serve():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority)
    api = ThreadingHTTPServer((host, PORT), Api)
    api.socket = tls.wrap_socket(api.socket, server_side=True)
    threading.Thread(target=api.serve_forever, daemon=True).start()
    socketserver.ThreadingTCPServer((host, PROXY_PORT), Tunnel).serve_forever()


def work():
    import httpx
    import openai

    import peerage
    import peerage.http
    from peerage import metrics

    peerage.http.upstream(f"https://{host}:{PORT}")
    client = httpx.Client(
        verify=ssl.create_default_context(cafile=authority),
        proxy=f"http://{host}:{PROXY_PORT}" if words else None,
        limits=httpx.Limits(max_connections=None),
        trust_env=False,
    )
    sdk = openai.OpenAI(api_key="key", base_url=f"https://{host}:{PORT}/v1", http_client=client, max_retries=0)

    def call(model):
        with contextlib.suppress(openai.APIError):
            if model is None:
                sdk.models.retrieve(os.urandom(8).hex())
            else:
                list(sdk.chat.completions.create(model=model, messages=[], stream=model == "stalls"))

    with Path(folder, f"metrics-{os.getpid()}").open("w") as scrapes:
        while True:
            for model in None, *MODELS:
                threading.Thread(target=call, args=[model], daemon=True).start()
            time.sleep(1)
            print(json.dumps(metrics.text(peerage.get_peers())), file=scrapes, flush=True)


serve() if role == "origin" else work()
