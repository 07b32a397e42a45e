"""Checks against a model whether each request is sent, with random users, models, paths, failures and times."""

import collections
import json
import random

import pytest
from rig.seeds import seeds
from rig.shielded import Site

import peerage.http
import peerage.testing

FAILURES = 2
REST_S = 100
PAUSE_S = 250
STEPS_S = 0, 0, 0, 0, 0, 70  # no sum comes closer to REST_S or PAUSE_S than the test's real duration
USERS = {}, {"Authorization": "ann"}, {"Authorization": "bob"}, {"Private-Token": "carl"}
# Each entry has a path, a model, and the group whose pause and circuit breaker apply to the request.
ROUTES = [("/cars", "big", "others"), *((f"/batches/{number}", None, "others") for number in range(5))]
REQUESTS = (
    ("/v1/chat/completions", "big", "big"),
    ("/v1/embeddings", "big", "big"),
    ("/v1/chat/completions", "small", "small"),
    ("/model/small/invoke", None, "small"),
    ("/files/1", None, "files"),
    ("/files/2", "big", "files"),
    *ROUTES,
)
THROTTLE = {"failures": FAILURES, "rest": REST_S, "wait": 0, "model b*": {"concurrency": 9}, "/files/*": {}}
RESPONSES = {
    "success": (200, {}, ""),
    "limit": (429, {"Retry-After": PAUSE_S}, ""),
    "spent": (403, {"RateLimit": f'"a";r=0;t={PAUSE_S}'}, ""),
    "overload": (503, {"Retry-After": PAUSE_S}, ""),
    "error": (500, {}, ""),
}


class Expected:
    """Predicts which requests must be refused."""

    def __init__(self):
        self.now_s = 0
        # Keyed by (group, user, path), (group, user) or group; the key None pauses everyone.
        self.paused_until_s = collections.Counter()
        self.failures = collections.Counter()
        self.rests_until_s = collections.Counter()

    def is_sent(self, group, user, path):
        if any(self.paused_until_s[whom] > self.now_s for whom in ((group, user, path), (group, user), group, None)):
            return False
        return self.failures[group] < FAILURES or self.rests_until_s[group] < self.now_s

    def note(self, group, user, path, kind):
        until_s = self.paused_until_s
        if kind == "overload":
            until_s[group] = self.now_s + PAUSE_S
        elif kind in ("limit", "spent") and group == "others":
            until_s[group, user, path] = self.now_s + PAUSE_S
            until_s[group, user] = sorted(until_s[group, user, each] for each, _, _ in ROUTES)[-4]
        elif kind in ("limit", "spent"):
            until_s[group, user] = self.now_s + PAUSE_S
        self.failures[group] = self.failures[group] + 1 if kind in ("overload", "error") else 0
        self.rests_until_s[group] = self.now_s + REST_S


def await_counts(nodes):
    """Wait until each node has the latest counts of failures. The decider sends them ahead of any later grant."""
    for node in nodes:
        with node.throttle("counts", concurrency=1):
            pass


def run_history(site, draw):
    """Return how many requests were refused."""
    server = site.upstream(lambda visit: RESPONSES[visit.headers["Kind"]])
    client = site.bare()
    expected = Expected()
    refused = 0
    for _ in range(150):
        node = draw.choice(site.nodes)
        if step_s := draw.choice(STEPS_S):
            peerage.testing.advance(step_s)
            expected.now_s += step_s
        if draw.random() < 0.01:
            node.throttle(server.url).pause(REST_S)
            expected.paused_until_s[None] = expected.now_s + REST_S
        path, model, group = draw.choice(REQUESTS)
        headers = draw.choice(USERS)
        user = next(iter(headers.values()), None)
        kind = draw.choice([*RESPONSES, "success", "error"])
        before = len(server.visits)
        with peerage.http.upstream(server.url, node.cache(site.name), throttle=THROTTLE):
            body = json.dumps({"model": model})
            client.request("POST", server.url + path, headers=headers | {"Kind": kind}, content=body)
        is_sent = len(server.visits) > before
        assert is_sent == expected.is_sent(group, user, path), (path, model, user, vars(expected))
        if is_sent:
            expected.note(group, user, path, kind)
        if is_sent and expected.failures[group]:
            await_counts(site.nodes)
        refused += not is_sent
    return refused


@pytest.mark.moves_clock
def test_a_request_is_refused_only_for_a_failure_of_its_own_group_and_key():
    with peerage.testing.fleet(3, timeout=2) as nodes:
        for seed in seeds(4):
            print("seed", seed)
            with Site("httpx", nodes) as site:
                assert 0 < run_history(site, random.Random(seed)) < 150
