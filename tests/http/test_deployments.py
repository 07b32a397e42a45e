"""Tests shielded clients in real processes: under gunicorn, with Redis, on two hosts, and while the fleet changes."""

import contextlib
import itertools
import json
import os
import secrets
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
from deployed_upstream import DOWNLOAD_BYTES, MIB, Upstream
from rig import DEADLINE_S, await_port, hosts, releases, settled, started, until
from rig.workers import stop, until_waiting

CLIENTS = "httpx.Client", "httpx.AsyncClient", "requests.Session"
WORKER = [sys.executable, "-c", "import deployed_worker; deployed_worker.main()"]
UVICORN = [sys.executable, "-m", "uvicorn", "deployed_upstream:app", "--no-date-header", "--timeout-keep-alive", 600]
PATHS = [f"/page/{number}" for number in range(16)]  # enough paths that each worker owns some of their keys
BOTH_RELEASES = releases.LAST, releases.PRESENT
FIRST = "version 0 for all"
SECOND = "version 1 for all"
SHORT_S = 2  # a lifetime that tests wait out


class Answer(NamedTuple):
    status: int
    text: str
    cache_status: str
    age_s: int


class Caller:
    """A worker with a shielded client."""

    concurrent_paths = PATHS

    def __init__(self, worker, upstream, kind="httpx.Client", client_options=None, **options):
        self.worker = worker
        self.upstream = upstream
        self.prefix = "a" if "Async" in kind else ""
        worker("shield", kind, options, client_options or {})

    def begin(self, path, method="GET", headers=None):
        return self.worker.ask(self.prefix + "send", method, self.upstream.url + path, headers)

    def get(self, path, user=None):
        return answer_of(self.begin(path, headers={"X-User": user} if user else None))

    def texts(self, paths):
        return {answer_of(each).text for each in [self.begin(path) for path in paths]}

    def post(self, *paths):
        assert {answer_of(each).status for each in [self.begin(path, "POST") for path in paths]} == {200}


class SerialCaller(Caller):
    """Sends one request at a time. Threads that share an HTTP/2 connection of httpx can break it."""

    concurrent_paths = PATHS[:1]

    def texts(self, paths):
        return {self.get(path).text for path in paths}

    def post(self, *paths):
        for path in paths:
            super().post(path)


def answer_of(future):
    return Answer(*future.result(DEADLINE_S))


def texts_of(callers, paths):
    return set().union(*(caller.texts(paths) for caller in callers))


def assert_fetched(upstream, paths, *statuses):
    assert {path: upstream.statuses(path) for path in paths} == dict.fromkeys(paths, list(statuses))


@pytest.fixture
def upstream_port(ports):
    return ports.base + 24


@pytest.fixture
def start_upstream(spawn, tmp_path):
    """start_upstream(command, url) -> Upstream, once it listens."""

    def start(command, url):
        made = Upstream(tmp_path / f"upstream-{secrets.token_hex(4)}", url)
        spawn(command, env=os.environ | {"UPSTREAM_FOLDER": str(made.folder)}).await_log("unning on")
        return made

    return start


@pytest.fixture
def upstream(start_upstream, upstream_port):
    return start_upstream([*UVICORN, "--port", upstream_port], f"http://127.0.0.1:{upstream_port}")


@pytest.fixture
def callers(worker, upstream):
    """callers(count, kind, **changes to the environment) -> the callers of a settled fleet."""

    def start(count, kind="httpx.Client", **changes):
        workers = settled(started([worker(WORKER, **changes) for _ in range(count)]))
        return [Caller(each, upstream, kind) for each in workers]

    return start


# -- What holds in each fleet -----------------------------------------------------------------------


def check_coalescing(callers, upstream, owners):
    """Concurrent callers in all workers cause one fetch for each path."""
    paths = callers[0].concurrent_paths
    before = sum(each("stats")["loads_joined"] for each in owners)
    upstream.set(is_held=True)
    running = [caller.begin(path) for caller in callers for path in paths]
    for path in paths:
        upstream.await_statuses(path, 200)
    until_waiting(owners, before + len(paths) * (len(callers) - 1))
    upstream.set(is_held=False)
    assert {answer_of(each).text for each in running} == {FIRST}
    assert texts_of(callers, paths) == {FIRST}
    assert_fetched(upstream, paths, 200)


def check_writes(callers, upstream):
    """A write in any worker invalidates the response in all workers."""
    paths = [f"/written{path}" for path in PATHS]
    assert texts_of(callers, paths) == {FIRST}
    for version, writer in enumerate(callers, 1):
        writer.post(*paths)
        assert texts_of(callers, paths) == {f"version {version} for all"}
    assert_fetched(upstream, paths, *[200] * (len(callers) + 1))


def check_users(callers, upstream):
    for caller in callers:
        assert [caller.get("/me", user).text for user in ("ann", "bob")] == ["version 0 for ann", "version 0 for bob"]
    assert upstream.statuses("/me") == [200, 200]


def check_expiry(callers, upstream):
    """An expired response hides an outage from all workers, and is then revalidated once."""
    paths = [f"/aging{path}" for path in PATHS]
    upstream.set(control=f"max-age={SHORT_S}, stale-if-error=600")
    assert callers[0].texts(paths) == {FIRST}
    time.sleep(SHORT_S)
    upstream.set(failure=500)
    assert texts_of(callers, paths) == {FIRST}
    upstream.set(failure=None, control="max-age=600")
    assert texts_of(reversed(callers), paths) == {FIRST}
    assert_fetched(upstream, paths, 200, *[500] * len(callers), 304)


def check_refresh(callers, upstream):
    """A request with `no-cache` replaces the response in all workers."""
    paths = [f"/refreshed{path}" for path in PATHS]
    assert texts_of(callers, paths) == {FIRST}
    upstream.set(failure=404)
    for path in paths:
        assert answer_of(callers[0].begin(path, headers={"Cache-Control": "no-cache"})).status == 404
    upstream.set(failure=None)
    assert {caller.get(path).status for caller in callers for path in paths} == {404}
    assert_fetched(upstream, paths, 200, 404)


def check_fleet(callers, upstream, others=()):
    """`others` are the fleet's workers that have no client."""
    check_coalescing(callers, upstream, [*(caller.worker for caller in callers), *others])
    check_users(callers, upstream)
    check_writes(callers, upstream)
    check_expiry(callers, upstream)
    check_refresh(callers, upstream)


def test_four_workers_fetch_and_revalidate_once_and_see_each_others_writes(callers, upstream):
    """There are more workers than replicas, so some workers have only copies."""
    check_fleet(callers(4), upstream)


@pytest.mark.skipif(sys.platform != "linux", reason="claims need Linux")
def test_on_one_host_a_miss_and_a_write_ask_nobody(callers, upstream):
    first, *_ = fleet = callers(4, PEER_LOAD_TIMEOUT="3")  # until this timeout has passed, new workers claim few loads
    numbers = itertools.count()

    def requests_of_a_miss_and_a_write():
        path, before = f"/claimed/{next(numbers)}", first.worker("stats")
        assert first.get(path).text == FIRST
        first.post(path)
        after = first.worker("stats")
        assert texts_of(fleet, [path]) == {SECOND}
        assert_fetched(upstream, [path], 200, 200)
        requests = sum(after[name] - before[name] for name in ("asks_by_threads", "asks_by_loops", "calls"))
        return requests - (after["throttles_calls"] - before["throttles_calls"])

    until(lambda: requests_of_a_miss_and_a_write() == 0 and first.worker("stats")["loads_claimed"])


@pytest.mark.parametrize("kind", [*CLIENTS, "httpx2.Client", "httpx2.AsyncClient"])
def test_a_fleet_shares_the_responses_of_each_client(callers, upstream, kind):
    check_fleet(callers(2, kind), upstream)


@pytest.mark.parametrize("kind", ["httpx.Client", "httpx.AsyncClient"])
def test_a_fleet_shares_responses_over_http2(worker, start_upstream, upstream_port, kind):
    caller = SerialCaller if kind == "httpx.Client" else Caller
    address = f"127.0.0.1:{upstream_port}"
    command = [sys.executable, "-m", "hypercorn", "deployed_upstream:app", "--bind", address, "--keep-alive", 600]
    upstream = start_upstream(command, f"http://{address}")
    workers = settled(started([worker(WORKER) for _ in range(2)]))
    check_fleet([caller(each, upstream, kind, {"http1": False, "http2": True}) for each in workers], upstream)
    assert {each.http_version for each in upstream.seen()} == {"2"}


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_guest_shares_with_the_workers(callers, worker, upstream, kind):
    workers = callers(2, kind)
    guest = Caller(*started([worker(WORKER, PEER_ROLE="guest")]), upstream, kind)
    everyone = [guest, *workers]
    check_coalescing(everyone, upstream, [each.worker for each in everyone])
    check_users(everyone, upstream)
    guest.post(*PATHS)
    assert texts_of(everyone, PATHS) == {SECOND}
    workers[0].post(*PATHS)
    assert texts_of(workers, PATHS) == {"version 2 for all"}
    until(lambda: guest.texts(PATHS) == {"version 2 for all"})  # a write does not wait for a guest
    assert_fetched(upstream, PATHS, 200, 200, 200)
    check_expiry(everyone, upstream)
    check_refresh(everyone, upstream)


@pytest.mark.parametrize("kind", CLIENTS)
def test_without_peers_each_process_caches_for_itself(worker, upstream, kind):
    first, second = (Caller(worker(WORKER, ENABLE_PEERS=None, PEER_SECRET=None), upstream, kind) for _ in range(2))
    check_fleet([first], upstream)
    assert texts_of([second, second], PATHS) == {FIRST}
    assert_fetched(upstream, PATHS, 200, 200)


def test_an_older_release_may_own_the_keys(worker, upstream):
    older = [worker(releases.python(releases.LAST, "import peer_worker; peer_worker.main()")) for _ in range(2)]
    present = [worker(WORKER) for _ in range(2)]
    settled(started(older + present))
    check_fleet([Caller(each, upstream) for each in present], upstream, older)
    assert sum(each("stats")["loads_joined"] for each in older) > 0


def test_beside_an_older_release_each_write_invalidates_the_others_responses(worker, upstream):
    older = worker(releases.python(releases.LAST, "import deployed_worker; deployed_worker.main()"))
    callers = [Caller(each, upstream) for each in settled(started([older, worker(WORKER)]))]
    assert texts_of(callers, PATHS) == {FIRST}
    assert {len(upstream.statuses(path)) for path in PATHS} == {1}
    paths = [*PATHS, "/", "/list/"]
    for version, (writer, first_reader) in enumerate(itertools.product(callers, callers), 1):
        writer.post(*paths)
        for reader in first_reader, *callers:  # the first reader creates the generations
            assert reader.texts(paths) == {f"version {version} for all"}


@pytest.mark.parametrize("status", [500, 429])
@pytest.mark.parametrize("order", list(itertools.permutations(BOTH_RELEASES)), ids="-".join)
def test_a_shared_failure_crosses_the_releases_and_both_monitors_name_it(worker, upstream, peer_env, order, status):
    """The first waiter retries once, and all others get its failure, even through an owner of the other release."""
    of_callers, of_owners = order
    workers = settled(started([worker(releases.python(each, WORKER[-1])) for each in [of_callers, of_owners] * 2]))
    fetching, waiting = (Caller(each, upstream) for each in workers[::2])
    upstream.set(is_held=True, failure=status)
    fetches = [fetching.begin(path) for path in PATHS * 2]
    until_waiting(workers, len(PATHS))
    waits = [waiting.begin(path) for path in PATHS]
    until_waiting(workers, 2 * len(PATHS))
    upstream.set(is_held=False)
    assert {answer_of(each).status for each in fetches + waits} == {status}
    assert all("collapsed" in answer_of(each).cache_status for each in waits)
    assert_fetched(upstream, PATHS, status, status)
    assert sum(each("stats")["loads_joined"] for each in workers[1::2]) > 0

    def failures_shown_by(release):
        top = releases.python(release, "import runpy; runpy.run_module('peerage', run_name='__main__')")
        shown = json.loads(subprocess.run([*top, "top", "--json"], env=peer_env(), stdout=subprocess.PIPE).stdout)
        return [row["failure"]["exception"] for row in shown["usage"] if row["failure"]]

    for release in BOTH_RELEASES:
        assert until(lambda release=release: failures_shown_by(release)) == [f"HTTP {status}"]


@pytest.mark.parametrize("steps", [("old", "old,new"), ("old,new", "new,old"), ("new,old", "new")], ids=" to ".join)
def test_a_write_invalidates_in_all_workers_while_the_secret_is_changed(worker, upstream, steps):
    known = {"old": secrets.token_hex(32), "new": secrets.token_hex(32)}
    values = [",".join(known[name] for name in step.split(",")) for step in steps]
    workers = settled(started([worker(WORKER, PEER_SECRET=value) for value in values * 2]))
    callers = [Caller(each, upstream) for each in workers]
    assert texts_of(callers, PATHS) == {FIRST}
    first_secrets = {step.partition(",")[0] for step in steps}
    assert_fetched(upstream, PATHS, *[200] * len(first_secrets))
    for version, writer in enumerate(callers, 1):
        writer.post(*PATHS)
        assert texts_of(callers, PATHS) == {f"version {version} for all"}


@pytest.mark.parametrize("kind", CLIENTS)
def test_a_frozen_worker_fails_no_request_and_misses_no_write(callers, upstream, kind):
    frozen, *others = callers(3, kind)
    assert texts_of([frozen, *others], PATHS) == {FIRST}
    stop(frozen.worker)
    assert texts_of(others, [*PATHS, *(f"/new{path}" for path in PATHS)]) == {FIRST}
    assert_fetched(upstream, PATHS, 200)
    others[0].post(*PATHS)
    assert texts_of(others, PATHS) == {SECOND}
    os.kill(frozen.worker.pid, signal.SIGCONT)
    assert frozen.texts(PATHS) == {SECOND}


def test_a_waiter_takes_over_the_fetch_of_a_frozen_worker(callers, upstream):
    frozen, *others = callers(3)
    upstream.set(is_held=True)
    for path in PATHS:
        frozen.begin(path)
        upstream.await_statuses(path, 200)
    stop(frozen.worker)
    upstream.set(is_held=False)
    assert texts_of(others, PATHS) == {FIRST}
    assert_fetched(upstream, PATHS, 200, 200)


# -- Two hosts --------------------------------------------------------------------------------------


def test_two_hosts_share_all_responses_but_those_of_their_loopback(worker, start_upstream, stack):
    if reason := hosts.why_not():
        pytest.skip(reason)
    net = stack.enter_context(contextlib.closing(hosts.Hosts(2)))

    def upstream_on(host, address):
        return start_upstream(net.command(host, *UVICORN, "--host", address, "--port", 80), f"http://{address}")

    def worker_on(host):
        with_own_name = ["unshare", "--uts", "sh", "-c", f'hostname host{host} && exec "$@"', "-"]
        address = net.address(host)
        command = net.container(host, *with_own_name, *WORKER)
        return worker(command, PEERS=net.peers, PEER_LISTEN=address, PEER_ADVERTISE_ADDR=address)

    common = upstream_on(0, net.address(0))
    callers = [Caller(each, common) for each in settled(started([worker_on(host) for host in (0, 0, 1, 1)]))]
    check_fleet(callers, common)

    sidecars = [upstream_on(host, "127.0.0.1") for host in (0, 1)]
    for number, caller in enumerate(callers):
        caller.upstream = sidecars[number // 2]
    assert texts_of(callers, PATHS) == {FIRST}
    for sidecar in sidecars:
        assert_fetched(sidecar, PATHS, 200)


# -- Redis ------------------------------------------------------------------------------------------


@pytest.fixture(params=["true", "false"], ids=["peers", "no peers"])
def successors(request, worker, upstream, redis):
    """Each `next` stops the previous caller, and starts a new one that shares only Redis with it."""

    def one_after_another():
        while True:
            process = worker(WORKER, PEER_REDIS_URL=redis.url, ENABLE_PEERS=request.param)
            yield Caller(*started([process]), upstream)
            process("close")
            process.end()

    return one_after_another()


def test_a_fleet_with_redis_shares_responses(callers, upstream, redis):
    check_fleet(callers(2, PEER_REDIS_URL=redis.url), upstream)


def test_redis_keeps_responses_and_invalidations_for_later_processes(successors, upstream):
    assert next(successors).get("/page", "ann").text == "version 0 for ann"
    caller = next(successors)
    assert caller.get("/page", "ann").text == "version 0 for ann"
    assert upstream.statuses("/page") == [200]
    assert caller.get("/page", "bob").text == "version 0 for bob"
    next(successors).post("/page")
    caller = next(successors)
    assert [caller.get("/page", user).text for user in ("ann", "bob")] == ["version 1 for ann", "version 1 for bob"]


def test_a_response_ages_in_redis(successors, upstream):
    upstream.set(control=f"max-age={SHORT_S}, stale-if-error=600")
    next(successors).get("/page")
    time.sleep(SHORT_S)
    upstream.set(failure=500)
    stale = next(successors).get("/page")
    assert stale.text == FIRST
    assert stale.age_s >= SHORT_S
    assert "stale-if-error" in stale.cache_status
    upstream.set(failure=None, control="max-age=600")
    assert [next(successors).get("/page").text for _ in range(2)] == [FIRST, FIRST]
    assert upstream.statuses("/page") == [200, 500, 304]


def test_with_redis_alone_a_copy_outlives_anothers_write_only_until_it_expires(worker, upstream, redis):
    reader, writer = (
        Caller(worker(WORKER, PEER_REDIS_URL=redis.url, ENABLE_PEERS="false"), upstream) for _ in range(2)
    )
    upstream.set(control=f"max-age={SHORT_S}")
    assert texts_of([reader, writer], ["/page"]) == {FIRST}
    writer.post("/page")
    assert writer.get("/page").text == SECOND
    time.sleep(SHORT_S)
    assert reader.get("/page").text == SECOND


def test_without_a_secret_no_response_reaches_redis(worker, upstream, redis):
    changes = {"PEER_REDIS_URL": None, "REDIS_URL": redis.url, "ENABLE_PEERS": None, "PEER_SECRET": None}
    first, second = (Caller(worker(WORKER, **changes), upstream) for _ in range(2))
    check_fleet([first], upstream)
    assert second.texts(PATHS) == {FIRST}
    assert_fetched(upstream, PATHS, 200, 200)
    assert redis("DBSIZE") == 0


def test_a_fleet_goes_on_when_redis_dies(callers, upstream, redis):
    two = callers(2, PEER_REDIS_URL=redis.url)
    redis.kill()
    check_fleet(two, upstream)


# -- gunicorn ---------------------------------------------------------------------------------------

SITE_WORKERS = 2
SERVERS = [
    pytest.param("sync", "requests.Session", id="sync"),
    pytest.param("gthread", "httpx.Client", id="gthread"),
    pytest.param("gevent", "requests.Session", id="gevent-requests", marks=pytest.mark.gevent),
    pytest.param("gevent", "httpx.Client", id="gevent-httpx", marks=pytest.mark.gevent),
    pytest.param("uvicorn_worker.UvicornWorker", "httpx.AsyncClient", id="uvicorn"),
]
NAMING_SERVERS = [
    pytest.param("sync", "requests.request", id="sync-upstream"),
    pytest.param("gthread", "urllib", id="gthread-upstream"),
    pytest.param("gevent", "urllib", id="gevent-upstream", marks=pytest.mark.gevent),
    pytest.param("uvicorn_worker.UvicornWorker", "aiohttp, Async", id="uvicorn-upstream"),
]


@pytest.fixture
def site(gunicorn, upstream):
    """site(worker class, client, *options, background) -> a Server whose workers have settled."""

    def start(worker_class, kind, *options, background=False):
        application = "deployed_site:asgi" if "Async" in kind else "deployed_site:wsgi"
        if worker_class == "gthread":
            options = *options, "--threads", 8
        server = gunicorn(
            application, worker_class, SITE_WORKERS, *options, UPSTREAM=upstream.url, CLIENT=kind, BACKGROUND=background
        )
        await_port(server.port)
        until(lambda: values_of_all(server, "/state") == {True}, what=server.log.read_text)
        return server

    return start


def visit(server, path, body=None):
    """Return the worker's process id and its answer."""
    answer = server.get(path, body=body, attempts=3)
    assert answer.status == 200, server.log.read_text()
    return tuple(json.loads(answer.body))


def values_of_all(server, path):
    """Visit a path until each worker has answered, and return all their answers."""
    said = set()
    with ThreadPoolExecutor(4) as threads:

        def have_all_answered():
            said.update(threads.map(lambda _: visit(server, path), range(4)))
            return {pid for pid, _ in said} >= set(server.children()) and len(server.children()) == SITE_WORKERS

        until(have_all_answered, what=server.log.read_text, pause_s=0.01)
    return {value for _, value in said}


@pytest.mark.parametrize("options", [(), ("--preload",)], ids=["import after fork", "preload"])
@pytest.mark.parametrize(("worker_class", "kind"), SERVERS + NAMING_SERVERS)
def test_the_workers_of_gunicorn_fetch_once_and_see_a_write(site, upstream, worker_class, kind, options):
    server = site(worker_class, kind, *options)
    visits = []
    upstream.set(is_held=True)
    with ThreadPoolExecutor(200) as threads:

        def do_all_wait():
            visits.append(threads.submit(visit, server, "/page"))
            return all(server.logged(f"{pid} forwards /page") for pid in server.children())

        try:
            until(do_all_wait, what=server.log.read_text, pause_s=0.1)
        finally:
            upstream.set(is_held=False)
    assert {each.result()[1] for each in visits} == {FIRST}
    assert upstream.statuses("/page") == [200]
    visit(server, "/page", body=b"")
    assert values_of_all(server, "/page") == {SECOND}
    assert upstream.statuses("/page") == [200, 200]


@pytest.mark.parametrize("options", [(), ("--preload",)], ids=["import after fork", "preload"])
@pytest.mark.parametrize(("worker_class", "kind"), SERVERS)
def test_no_visitor_of_gunicorn_waits_for_a_background_revalidation(site, upstream, worker_class, kind, options):
    server = site(worker_class, kind, *options, background=True)
    upstream.set(control=f"max-age={SHORT_S}")
    visit(server, "/page")
    time.sleep(SHORT_S)
    upstream.set(control="max-age=600", is_held=True)
    assert values_of_all(server, "/page") == {FIRST}
    upstream.await_statuses("/page", 200, 304)
    assert values_of_all(server, "/page") == {FIRST}
    upstream.set(is_held=False)
    assert values_of_all(server, "/page") == {FIRST}
    server.shut_down()
    assert upstream.statuses("/page") == [200, 304]
    assert not server.logged("Traceback")


@pytest.mark.parametrize(("worker_class", "kind"), SERVERS)
def test_responses_and_invalidations_survive_a_reload(site, upstream, worker_class, kind):
    server = site(worker_class, kind)
    former = set(server.children())

    def texts():
        return {visit(server, path)[1] for path in PATHS}

    assert texts() == {FIRST}
    for path in PATHS:
        visit(server, path, body=b"")
    assert texts() == {SECOND}
    server.send_signal(signal.SIGHUP)
    while former & set(server.children()):
        assert texts() == {SECOND}
    assert texts() == {SECOND}
    assert_fetched(upstream, PATHS, 200, 200)


# -- Memory -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("framing", ["sized", "chunked"])
@pytest.mark.parametrize("kind", CLIENTS)
def test_a_streamed_gigabyte_takes_bounded_memory(worker, upstream, kind, framing):
    """The path pattern in `ttl` makes the client read ahead in a body of unknown length."""
    caller = Caller(*started([worker(WORKER)]), upstream, kind, ttl={"/download/*": 600})
    caller.get("/page")
    before = caller.worker("peak_bytes")
    length = caller.worker.ask(caller.prefix + "download", f"{upstream.url}/download/{framing}").result(4 * DEADLINE_S)
    assert length == DOWNLOAD_BYTES
    assert caller.worker("peak_bytes") - before < 64 * MIB
