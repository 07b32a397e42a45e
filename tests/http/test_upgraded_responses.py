"""The responses that a release has left in a state directory are used after an upgrade, unless they are outdated."""

import json
import subprocess

import pytest
from rig import DEADLINE_S
from rig.releases import LAST, PRESENT, V0_13, python, since
from rig.shielded import FRESH, Upstream

pytestmark = [pytest.mark.timeout(600), pytest.mark.same_python]

BOTH_WAYS = [*((release, PRESENT) for release in since(V0_13)), (PRESENT, LAST)]
# Cache keys include the origin and the headers. So neither may depend on the upstream's port, or on what is installed.
PROGRAM = """
import json, socket, sys, urllib.request
import httpx, peerage, peerage.http, requests

url, port, steps = "http://api.example.test", int(sys.argv[1]), json.loads(sys.argv[2])
socket.getaddrinfo = lambda *_, **__: [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port))]
peerage.http.upstream(url, ttl={"/stale": 0.01, "/plain": None, "POST /search": "1h", "*": "1h"}, stale="1d")
headers = {"Authorization": "ann", "X-Stripe-Client-User-Agent": "a", "User-Agent": "a", "Accept-Encoding": "gzip"}
for how, path in (step.split(" ") for step in steps):
    if how == "drop":
        peerage.http.drop(url + path)
    elif how == "clear":
        peerage.cache(path).clear()
    elif how == "urllib":
        print(urllib.request.urlopen(url + path).read().decode())
    elif how == "httpx":
        print(httpx.get(url + path, headers=headers).text)
    else:
        response = requests.request(how, url + path, headers=headers, data=None if how == "GET" else "body")
        print(response.text, response.headers["Cache-Status"].split("; ")[1])
peerage.get_peers().close()
"""


@pytest.fixture
def upstream():
    """Provide an upstream that answers with its `state`."""

    def answer(visit):
        if made.state == "down":
            return 503, {}, "down"
        return 200, FRESH, json.dumps({"kty": made.state}) if visit.path == "/jwks" else made.state

    with Upstream(answer) as made:
        made.state = "old"
        yield made
        made.shutdown()


@pytest.fixture
def run(upstream, peer_env, tmp_path):
    """run(release, steps) -> a line for each response."""
    env = peer_env(PEER_STATE_DIR=tmp_path / "state", PEER_ROLE="worker", NO_PROXY="*", no_proxy="*")

    def run_steps(release, steps):
        command = [*python(release, PROGRAM), upstream.url.rpartition(":")[2], json.dumps(steps)]
        return subprocess.check_output(command, env=env, text=True, timeout=DEADLINE_S).splitlines()

    return run_steps


@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_stored_responses_are_hits_and_hide_an_outage(writer, reader, recorded, run, upstream):
    reads = ["GET /a", "GET /plain", "POST /search", "httpx /a", "urllib /a", "GET /stale", "GET /jwks"]
    recorded(lambda: run(writer, reads))
    upstream.visits.clear()
    upstream.state = "down"
    wanted = [*["old hit"] * 3, "old", "old", "old fwd=stale", '{"kty": "old"} fwd=stale']
    assert run(reader, ["PUT /a/1", *reads, *reads])[1:] == wanted * 2
    assert {path for _, path, _ in upstream.visits} == {"/a/1", "/stale", "/jwks"}


@pytest.mark.parametrize("change", ["PUT /a/b/1", "drop ", "drop /a/b/"])
@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_no_stored_response_outlives_a_write_below_it_or_a_drop(writer, reader, recorded, run, upstream, change):
    recorded(lambda: run(writer, ["GET /a/b", "GET /c"]))
    upstream.state = "new"
    # The last release has no tags for folders, so its drop of an origin needs the step that the docs give for a
    # rollback.
    step = ["clear upstreams"] if (reader, change) == (LAST, "drop ") else []
    lines = run(reader, ["GET /c", *step, change, "GET /a/b"])
    assert (lines[0], lines[-1]) == ("old hit", "new fwd=uri-miss")
