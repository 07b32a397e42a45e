"""A slow server for the reader. It takes a second for each feed, and logs each fetch. Its argument is its port.

The feed `archive` never changes, and the feeds in FAILURES always fail.
"""

import itertools
import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FAILURES = {"missing": 404, "busy": 429, "broken": 500}

fetches = itertools.count(1)


class SlowFeed(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        feed = self.path.removeprefix("/?feed=")
        version = 0 if feed == "archive" else next(fetches)
        etag = f'"{version}"'
        status = FAILURES.get(feed, 200)
        if self.headers["If-None-Match"] == etag:
            status = 304
        time.sleep(1)
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("ETag", etag)
        if status == 429:
            self.send_header("Retry-After", "30")
        self.end_headers()
        if status == 200:
            self.wfile.write(json.dumps([f"This is fetch {version}", f"It asked for {self.path}"]).encode())


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), SlowFeed).serve_forever()
