"""The table of observed routes loads as each release since 0.14.0 has stored it, and its counts continue."""

import json

import pytest
from rig.releases import LAST, PRESENT, V0_14, since

pytestmark = pytest.mark.timeout(600)

PROGRAM = """
import http.server, socket, subprocess, sys, threading, urllib.request, peerage

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Cache-Control", "no-store")
        self.end_headers()

server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
peerage.get_peers().start()
resolve = socket.getaddrinfo
socket.getaddrinfo = lambda *_, **__: resolve(*server.server_address, type=socket.SOCK_STREAM)
for number in 1, 2:
    urllib.request.urlopen(urllib.request.Request(f"http://api.example.test/feeds/{number}", None, {"User-Agent": "a"}))
subprocess.run([sys.executable, "-m", "peerage", "upstreams", "--json"], cwd=peerage.__path__[0] + "/..", check=True)
peerage.get_peers().close()
"""


@pytest.mark.parametrize(("writer", "reader"), [*((release, PRESENT) for release in since(V0_14)), (PRESENT, LAST)])
def test_the_counts_and_fingerprints_of_routes_outlast_a_release(writer, reader, recorded, run, peer_env, tmp_path):
    env = peer_env(PEER_STATE_DIR=tmp_path / "state", PEER_UPSTREAMS="observe", NO_PROXY="*", no_proxy="*")

    def routes_after(release):
        routes = json.loads(run(release, PROGRAM, env))["routes"]
        return [[row["path"], row["requests"], row["repeats"], *row["obstacles"]] for row in routes]

    assert recorded(lambda: routes_after(writer)) == [["/feeds/*", 2, 0, "no-store"]]
    assert routes_after(reader) == [["/feeds/*", 4, 2, "no-store"]]
