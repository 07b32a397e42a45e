"""A slow server for the reader. It takes a second for each feed, and logs each fetch. Its argument is its port."""

import itertools
import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

fetches = itertools.count(1)


class SlowFeed(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        posts = [f"This is fetch {next(fetches)}", f"It asked for {self.path}"]
        time.sleep(1)
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(posts).encode())


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), SlowFeed).serve_forever()
