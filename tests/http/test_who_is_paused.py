"""A pause or an open breaker stops only the key, the model or the pattern that has caused it."""

import json
import threading

import pytest
from every_client import Process
from rig import DEADLINE_S, until
from rig.shielded import Site, begin

import peerage.http
from peerage._monitoring import throttle_rows
from peerage._monitoring.diagnosis import throttle_series
from peerage._node import throttle_names
from peerage._throttles import _reports

CHAT = "/v1/chat/completions"
FAILURES = {"429": (429, {"Retry-After": "600"}), "503": (503, {"Retry-After": "600"}), "500": (500, {})}


def as_asked(visit):
    """Fail as the header `Fail` says."""
    return *FAILURES.get(visit.headers["Fail"], (200, {})), "{}"


class Api:
    """Wraps a named origin or a shielded client, with a shorthand for sending requests."""

    def __init__(self, process, limits, *, is_named=True, answer=as_asked, **options):
        self.node = process.nodes[0]
        self.client = process.bare()
        if is_named:
            self.server = process.named(answer, throttle=limits, **options)
        else:
            self.server = process.upstream(answer)
            process.client(bare=self.client, throttle=self.node.throttle(self.server.url, **limits), **options)
        self.throttle = process.nodes[1].throttle(self.server.url)

    def ask(self, what, fail="", key="ann", path=CHAT):
        """Send a request. `what` is a path or a model."""
        headers = {"Fail": fail} | ({"Authorization": key} if key else {})
        if what.startswith("/"):
            return self.client.get(self.server.url + what, headers=headers).status_code
        body = json.dumps({"messages": [], "model": what})
        return self.client.request("POST", self.server.url + path, headers=headers, content=body).status_code

    def rows(self):
        """Return the monitors' rows for this origin, keyed by the part of each name after the origin."""
        rows = throttle_rows.merge(self.node._node.figures.throttles())
        return {
            row["name"].removeprefix(self.server.url): row for row in rows if row["name"].startswith(self.server.url)
        }


@pytest.fixture
def process(nodes):
    with Process("httpx", nodes) as made:
        yield made


@pytest.mark.parametrize("is_named", [True, False])
@pytest.mark.parametrize(("fail", "key"), [("429", "ann"), ("429", ""), ("503", "ann"), ("500", "ann")])
@pytest.mark.parametrize("failing", ["big", "/v1/files"])
def test_each_model_fails_alone_and_all_other_requests_share_an_outage(process, is_named, fail, key, failing):
    api = Api(process, {"failures": 2, "rest": 600}, is_named=is_named)
    for _ in range(2):
        api.ask(failing, fail, key)
        assert api.ask("small", key=key) == 200  # and this success resets no other count
    refused = {what for what in ("big", "small", "/v1/files", "/v1/batches") if api.ask(what, key=key) != 200}
    assert refused == ({failing} if failing == "big" or fail == "429" else {"/v1/files", "/v1/batches"})


def test_an_async_client_keeps_its_models_apart(nodes):
    with Process("httpx-async", nodes) as process:
        api = Api(process, {"failures": 1, "rest": 600, "concurrency": 1, "wait": 5})
        assert [api.ask("a", "429"), api.ask("b", "500"), *map(api.ask, "abc")] == [429, 500, 429, 503, 200]


def test_the_origins_limits_and_the_operators_pause_hold_for_all(process):
    api = Api(process, {"rate": "4/d", "burst": 4, "/files/*": {"concurrency": 9}, "model b": {"concurrency": 9}})
    everything = "a", "b", "/files/1", "/other"
    api.throttle.pause(600)
    assert set(map(api.ask, everything)) == {429}
    api.throttle.resume()
    assert set(map(api.ask, everything)) == {200}
    assert set(map(api.ask, everything)) == {429}


def test_the_origins_throttle_shows_and_ends_the_pause_of_the_other_requests(process):
    api = Api(process, {})
    api.ask("/files", "503")
    assert api.ask("/files") == 429
    (row,) = api.rows().values()
    assert (row["name"], row["paused_by"], row["refused"]) == (api.server.url, "Retry-After", 1)
    api.throttle.resume()
    assert api.ask("/files") == 200


def test_the_first_pattern_that_fits_has_its_own_limits_and_counts_each_model_apart(process):
    once, twice = {"rate": "1/d"}, {"rate": "1/d", "burst": 2}
    api = Api(process, {"model gpt-4o*": once, " model  gpt* ": twice, "/files/a*": once, "/files/*": twice})
    asked = "gpt-4o", "gpt-4o-mini", "gpt-5", "other", "/files/a1", "/files/a2", "/files/b", "/other"
    assert [[api.ask(what) for _ in range(3)].count(200) for what in asked] == [1, 1, 2, 3, 1, 0, 2, 3]


def test_a_pattern_has_its_own_pause_and_inherits_the_breaker(process):
    api = Api(process, {"failures": 1, "rest": 600, "/a/*": {}, "/b/*": {}, "/c/*": {"failures": None}})
    assert [api.ask("/a/1", "429"), api.ask("/b/1", "500"), api.ask("/c/1", "500")] == [429, 500, 500]
    assert [api.ask(path) for path in ("/a/2", "/b/2", "/c/2", "/d")] == [429, 503, 200, 200]


def test_the_models_under_a_path_share_its_limits_but_fail_alone(process):
    api = Api(process, {"/v1/chat/*": {"rate": "1/d", "burst": 3, "failures": 1, "rest": 600}})
    assert [api.ask("a", "503"), api.ask("b", "500"), *map(api.ask, "abcd")] == [503, 500, 429, 503, 200, 429]
    assert api.ask("a", path="/v1/embeddings") == 200


def test_a_request_that_waits_for_its_model_holds_no_slot_of_the_origin(process):
    api = Api(process, {"concurrency": 1, "wait": 5, "model big": {"wait": 600, "failures": 9}})
    model = api.node.throttle(f"{api.server.url}#model big")
    model.pause(10)
    waiting = begin(api.ask, "big")
    until(lambda: model.stats()["waiting"])
    assert api.ask("small") == 200
    model.resume()
    assert waiting.result() == 200


def test_a_queued_request_waits_out_a_short_pause_that_begins_meanwhile(process):
    release = threading.Event()

    def answer(visit):
        release.wait(DEADLINE_S)
        return (429, {"Retry-After": "1"}, "") if visit.number == 1 else (200, {}, "")

    api = Api(process, {"concurrency": 1, "wait": DEADLINE_S}, answer=answer)
    futures = [begin(api.ask, "big")]
    until(lambda: api.server.visits)
    futures.append(begin(api.ask, "big"))
    until(lambda: api.node.throttle(api.server.url).stats()["waiting"])
    release.set()
    assert [future.result() for future in futures] == [429, 200]


def test_each_model_has_its_own_quota_and_one_call_overdraws_it_by_at_most_a_period(process, caplog):
    api = Api(process, {"model *": {"quota": "1000/d"}}, cost=lambda request: 600, used=lambda response: 10**9)
    assert [*map(api.ask, "aab"), api.ask("/files")] == [200, 429, 200, 200]
    until(lambda: 0 <= api.rows()["#model a"]["quota_left"] < 10)
    assert "count nothing" not in caplog.text


@pytest.mark.parametrize(
    ("place", "counts"),
    [
        *((header, True) for header in ("PRIVATE-TOKEN", "api-key", "x-goog-api-key", "X-PagerDuty-Token", "apikey")),
        *((header, True) for header in ("Ocp-Apim-Subscription-Key", "X-Client-Api-Key", "?key", "?access_token")),
        *((header, False) for header in ("X-CSRFToken", "X-Next-Token", "x-ms-continuation-token", "Idempotency-Key")),
        *((parameter, False) for parameter in ("?pageToken", "?next_token", "?sort_key")),
    ],
)
def test_a_429_pauses_only_its_own_key(nodes, place, counts):
    with Site("httpx", nodes) as site:
        upstream = site.upstream(lambda visit: (429, {"Retry-After": "600"}, ""))
        client = site.client(limits={})
        for value in "ann", "bob", "ann":
            is_query = place.startswith("?")
            client.get(
                upstream.url + (f"/{place}={value}" if is_query else "/"), headers={} if is_query else {place: value}
            )
    assert upstream.count() == (2 if counts else 1)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("throttle", "cause"),
    [
        ({"v1/files/*": {}}, 'begins with "/" or "model "'),
        ({"model:gpt": {}}, 'begins with "/" or "model "'),
        ({"POST /files": {}}, "leave the method out"),
        ({"model ": {}}, "names one model"),
        ({"model a, b": {}}, "names one model"),
        ({"/files?page=1": {}}, "can't have a ?"),
        ({"/files#top": {}}, "can't have a #"),
        ({"/files/{id}": {}}, "write it in place of '{id}'"),
        ({"/files": 2}, "takes a dict"),
        ({"/files": {"concurency": 2}}, "'concurency' in the pattern '/files' is none of"),
        ({"/files": {"model a": {}}}, "'model a' in the pattern '/files' is none of"),
        ({"model a*": {"rate": "fast"}}, "in the pattern 'model a*', rate:"),
        ({"/a": {"burst": 5}, "rate": "1/s"}, "in the pattern '/a', burst needs a rate"),
        ({"/v1/*": {}, "/v1/files/*": {}}, "'/v1/files/*' never counts, because the earlier '/v1/*'"),
        ({"model gpt*": {}, "model gpt-4o": {}}, "never counts"),
        ({"/*": {}, "model gpt-4o": {}}, "never counts"),
        ({"model GPT*": {}, "model gpt-4o": {}}, "never counts"),
        ({"/files/": {}, "/files": {}}, "never counts"),
        ({"/v1/.*": {}}, "write * in place of .*"),
        ({"model gpt-.*": {}}, "write * in place of .*"),
        ({"model 'gpt-4o'": {}}, "names one model"),
    ],
)
def test_a_wrong_pattern_is_refused_with_its_cause(throttle, cause):
    with pytest.raises((TypeError, ValueError)) as raised:
        peerage.http.upstream("https://patterns.example", throttle=throttle)
    assert cause in str(raised.value)


def test_the_monitors_get_the_facts_of_each_throttle_and_nothing_else_of_a_request(process):
    api = Api(process, {"failures": 1, "rest": 600, "model big*": {"concurrency": 2}, "/files/*": {}})
    for what, fail in ("big-1", ""), ("idle", ""), ("a", "429"), ("<b>\n#x", "500"), ("/files/hidden", "500"):
        api.ask(what, fail, key="hidden")
    rows = until(lambda: len(found := api.rows()) == 5 and found)
    facts = {(row["model"], row["pattern"], bool(row["parent"])) for row in rows.values() if row["part_of"]}
    digest = throttle_names.facts_of(throttle_names.of_part("", None, "<b>\n#x").rjust(30)).model
    assert facts == {
        ("big-1", "model big*", False),
        ("a", None, True),
        (digest, None, False),
        (None, "/files/*", False),
    }
    assert {row["part_of"] for row in rows.values()} == {None, api.server.url}
    assert "hidden" not in str(rows)
    assert "<b>" not in str(rows)


@pytest.mark.quick
def test_long_names_stay_apart_and_keep_their_marks():
    names = [
        throttle_names.of_part("é" * 120 + a, "/" + "p" * 300 + b, "m" * 300 + c)
        for a, b, c in ("aaa", "baa", "aba", "aab")
    ]
    assert len(set(names)) == 4
    of_key = throttle_names.of_credentials(names[0], b"0" * 32)
    assert len(of_key.encode()) <= throttle_names.NAME_BYTES_MAX
    assert throttle_names.parent_of(of_key) == names[0]
    assert all(throttle_names.facts_of(of_key)[:4])
    assert throttle_names.of_scope(of_key, throttle_names.ROUTE_MARK, "0" * 32) == of_key


def test_a_crowd_of_models_leaves_a_declared_throttle_its_history_and_its_label(process):
    node = process.nodes[0]
    declared = node.throttle(process.name, concurrency=2)
    declared.pause(600)
    series = throttle_series.ThrottleSeries(node.stats, lambda: _reports.rows(node._node.native))
    for number in range(_reports.NAMES_MAX + 100):
        model = node.throttle(throttle_names.of_part(process.name, None, str(number)), failures=1)
        model._record_pause(1000, "")
        if number % 100 == 0:
            labels = {row["name"] for row in series.read()}
    assert process.name + "#*" in labels
    assert sum("#model " in label for label in labels) == throttle_series.MODELS_MAX
    (row,) = [row for row in _reports.rows(node._node.native) if row["name"] == process.name]
    assert (row["limits"], __file__ in row["pause_place"]) == ({"concurrency": 2}, True)
    assert len(_reports._histories_of_visitors) == _reports.NAMES_MAX


@pytest.mark.quick
@pytest.mark.parametrize("blocked", ["api#credentials-0123456789ab", "api#model big#credentials-0123456789ab"])
def test_the_shared_label_counts_no_model_or_key_that_was_never_blocked(blocked):
    def report(name, **fields):
        return throttle_rows.idle_report(name) | fields

    def shared_after(*reports):
        present[:] = reports
        (row,) = [row for row in series.read() if row["name"] == "api#*"]
        return row["entered"], row["refused"]

    present = []
    series = throttle_series.ThrottleSeries(dict, lambda: present)
    assert shared_after(report("api#model small", entered=60), report(blocked, paused_seconds=3)) == (0, 0)
    others = report("api#model small", entered=68), report("api#credentials-ba9876543210", entered=5)
    assert shared_after(*others, report(blocked, refused=2)) == (0, 2)
    between_scrapes = report("api#credentials-aaaaaaaaaaaa", refused=1)
    assert shared_after(*others, report(blocked, refused=2), between_scrapes) == (0, 3)
