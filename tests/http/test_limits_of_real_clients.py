"""With the clients of GitHub, Slack, Discord and AWS, a limit on one route stops no other. The upstreams are mocks."""

import asyncio
import json
import time

import pytest
from every_client import Process

JSON = {"Content-Type": "application/json"}


@pytest.fixture
def process(nodes, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with Process("urllib3", nodes) as made:
        yield made


def count(server, text):
    return sum(text in path for _, path, _ in server.visits)


def test_github_counts_graphql_and_anonymous_requests_apart(process):
    github = pytest.importorskip("github")

    def answer(visit):
        spent = JSON | {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": int(time.time()) + 3000}
        if visit.path == "/graphql":
            return 200, spent | {"X-RateLimit-Resource": "graphql"}, json.dumps({"errors": [{"type": "RATE_LIMITED"}]})
        if not visit.headers["Authorization"]:
            return 403, spent | {"X-RateLimit-Resource": "core"}, json.dumps({"message": "API rate limit exceeded"})
        return 200, JSON, json.dumps({"name": "shop"})

    server = process.named(answer)
    options = {"base_url": server.url, "retry": None, "seconds_between_requests": 0, "seconds_between_writes": 0}
    with github.Github(auth=github.Auth.Token("fake"), **options) as user, github.Github(**options) as anonymous:
        for number in range(8):
            with pytest.raises(github.GithubException):
                user.requester.graphql_query("{viewer{login}}", {})
            with pytest.raises(github.GithubException):
                anonymous.get_repo(f"public/{number}").name  # noqa: B018
        assert user.get_repo("acme/shop").name == "shop"
    assert (count(server, "/graphql"), count(server, "/public/")) == (1, 4)


def test_slack_limits_each_method_apart(process):
    slack = pytest.importorskip("slack_sdk")

    def answer(visit):
        if "conversations.history" in visit.path:
            return 429, JSON | {"Retry-After": "60"}, json.dumps({"ok": False, "error": "ratelimited"})
        return 200, JSON, json.dumps({"ok": True})

    server = process.named(answer, throttle={"wait": 0})
    client = slack.WebClient("xoxb-fake", base_url=server.url + "/api/")
    for number in range(6):
        with pytest.raises(slack.errors.SlackApiError) as raised:
            client.conversations_history(channel=f"C{number}")
        assert raised.value.response.status_code == 429
        assert client.chat_postMessage(channel="C1", text="hello")["ok"]
    assert count(server, "conversations.history") == 1


def test_discord_limits_each_channel_apart_and_its_client_understands_a_refusal(process, monkeypatch):
    discord = pytest.importorskip("discord")

    def answer(visit):
        if "/channels/1" not in visit.path:
            return 200, JSON, json.dumps({"id": "7"})
        headers = {
            "Via": "1.1 google",
            "Retry-After": "600",
            "X-RateLimit-Bucket": "abc",
            "X-RateLimit-Scope": "shared",
        }
        return 429, JSON | headers, json.dumps({"message": "Limited", "retry_after": 600.0, "global": False})

    async def run_bot():
        client = discord.http.HTTPClient(asyncio.get_running_loop(), max_ratelimit_timeout=30)
        client._global_over = asyncio.Event()
        await client.static_login("fake")
        try:
            for channel in range(10, 16):
                with pytest.raises(discord.RateLimited) as raised:
                    await client.get_channel(channel)
                assert 500 < raised.value.retry_after <= 600
            assert await client.get_channel(20) == {"id": "7"}
        finally:
            await client.close()

    server = process.named(answer, throttle={"wait": 0})
    monkeypatch.setattr(discord.http.Route, "BASE", server.url + "/api/v10")
    for _ in range(2):
        asyncio.run(run_bot())
    assert count(server, "/channels/1") == 6


@pytest.mark.parametrize(
    ("status", "headers", "sent"), [(400, {}, 3), (429, {}, 3), (503, {}, 3), (400, {"Retry-After": "600"}, 1)]
)
def test_a_throttling_error_of_aws_opens_no_breaker_and_pauses_only_for_a_stated_time(process, status, headers, sent):
    boto3 = pytest.importorskip("boto3")

    def answer(visit):
        if visit.headers["X-Amz-Target"].endswith("ForgotPassword"):
            return status, JSON | headers, json.dumps({"__type": "LimitExceededException"})
        return 200, JSON, "{}"

    server = process.named(answer, throttle={"failures": 1, "rest": 600, "wait": 0})
    client = boto3.client(
        "cognito-idp",
        "us-east-1",
        endpoint_url=server.url,
        aws_access_key_id="fake",
        aws_secret_access_key="fake",
        config=boto3.session.Config(retries={"total_max_attempts": 1}),
    )
    for _ in range(3):
        with pytest.raises(client.exceptions.ClientError):
            client.forgot_password(ClientId="c", Username="ann")
        client.initiate_auth(ClientId="c", AuthFlow="USER_PASSWORD_AUTH")
    assert len(server.visits) == 3 + sent
