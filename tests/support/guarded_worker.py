"""A worker whose requests go through a circuit breaker to the worker's own upstream."""

import contextlib
import http.server
import threading

import httpx
import peer_worker

import peerage.http


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with the status that the path names."""

    def do_POST(self):
        self.send_response(int(self.path[1:]))
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def main():
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        throttle = peer_worker.peers.throttle("origin", failures=10, rest="1h")
        client = stack.enter_context(peerage.http.shield(httpx.Client(trust_env=False), throttle=throttle))
        url = f"http://127.0.0.1:{server.server_port}"

        def post(status, times=1):
            return [client.post(f"{url}/{status}").status_code for _ in range(times)]

        peer_worker.main({"post": post})
