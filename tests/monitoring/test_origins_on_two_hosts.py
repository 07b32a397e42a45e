"""The commands on one host see an outage of POSTs that only a worker of another host sends."""

import contextlib
import json
import subprocess
import sys

import pytest
from rig import DEADLINE_S, hosts, until

ORIGIN = "http://127.0.0.1:8080"
POSTS = 30
IDLE = "import peerage, time; peerage.get_peers().start(); time.sleep(600)"
POSTING = f"""
import http.server, threading, time, urllib.request
import peerage, peerage.http

class Failing(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_error(500)

threading.Thread(target=http.server.HTTPServer(("127.0.0.1", 8080), Failing).serve_forever, daemon=True).start()
peerage.http.upstream("{ORIGIN}")
peerage.get_peers().start()
for _ in range({POSTS}):
    try:
        urllib.request.build_opener(urllib.request.ProxyHandler({{}})).open("{ORIGIN}/chat", b"")
    except OSError:
        pass
time.sleep(600)
"""


def test_an_outage_on_one_host_shows_on_the_other(spawn, peer_env, stack):
    if reason := hosts.why_not():
        pytest.skip(reason)
    net = stack.enter_context(contextlib.closing(hosts.Hosts(2)))

    def env_of(host, **changes):
        return peer_env(
            PEERS=net.peers, PEER_LISTEN=net.address(host), PEER_ADVERTISE_ADDR=net.address(host), **changes
        )

    def output_of(*words):
        command = net.container(1, sys.executable, "-m", "peerage", *words)
        return subprocess.run(
            command, env=env_of(1), capture_output=True, text=True, timeout=DEADLINE_S, check=False
        ).stdout

    def rows():
        found = json.loads(output_of("top", "--json") or "{}")
        return [(row["requests"], row["outcomes"], "HTTP 500" in row["says"]) for row in found.get("upstreams", ())]

    for host, program in enumerate([POSTING, IDLE]):
        spawn(net.container(host, sys.executable, "-c", program), env=env_of(host, PEER_ROLE="worker"))
    until(lambda: rows() == [(POSTS, {"failed": POSTS}, True)], what=lambda: str(rows()))
    assert all("HTTP 500" in output_of(*words) for words in (["doctor"], ["explain", ORIGIN]))
