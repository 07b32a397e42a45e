"""During a rolling upgrade, a pause that an upstream requests from either release also applies to the other."""

import subprocess

import pytest
from releases import LAST, PRESENT, python
from rig.shielded import Upstream

pytestmark = pytest.mark.timeout(600)  # the first run builds the release

WORKER = """
import sys, time, peerage, peerage.http, httpx
peerage.http.upstream({url!r}, throttle={{"wait": 0}})
peers = peerage.get_peers()
peers.start()
while sum(member.owns for member in peers.members()) < 2:
    time.sleep(0.05)
for line in sys.stdin:
    path, *key = line.split()
    if path == "resume":
        print(peerage.throttle({url!r}).resume(), flush=True)
    else:
        headers = {{"Authorization": key[0]}} if key else {{}}
        print(httpx.get({url!r} + path, headers=headers, trust_env=False).status_code, flush=True)
"""


def test_a_pause_of_either_release_reaches_the_other(peer_env):
    pytest.importorskip("httpx")
    server = Upstream(lambda visit: (429, {"Retry-After": "600"}, "") if visit.path == "/limited" else (200, {}, ""))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "env": peer_env()}
    old, new = (subprocess.Popen(python(each, WORKER.format(url=server.url)), **pipes) for each in (LAST, PRESENT))

    def ask(worker, line):
        print(line, file=worker.stdin, flush=True)
        return worker.stdout.readline().strip()

    try:
        assert [ask(old, "/"), ask(new, "/")] == ["200", "200"]
        for key in "ann", "":
            for first, second in (old, new), (new, old):
                before = server.count()
                assert [ask(worker, f"/limited {key}") for worker in (first, second)] == ["429", "429"]
                assert server.count() == before + 1
                ask(new, "resume")
    finally:
        for worker in old, new:
            worker.kill()
            worker.communicate()
        server.shutdown()
        server.server_close()
