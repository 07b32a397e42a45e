"""Draws users, headers, responses, writes, drops, options and times, and checks each response against a model.

Each body names the fetch that has made it. So the checker knows whose request that was, when it was last confirmed, and
which writes it has seen. Callers run concurrently in each round, and the clock moves between the rounds. Some
rounds have silent connections, some follow a full cache, and in one a host joins that has already fetched on its own.

Without peerage, each call would send one request. So the upstream may see none twice, except after a useless 304.
"""

import collections
import random
import secrets
import threading
import time
from typing import NamedTuple

import pytest
from rig import until
from rig.seeds import seeds
from rig.shielded import MAIN_LIBRARIES, Site, begin

import peerage
import peerage.http
import peerage.testing

PATHS = "/named/a", "/named/a/b/", "/plain"
# Maps each written path to the paths that the write always changes, and those that it changes if it succeeds.
WRITES = {
    "/named/a": (["/named/a"], []),
    "/named/a/b": (["/named/a/b/"], ["/named/a"]),
    "/named/a/b/c/d": ([], ["/named/a", "/named/a/b/"]),
    "/named/ab": ([], []),
    "/plain/": (["/plain"], []),
    "/plain/7": ([], ["/plain"]),
}
# Maps each dropped URL to the paths that the drop must invalidate.
DROPS = {"": PATHS, "/*": PATHS, "/named/*": PATHS[:2], "/named/a/b/*": PATHS[1:2]} | {path: [path] for path in PATHS}
ROUNDS = 40
CACHE_BYTES = 4 << 20
SILENCE_S = 0.3  # the read timeout in a round with silent connections
# The headers that can carry a user's name. Those in IGNORED do not tell users apart.
HEADERS = [{}, *({name: f"id={user}"} for name in ("Authorization", "Cookie", "X-Shop") for user in ("ann", "bob"))]
IGNORED = [{}, {"traceparent": "1"}, {"X-Request-Id": "2"}]
STEPS_S = 0, 0, 0, 40, 110, 260, 1000  # far from all sums of the lifetimes below, compared with the test's real time
TTLS_S = 60, 150
STALES_S = 0, 200, 500


class Policy(NamedTuple):
    headers: dict
    fresh_s: int = 0
    loading_s: int = 0
    failing_s: int = 0


POLICIES = [
    Policy({}),
    Policy({"Cache-Control": "no-cache"}),
    Policy({"Cache-Control": "max-age=100"}, 100),
    Policy({"Cache-Control": "public, max-age=100", "Vary": "Accept"}, 100),
    Policy({"Cache-Control": "max-age=100", "Age": "70"}, 30),
    Policy({"Cache-Control": "max-age=100, must-revalidate"}, 100),
    Policy({"Cache-Control": "max-age=100, stale-while-revalidate=100, stale-if-error=500"}, 100, 100, 500),
    Policy({"Cache-Control": "private, max-age=100"}, 100),
    Policy({"Cache-Control": "no-store, max-age=100"}, 100),
    Policy({"Cache-Control": "max-age=100", "Set-Cookie": "session=1; Path=/nowhere"}, 100),
    Policy({"Cache-Control": "max-age=100", "Vary": "traceparent"}, 100),
]


class Fetched(NamedTuple):
    request: tuple
    call: str
    policy: Policy
    writes: int
    at_s: int


class Model:
    """The model's upstream, which records all its responses."""

    def __init__(self, seed):
        self.draw = random.Random(seed)
        self.lock = threading.Lock()
        self.now_s = 0
        self.is_down = False
        self.silences = 0  # how many further reads get no answer
        self.requests = collections.Counter()  # counts by call, except for the requests that got a useless 304
        self.applied = dict.fromkeys(PATHS, 0)  # how often each path has changed
        self.returned = dict.fromkeys(PATHS, 0)  # for each path, the last change whose call has returned
        self.changes = {}  # maps the call of a write to the counts that it has raised in `applied`
        self.fetches = {}  # maps a body to its first fetch, and to each 304 that has confirmed it

    def answer(self, visit):
        path = visit.path.partition("?")[0]
        with self.lock:
            pause_s = self.draw.choice([0, 0, 0.01])
            self.requests[visit.headers["X-Call"]] += 1
            is_silent = visit.command == "GET" and self.silences > 0
            self.silences -= is_silent
            answer = None if is_silent else self._decide(visit, path)
        if is_silent:
            visit.rfile.read(1)  # until the client hangs up
        time.sleep(pause_s)
        return answer

    def change(self, call, paths):
        for path in paths:
            self.applied[path] += 1
        self.changes[call] = {path: self.applied[path] for path in paths}

    def note_return(self, call):
        with self.lock:
            for path, count in self.changes[call].items():
                self.returned[path] = max(self.returned[path], count)

    def _decide(self, visit, path):
        if visit.command == "POST":
            status = self.draw.choice([200, 502])
            own, above = WRITES[path]
            self.change(visit.headers["X-Call"], own + above if status == 200 else own)
            return status, {}, ""
        if self.is_down:
            return self.draw.choice([None, (500, {}, "down"), (429, {}, "down")])
        policy = self.draw.choice(POLICIES)
        request = visit.path, *(visit.headers[name] for name in ("Authorization", "Cookie", "X-Shop"))
        fetched = Fetched(request, visit.headers["X-Call"], policy, self.applied.get(path, 0), self.now_s)
        known = (visit.headers["If-None-Match"] or "").strip('"')
        if known and self.fetches[known][0].writes == fetched.writes and self.draw.random() < 0.7:
            earlier = self.fetches[known][0].policy  # a 304 must not change the stored headers, so it repeats them
            self.fetches[known].append(fetched._replace(policy=earlier))
            return 304, earlier.headers, ""
        if known and self.draw.random() < 0.1:
            self.requests[visit.headers["X-Call"]] -= 1
            return 304, {"ETag": '"other"'}, ""
        body = str(len(self.fetches))
        self.fetches[body] = [fetched]
        return 200, policy.headers | ({"ETag": f'"{body}"'} if self.draw.random() < 0.6 else {}), body


def age_allowed_s(fetched, options, is_down):
    """Return the age up to which another caller may get this response. It is 0 if none may."""
    headers = fetched.policy.headers
    control = headers.get("Cache-Control", "")
    ttl_s = options["ttl"].get("/named/*") if fetched.request[0].startswith("/named/") else None
    has_ttl = ttl_s is not None
    is_forced = has_ttl and options.get("force")
    if "Set-Cookie" in headers or headers.get("Vary") == "traceparent":
        return 0
    if not is_forced and ("no-store" in control or ("private" in control and fetched.request[1] is None)):
        return 0
    fresh_s = ttl_s if has_ttl else fetched.policy.fresh_s
    if not fresh_s or ("must-revalidate" in control and not has_ttl):
        return fresh_s
    return fresh_s + max(options.get("stale", 0), fetched.policy.loading_s, fetched.policy.failing_s * is_down)


class History:
    def __init__(self, site, seed, settings):
        self.draw = random.Random(seed)
        self.model = Model(seed)
        self.upstream = site.upstream(self.model.answer)
        self.site = site
        self.settings = settings
        self.late_round = self.draw.randrange(5, ROUNDS - 10)
        self.has_silences = False
        if seed % 2:
            site.name = "upstreams"
        self.force = self.draw.random() < 0.3
        self.edit_options()
        self.users = self.draw.sample(HEADERS, 3)
        self.shared = 0

    def edit_options(self):
        """Replace all clients, as a reload does. The stored responses stay."""
        ttl = {"/named/*": self.draw.choice([None, *TTLS_S])}
        self.options = {"ttl": ttl, "stale": self.draw.choice(STALES_S), "force": self.force}
        for client in getattr(self, "clients", ()):
            client.close()
        self.clients = self.site.clients(len(self.site.nodes), ignore_headers=["X-Call"], **self.options)

    def fill_cache(self, path):
        """Force evictions by filling the cache with set values, while one response stays in use."""
        sessions = self.site.nodes[0].cache("sessions", ttl="1d", copies=False)
        for _ in range(40):
            sessions.set_many({secrets.token_hex(8): bytes(CACHE_BYTES // 400) for _ in range(50)})
            self.read(self.clients[1], path, "", self.users[0] | {"X-Call": secrets.token_hex(8)})

    def add_late_host(self):
        """Start a node that fetches before it can find the fleet, and then a node whose port range covers both."""
        nodes = self.site.nodes
        first = self.settings["port"]
        for port, count in (first + 8, 2), (first, 10):
            node = peerage.Peers(enable_peers=True, **self.settings | {"port": port, "port_range": count})
            node._node.forgo_default_directory()
            self.site.callback(node.close, 0)
            node.start()
            nodes.append(node)
            if port != first:
                assert len(node.members()) == 1
                client = self.site.client(len(nodes) - 1, ignore_headers=["X-Call"], **self.options)
                client.get(self.upstream.url + "/x/y/z/0/1", headers={"X-Call": "late"})
        until(lambda: all(sum(member.owns for member in node.members()) == len(nodes) for node in nodes))
        until(lambda: not any(node.stats()["rebalancing"] for node in nodes))
        self.edit_options()

    def write(self, client, path, call):
        client.request("POST", self.upstream.url + path, headers={"X-Call": call})
        self.model.note_return(call)

    def drop(self, path, call):
        """Change a path, a folder or everything by an external write, and then drop the cached responses."""
        with self.model.lock:
            self.model.change(call, DROPS[path])
        peerage.http.drop(self.upstream.url + path)
        self.model.note_return(call)

    def read(self, client, path, query, headers):
        model = self.model
        writes = model.returned[path]
        timeout = {"timeout": SILENCE_S} if self.has_silences else {}
        try:
            response = client.get(self.upstream.url + path + query, headers=headers, **timeout)
        except Exception:
            assert model.is_down or self.has_silences
            return
        if response.status_code != 200:
            assert (model.is_down, response.text) == (True, "down")
            return
        fetches = list(model.fetches[response.text])
        request = path + query, *(headers.get(name) for name in ("Authorization", "Cookie", "X-Shop"))
        assert fetches[0].request == request, "a response to other credentials"
        assert fetches[0].writes >= writes, "a response from before a write"
        if all(fetched.call != headers["X-Call"] for fetched in fetches):
            self.shared += 1
            may_fail = model.is_down or self.has_silences
            allowed = [model.now_s - each.at_s < age_allowed_s(each, self.options, may_fail) for each in fetches]
            assert any(allowed), f"too old or not shareable: {fetches} at {model.now_s} with {self.options}"

    def run_round(self, number):
        draw = self.draw
        step_s = draw.choice(STEPS_S)
        if step_s:
            peerage.testing.advance(step_s)
        self.model.now_s += step_s
        path = draw.choice(PATHS)
        self.model.is_down = self.has_silences = False
        self.model.silences = 0
        if number == self.late_round:
            self.add_late_host()
        elif draw.random() < 0.04:
            self.fill_cache(path)
        self.model.is_down = draw.random() < 0.2
        self.has_silences = draw.random() < 0.08
        self.model.silences = draw.choice([1, 2]) * self.has_silences
        if draw.random() < 0.1:
            self.edit_options()
        futures = []
        for at, client in enumerate(self.clients * 2):
            call = f"{number}.{at}"
            if draw.random() < 0.06:
                futures.append(begin(self.write, client, draw.choice(list(WRITES)), call))
            elif draw.random() < 0.03:
                futures.append(begin(self.drop, draw.choice(list(DROPS)), call))
            else:
                headers = draw.choice(self.users) | draw.choice(IGNORED) | {"X-Call": call}
                futures.append(begin(self.read, client, path, draw.choice(["", "", "?page=2"]), headers))
        for future in futures:
            if (error := future.result()) is not None:
                raise error
        assert max(self.model.requests.values(), default=0) <= 1, "more requests than without peerage"


@pytest.mark.moves_clock
@pytest.mark.parametrize("library", MAIN_LIBRARIES)
def test_nobody_gets_a_response_of_another_user_one_too_old_or_one_from_before_a_write(library, peer_env):
    shared = 0
    for seed in seeds(2):
        print("seed", seed)
        settings = {"secret": secrets.token_hex(32), "label": secrets.token_hex(4), "listen": "127.0.0.1"}
        settings |= {"port": int(peer_env()["PEER_PORT"]), "port_range": 8, "timeout": 2, "cache_bytes": CACHE_BYTES}
        with peerage.testing.fleet(3, **settings) as nodes, Site(library, list(nodes)) as site:
            history = History(site, seed, settings)
            for number in range(ROUNDS):
                history.run_round(number)
            shared += history.shared
    assert shared > 20
