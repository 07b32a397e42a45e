"""Tests the recipes of docs/examples/reader/known_apis.py, with the real SDKs and a mock of each API."""

import json
import runpy
import time
from types import SimpleNamespace

import pytest
from every_client import Process
from rig.manual import ROOT
from rig.shielded import outcome

import peerage.http
import peerage.testing

JSON = {"Content-Type": "application/json"}
TOKENS_A_MINUTE = 90_000


@pytest.fixture
def process(nodes):
    with Process("requests", nodes) as made:
        yield made


@pytest.fixture
def recipes(monkeypatch):
    """Map each recipe's origin to its options."""
    found = {}
    with monkeypatch.context() as patch:
        patch.setattr(peerage.http, "upstream", lambda origin, **options: found.update({origin: options}))
        runpy.run_path(ROOT / "docs/examples/reader/known_apis.py")
    return found


class Model:
    """A mock of a model's API. It charges the tokens of each answer, and has only one minute's quota."""

    def __init__(self, answer_tokens, status=200):
        self.answer_tokens = answer_tokens
        self.status = status
        self.tokens = 0

    def __call__(self, visit):
        asked = json.loads(visit.body)
        usage = {"total_tokens": min(asked.get("max_completion_tokens", 1), self.answer_tokens)}
        self.tokens += usage["total_tokens"]
        if self.tokens > TOKENS_A_MINUTE:
            return 429, JSON, "{}"
        if not asked.get("stream"):
            return self.status, JSON, json.dumps({"data": [{"embedding": [0.5]}], "usage": usage})
        events = json.dumps({"usage": None}), json.dumps({"usage": usage}), "[DONE]"
        return 200, {"Content-Type": "text/event-stream"}, "".join(f"data: {event}\n\n" for event in events)


@pytest.fixture
def llm(process, recipes):
    openai = pytest.importorskip("openai")

    def make(model):
        server = process.named(model, **recipes["https://api.openai.com"])
        return server, process.enter_context(openai.OpenAI(base_url=server.url + "/v1", api_key="a", max_retries=0))

    return make


def status_of_completion(client, max_tokens, *, stream=False):
    options = {"model": "m", "messages": [], "max_completion_tokens": max_tokens, "stream": stream}
    return getattr(outcome(lambda: list(client.chat.completions.create(**options))), "status_code", 200)


@pytest.mark.parametrize("stream", [False, True])
def test_a_quota_keeps_a_model_from_answering_429_and_short_answers_give_their_tokens_back(llm, stream):
    model = Model(answer_tokens=100)
    server, client = llm(model)
    assert [status_of_completion(client, 80_000, stream=stream) for _ in range(5)] == [200] * 5
    model.answer_tokens = 80_000
    assert [status_of_completion(client, 80_000, stream=stream) for _ in range(3)] == [200, 429, 429]
    assert server.count("POST") == 6


def test_a_streamed_call_of_the_responses_api_is_charged_what_it_has_used(llm):
    completed = json.dumps({"type": "response.completed", "response": {"usage": {"total_tokens": 84_000}}})
    _, client = llm(lambda visit: (200, {"Content-Type": "text/event-stream"}, f"data: {completed}\n\n"))

    def status(tokens):
        call = client.responses.create
        events = outcome(lambda: list(call(model="m", input="a", max_output_tokens=tokens, stream=True)))
        return getattr(events, "status_code", 200)

    assert [status(10), status(80_000)] == [200, 429]


def test_only_the_tokens_of_the_call_itself_are_charged(llm):
    def answer(visit):
        is_refused = b"invalid" in visit.body
        used = 10 if visit.path.endswith("/completions") else 5_000_000
        return 400 if is_refused else 200, JSON, "{}" if is_refused else json.dumps({"usage": {"total_tokens": used}})

    server, client = llm(answer)
    client.batches.retrieve("batch")
    client.responses.retrieve("response")
    invalid = outcome(client.chat.completions.create, model="m", messages=["invalid"], max_completion_tokens=80_000)
    assert invalid.status_code == 400
    assert status_of_completion(client, 80_000) == 200
    assert len(server.visits) == 4


def test_an_image_is_not_estimated_by_its_bytes(recipes):
    image = {"type": "input_image", "image_url": "data:image/png;base64," + "A" * 3_000_000}
    body = json.dumps({"model": "m", "input": [image]}).encode()
    call = SimpleNamespace(method="POST", url="https://api.openai.com/v1/responses", headers=[], body=body)
    assert 1000 < recipes["https://api.openai.com"]["cost"](peerage.http.RequestView(call)) < 1100


def test_equal_embeddings_are_asked_for_once(llm):
    server, client = llm(Model(answer_tokens=1))
    assert [client.embeddings.create(model="m", input=text).data[0].embedding for text in "abab"] == [[0.5]] * 4
    assert server.count("POST") == 2


@pytest.mark.parametrize("status", [400, 404, 500])
def test_only_an_outage_of_the_model_opens_the_breaker(llm, nodes, status):
    server, client = llm(Model(answer_tokens=1, status=status))
    assert [status_of_completion(client, 10) for _ in range(10)] == [status] * 10
    assert nodes[0].throttle(f"{server.url}#model m").stats()["breaker_open"] == (status == 500)


@pytest.mark.moves_clock
def test_graphql_queries_are_cached_and_errors_are_hidden(process, recipes):
    server = process.named(
        lambda visit: (200, JSON, json.dumps({"data" if visit.number < 5 else "errors": visit.number})),
        **recipes["https://shop.example"],
    )

    def ask(query):
        return json.loads(process.caller().post(server.url + "/graphql", {"query": query}).text)

    queries = "{ cart }", "{ cart }", "mutation { add }", "mutation { add }", "{ cart }"
    assert [ask(query)["data"] for query in queries] == [1, 1, 2, 3, 4]
    peerage.testing.advance(61)
    assert (ask("{ cart }"), ask("{ other }")) == ({"data": 4}, {"errors": 6})


@pytest.mark.moves_clock
@pytest.mark.parametrize("kind", ["primary", "secondary", "secondary as 429"])
def test_during_a_limit_of_github_four_requests_are_sent_and_visitors_get_stale_responses(process, recipes, kind):
    github = pytest.importorskip("github")
    limit = {"X-RateLimit-Remaining": "4000", "X-RateLimit-Reset": str(int(time.time()) + 10**7), "Retry-After": "600"}
    if kind == "primary":
        limit = {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": limit["X-RateLimit-Reset"]}
    names = [f"shop/{number}" for number in range(5)]

    def answer(visit):
        if visit.number > len(names):
            return 429 if "429" in kind else 403, JSON | limit, '{"message": "API rate limit exceeded"}'
        headers = JSON | {"Cache-Control": "private, max-age=60, s-maxage=60", "ETag": '"1"'}
        return 200, headers, json.dumps({"description": visit.path.removeprefix("/repos/")})

    def visit(name):
        # After a jump of the clock, the fleet may need more than a quarter of the default timeout.
        with github.Github(auth=github.Auth.Token("fake"), base_url=server.url, timeout=120) as client:
            return client.get_repo(name).description

    server = process.upstream(answer)
    for number, node in enumerate(process.nodes):  # each node stands for a worker
        with peerage.http.upstream(server.url, node.cache(process.name), **recipes["https://api.github.com"]):
            assert list(map(visit, names)) == names
        if number == 0:
            peerage.testing.advance(61)
    assert server.count() == len(names) + 4


def test_an_object_of_s3_is_fetched_once_until_it_is_written(process, recipes, monkeypatch):
    boto3 = pytest.importorskip("boto3")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    server = process.named(lambda visit: (200, {}, ""), **recipes["https://photos.s3.eu-west-1.amazonaws.com"])
    keys = {"aws_access_key_id": "fake", "aws_secret_access_key": "fake"}
    s3 = boto3.client("s3", endpoint_url=server.url, region_name="eu-west-1", **keys)
    process.callback(s3.close)
    # If the endpoint is an IP address, boto3 puts the bucket into the path.
    where = {"Bucket": "thumbnails", "Key": "1.jpg"}
    for fetches in 1, 2:
        s3.put_object(Body=b"", **where)
        for _ in range(2):
            s3.get_object(**where)["Body"].read()
        assert server.count() == fetches


def test_objects_of_s3_that_one_request_deletes_are_invalidated(process, monkeypatch):
    boto3 = pytest.importorskip("boto3")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    server = process.named(lambda visit: (200, {}, "<DeleteResult/>"), ttl="10m")
    keys = {"aws_access_key_id": "fake", "aws_secret_access_key": "fake"}
    s3 = boto3.client("s3", endpoint_url=server.url, region_name="eu-west-1", **keys)
    process.callback(s3.close)
    deleted = ["1.jpg", "2026/café & 100%20+?.jpg"]
    for fetches in 3, 5:
        for key in 2 * [*deleted, "kept.jpg"]:
            s3.get_object(Bucket="photos", Key=key)["Body"].read()
        assert server.count() == fetches
        s3.delete_objects(Bucket="photos", Delete={"Objects": [{"Key": key} for key in deleted]})
