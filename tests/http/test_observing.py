"""Observing counts the requests of each library, changes none, and shows no token."""

import json
import random
import re
import subprocess
import sys
import tracemalloc

import pytest
from rig import output_of, run_python, until
from rig.shielded import Upstream

import peerage.testing
from peerage.http._file import applying, tables
from peerage.http._routes import fleet_table, table
from peerage.http._routes.table import Table

ORIGIN = "https://api.example.test"
LIBRARIES = "httpx", "httpx-async", "httpx2", "requests", "urllib3", "urllib", "aiohttp"
# This program sends each request that it reads from its input, and prints all that it gets back.
CALLER = """
import json, sys
from every_client import Process

with Process(sys.argv[1], []) as process:
    caller = process.caller()
    for method, url, headers, body in json.load(sys.stdin):
        try:
            response = caller.begin(method, url, headers, 30, body and body.encode(), streams=False)
            print(type(response), list(response.headers.items()), caller.body_of(response))
        except Exception as error:
            print(type(error))
if "metrics" in sys.argv:
    import peerage.metrics
    print(peerage.metrics.text(peerage.get_peers()))
"""
HEADERS = {
    "/private": {"Cache-Control": "private, no-store"},
    "/login": {"Set-Cookie": "session=PLANTED-cookie; Path=/login"},
    "/balanced": {"Set-Cookie": "__cf_bm=1; Path=/balanced"},
}


def answer(visit):
    if visit.path == "/broken":
        return None
    return {"/busy": 429, "/down": 503, "/missing": 404}.get(visit.path, 200), HEADERS.get(visit.path, {}), visit.body


@pytest.fixture
def upstream():
    with Upstream(answer) as made:
        yield made
        made.shutdown()


@pytest.fixture
def env(peer_env, worker):
    """Return the environment of a fleet that has one worker, which keeps the counts."""
    worker()("start")
    return peer_env(PYTHONPATH=":".join(sys.path))


def send(env, library, requests, *more, source="observe"):
    done = run_python("-c", CALLER, library, *more, env=env | {"PEER_UPSTREAMS": source}, input=json.dumps(requests))
    assert done.returncode == 0, done.stderr
    return done


def upstreams(env, *options):
    return output_of("-m", "peerage", "upstreams", *options, env=env)


def paths_of(counted):
    return {path: row.requests for _, _, path, row in counted.routes()}


def counting(paths, origin=ORIGIN):
    counted = Table()
    for path in paths:
        counted.count(counted.row_of(origin, "GET", path), hash(path) % 2**64, 1.0, has_failed=False)
    return counted


@pytest.mark.parametrize("library", LIBRARIES)
def test_each_library_is_counted_and_sends_and_gets_the_same_as_without_observing(env, upstream, library):
    paths = "/feeds/1 /feeds/1 /feeds/2 /feeds/2?a /busy /down /down /missing /broken /private /login /balanced".split()
    requests = [("GET", upstream.url + path, {"X-Request-Id": str(at)}, None) for at, path in enumerate(paths)]
    requests += [("POST", upstream.url + "/search", {"X-Nonce": body + str(at)}, body) for at, body in enumerate("aab")]
    requests += [("GET", upstream.url + "/feeds/1", {"Cache-Control": "no-cache"}, None)]
    requests += [("GET", upstream.url + "/model", {"Range": f"bytes={at}-{at}"}, None) for at in range(2)]
    plain = send(env, library, requests, source="")
    sent_plainly = [(method, path, headers.items()) for method, path, headers in upstream.visits]
    upstream.visits.clear()
    observed = send(env, library, requests)
    assert (observed.stdout, observed.stderr) == (plain.stdout, "")
    assert [(method, path, headers.items()) for method, path, headers in upstream.visits] == sent_plainly

    routes = json.loads(upstreams(env, "--json"))["routes"]
    tries = [path for _, path, _ in sent_plainly].count("/broken")  # aiohttp tries again
    found = {row["path"]: (row["requests"], row["repeats"], row["failures"], *row["obstacles"]) for row in routes}
    assert found == {
        "/feeds/*": (5, 2, 0, "asks no-cache"),
        "/search": (3, 1, 0, "differs in x-nonce"),
        "/busy": (1, 0, 1),
        "/down": (2, 1, 2),
        "/missing": (1, 0, 0),
        "/broken": (tries, tries - 1, tries),
        "/private": (1, 0, 0, "no-store", "private"),
        "/login": (1, 0, 0, "set-cookie session"),
        "/model": (2, 0, 0, "range"),
        "/balanced": (1, 0, 0),
    }
    assert routes == sorted(routes, key=lambda row: -row["repeat_seconds"])


def test_no_planted_token_is_shown_or_stored_and_the_draft_changes_nothing(env, upstream, tmp_path):
    paths = [
        "/bot123456:AAH-PLANTED-telegram/sendMessage?chat_id=PLANTED1&text=plantedword",
        "/services/T0PLANTED/B0PLANTED/XPLANTEDslackwebhook",
        "/users/planted.ann@example.test/planted%40example.test",
        "/keys/plantedplantedpl",
        "/login",
        '/text/%1B%5B2Jplanted/%0A["https:%2F%2Fplanted.test"]/%22%0Aplanted=1',
        *(f"/names/planted{letter}" for letter in "abcdefghijklmnop"),
    ]
    requests = [
        ("POST", upstream.url + path, {"Authorization": f"Bearer PLANTED{at}", "X-Key": f"planted{at}"}, "plantedbody")
        for at, path in enumerate(paths * 2)
    ]
    requests.append(("GET", upstream.url.replace("127.0.0.1", "ann:planted@localhost") + "/feeds", {}, None))
    done = send(env, "requests", requests, "metrics")
    shown = [upstreams(env), upstreams(env, "--json"), draft := upstreams(env, "--draft")]
    metrics = done.stdout.partition("# HELP")[2]
    program = "import peerage; print(peerage.cache('peerage.routes', copies=False).get('1').partition(b'\\n')[0])"
    stored = output_of("-c", program, env=env)
    assert "peerage_" in metrics and "services" not in metrics + done.stderr and "services" in stored
    assert "planted" not in "".join([*shown, done.stderr, metrics, stored]).lower()
    assert re.search(r"POST +/services/\*/\*/\* +2 +1 +0 .* differs in authorization, differs in x-key", shown[0])
    assert "## POST /names/*: requests 32, repeats 16, failures 0" in draft
    assert all(line.isprintable() for text in shown for line in text.split("\n"))

    assert tables.parse(draft) == (False, {}) and not re.search("ttl|force", draft)
    blocks = draft.split("\n\n")
    assert len(blocks) == 4
    file = applying.File(str(tmp_path / "upstreams.toml"), "")
    for at in 2, 3:
        edited = "\n".join([*blocks[:at], re.sub("(?m)^# ?", "", blocks[at]), *blocks[at + 1 :]])
        assert list(tables.parse(edited).options.values()) == [{}]
        file.apply(edited)
    file.apply("")


def test_the_command_names_uncovered_clients_and_clear_starts_the_counts_again(env, upstream):
    assert upstreams(env).startswith("No request has been observed")
    program = f"import tornado.simple_httpclient, urllib.request; urllib.request.urlopen('{upstream.url}')"
    output_of("-c", program, env=env | {"PEER_UPSTREAMS": "observe"})
    head, row, note = upstreams(env).splitlines()
    assert (head.split()[3], row.split()[:4]) == ("REQUESTS", [upstream.url, "GET", "/", "1"])
    assert note.endswith("which the program imports: Tornado")
    output_of("-m", "peerage", "clear", "peerage.routes", "--all", env=env)
    assert upstreams(env).startswith("No request has been observed")


@pytest.mark.parametrize("end", ["", "import time; time.sleep(600)"], ids=["ended", "running"])
def test_a_program_with_only_an_uncovered_client_has_it_named(env, upstream, end):
    program = f"import tornado.httpclient as client; client.HTTPClient().fetch('{upstream.url}')\n{end}"
    with subprocess.Popen([sys.executable, "-c", program], env=env | {"PEER_UPSTREAMS": "observe"}) as process:
        try:
            assert end or process.wait(60) == 0
            until(lambda: upstreams(env).strip().endswith("which the program imports: Tornado"))
        finally:
            process.kill()


def test_workers_that_observe_and_see_nothing_are_told_from_those_that_don_t(env, spawn):
    program = "import time, urllib.request, peerage; peerage.get_peers().start(); time.sleep(600)"
    spawn([sys.executable, "-c", program], env=env | {"PEER_UPSTREAMS": "observe", "PEER_ROLE": "worker"})
    assert "such as GDAL, are invisible" in until(lambda: "are observing" in (said := upstreams(env)) and said)


@pytest.mark.parametrize(("name", "version"), [("httpx", "1.0.dev3"), ("aiohttp", "3.8.0")])
def test_an_unsupported_version_of_a_supported_library_is_named(env, tmp_path, name, version):
    (tmp_path / f"{name}.py").write_text(f"__version__ = {version!r}")
    output_of("-c", f"import {name}", env=env | {"PEER_UPSTREAMS": "observe"}, cwd=tmp_path)
    assert upstreams(env).strip().endswith(f"which the program imports: {name} {version}")


def test_without_the_peer_layer_the_log_says_that_nothing_is_observed(peer_env, upstream):
    env = peer_env(PYTHONPATH=":".join(sys.path), ENABLE_PEERS="false")
    done = send(env, "requests", [("GET", upstream.url, {}, None)] * 2)
    assert done.stderr.count("needs ENABLE_PEERS=true") == 1


def test_an_addition_counts_once_and_repeats_count_across_processes():
    with peerage.testing.fleet(3, timeout=2) as nodes:
        addition = fleet_table.Addition(counting(["/feeds/1", "/feeds/2"]))
        addition.save(nodes[0]._node)
        addition.save(nodes[0]._node)
        fleet_table.Addition(counting(["/feeds/2", "/feeds/3", "/feeds/3"])).save(nodes[1]._node)
        [(*_, row)] = fleet_table.read(nodes[2]._node).routes()
    assert (row.requests, row.repeats, row.repeat_seconds) == (5, 2, 2.0)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("path", "shown"),
    [
        ("/v1/chat/completions", "/v1/chat/completions"),
        ("/v1beta/models/large-2:generate", "/v1beta/models/*"),
        ("/items/7/", "/items/*/"),
        ("/Ann/b_c/d.json/\u00e9/v123/abcdefghijklmnop", "/*/*/*/*/*/*"),
        ("/a/b/c/d/e/f/g/h/i/j", "/a/b/c/d/e/f/g/*"),
        ("/word\n", "/*"),
        ("", "/"),
    ],
)
def test_only_short_words_and_versions_are_shown(path, shown):
    assert paths_of(counting([path])) == {shown: 1}


@pytest.mark.quick
@pytest.mark.parametrize("seed", range(20))
def test_the_routes_do_not_depend_on_which_process_has_sent_a_request(seed):
    chance = random.Random(seed)
    names = [first + second for first in "abcd" for second in "efgh"]
    paths = [f"/users/{name}/{chance.choice(['posts', 'likes'])}" for name in names]
    paths += [f"/{chance.choice('xy')}/{chance.choice(names[: chance.randint(1, 16)])}" for _ in range(30)]
    chance.shuffle(paths)
    fleet = Table()
    for start in range(0, len(paths), 4):
        fleet.merge(counting(paths[start : start + 4]))
        fleet = Table.load(json.loads(json.dumps(fleet.dump())))
    assert paths_of(fleet) == paths_of(counting(paths))
    assert {path for path in paths_of(fleet) if "users" in path} == {"/users/*/posts", "/users/*/likes"}


def test_distinct_urls_and_origins_take_bounded_memory_and_their_sum_is_exact():
    chance = random.Random(1)
    counted = Table()
    tracemalloc.start()
    try:
        for number in range(100_000):
            path = "/" + "/".join(chance.choices("abcdefghij", k=5)) + f"/{number}"
            row = counted.row_of(f"https://{number % 1000}.test", "GET", path)
            counted.count(row, number, 1.0, has_failed=False)
        size, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    rows = [row for *_, row in counted.routes()]
    assert size < 3_000_000 and len(rows) <= table.BRANCHES_MAX
    assert sum(row.requests for row in rows) == 100_000


RESPX = """
import asyncio, sys, httpx, respx

with respx.mock:
    respx.get(sys.argv[1] + "/mocked").respond(text="mocked")
    respx.get(sys.argv[1] + "/real").pass_through()
    for path in "/mocked", "/real":
        url = sys.argv[1] + path
        print(httpx.get(url).text, asyncio.run(httpx.AsyncClient().get(url)).text)
"""


def test_respx_works_while_requests_are_observed(upstream, peer_env):
    pytest.importorskip("respx")
    env = peer_env(ENABLE_PEERS="false", PEER_UPSTREAMS="observe")
    assert output_of("-c", RESPX, upstream.url, env=env).split() == ["mocked", "mocked"]
    assert len(upstream.visits) == 2
