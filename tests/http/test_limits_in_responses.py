"""A rate limit is a failure and starts a pause, whichever status, header or body states it."""

import gzip
import json
import time

import pytest
from every_client import LIBRARIES, Process
from rig.shielded import status_of
from scripted_calls import ScriptedCall

from peerage.http._sending import pauses, stated_limits

JSON = {"Content-Type": "application/json"}
SECONDARY = {"message": "You have exceeded a secondary rate limit. Please wait a few minutes before you try again."}
RETRY_INFO = {"error": {"code": 429, "details": [{"@type": "google.rpc.RetryInfo", "retryDelay": "37.5s"}]}}
SLOW_DOWN = b"<?xml version='1.0'?>\n<Error><Code>SlowDown</Code><Message>Reduce your rate</Message></Error>"


def lowered(headers):
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]


@pytest.mark.quick
@pytest.mark.parametrize("status", [429, 403, 503])
@pytest.mark.parametrize(
    "headers",
    [
        {"x-ratelimit-remaining": "0.0", "x-ratelimit-reset": "360"},
        {"x-ratelimit-remaining": "-3", "x-ratelimit-reset": "{unix}"},
        {"x-ratelimit-remaining": "0", "x-ratelimit-reset-after": "360.0", "x-ratelimit-reset": "1500000000"},
        {"x-rate-limit-remaining": "0", "x-rate-limit-reset": "{unix}"},
        {"ratelimit-remaining": "0", "ratelimit-reset": "360"},
        {"ratelimit": '"r=0, day";r=7;t=9000, "hour";r=0;t=360, "second";r=0;t=1'},
        {"ratelimit": 'day;a=7;w=9000, "hour";a=0;w=360;pk=:c2hvcHM/w=:;c=2'},
        {"x-ratelimit-remaining-project-tokens": "0", "x-ratelimit-reset-project-tokens": "6m0s"},
        {"ratelimit": "limit=100, remaining=0, reset=360"},
        {
            "x-ratelimit-remaining-requests": "59",
            "x-ratelimit-reset-requests": "2h",
            "x-ratelimit-remaining-tokens": "0",
            "x-ratelimit-reset-tokens": "6m0s",
        },
        {"anthropic-ratelimit-output-tokens-remaining": "0", "anthropic-ratelimit-output-tokens-reset": "{date}"},
    ],
    ids=lambda headers: next(iter(headers)),
)
def test_a_spent_limit_pauses_its_credentials_until_the_reset(status, headers):
    unix = int(time.time()) + 360
    date = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(unix))
    pause = pauses.pause_of(
        status, lowered({name: each.format(unix=unix, date=date) for name, each in headers.items()})
    )
    assert 300 < pause.duration <= 360
    assert not pause.is_for_all


@pytest.mark.quick
@pytest.mark.parametrize(
    ("path", "status", "headers", "body", "pause_s"),
    [
        ("/repos", 403, {}, SECONDARY, 60),
        ("/repos", 429, {"content-encoding": "gzip"}, gzip.compress(json.dumps(SECONDARY).encode(), mtime=0), 60),
        ("/repos", 403, {}, {"message": "API rate limit exceeded for user ID 1."}, 1),
        ("/repos", 403, {}, {"message": f"No access to '{SECONDARY['message']}'"}, None),
        ("/issues", 200, {}, SECONDARY, None),
        ("/graphql", 200, {}, {"errors": [{"type": "RATE_LIMITED", "message": ""}]}, 1),
        ("/graphql", 200, {}, {"data": None, "errors": [SECONDARY]}, 60),
        ("/graphql", 200, {}, {"data": SECONDARY}, None),
        ("/graphql", 200, {}, {"errors": [7, {"type": ["NOT_FOUND"]}]}, None),
        ("/", 400, {}, {"__type": "com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException"}, 0),
        ("/", 400, {"x-amzn-errortype": "ThrottlingException:http://internal.example/"}, b"", 0),
        ("/", 403, {"x-amzn-query-error": "RequestThrottled;Sender"}, {}, 0),
        ("/", 400, {}, b"<ErrorResponse><Error><Type>Sender</Type><Code>Throttling</Code></Error>", 0),
        ("/", 503, {}, SLOW_DOWN, 0),
        ("/", 429, {"x-amzn-errortype": "ThrottlingException"}, b"", 0),
        ("/model/big/converse", 429, {"x-amzn-errortype": "ThrottlingException"}, b"", 1),
        ("/", 200, {}, SLOW_DOWN, None),
        ("/", 400, {}, {"__type": "ValidationException", "message": "ThrottlingException"}, None),
        ("/", 429, {}, RETRY_INFO, 37.5),
        ("/", 429, {}, [RETRY_INFO], 37.5),
        ("/", 429, {"content-encoding": "gzip"}, b"broken", None),
    ],
)
def test_the_limit_in_a_body(path, status, headers, body, pause_s):
    call = ScriptedCall("https://api.example" + path, "POST", [(b"authorization", b"AWS4")])
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    assert stated_limits.pause_s(call, status, lowered(headers), body) == pause_s


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_secondary_limit_without_a_length_pauses_its_token_and_reaches_its_caller(nodes, library, method):
    body = json.dumps(SECONDARY).encode()
    head = (
        b"HTTP/1.1 403 No\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n"
    )
    with Process(library, nodes) as process:
        server = process.named(lambda visit: head + b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body))
        caller = process.caller()
        answers = [caller.request(method, server.url, {"Authorization": user}) for user in ("ann", "ann", "bob")]
    assert [answer.status for answer in answers] == [403, 429, 403]
    assert answers[0].text.encode() == body


@pytest.mark.parametrize(
    ("status", "headers", "body"),
    [(403, JSON, json.dumps(SECONDARY)), (400, {"X-Amzn-ErrorType": "ThrottlingException"}, "{}")],
)
def test_a_stale_response_hides_a_limit_in_the_body(site, status, headers, body):
    upstream = site.upstream(lambda visit: (200, {}, "stored") if visit.number == 1 else (status, headers, body))
    first, second = site.clients(ttl=0.05, stale=600, limits={"wait": 0})
    first.get(upstream.url)
    time.sleep(0.1)
    assert [client.get(upstream.url).text for client in (first, second)] == ["stored"] * 2


def test_a_503_that_is_one_keys_limit_opens_no_breaker(site):
    upstream = site.upstream(lambda visit: (503, {"x-amz-request-id": "1", "Retry-After": "600"}, SLOW_DOWN))
    client = site.client(limits={"failures": 1, "rest": 600})
    statuses = [client.get(upstream.url, headers={"Authorization": user}).status_code for user in ("ann", "bob", "ann")]
    assert (statuses, upstream.count()) == ([503, 503, 429], 2)


@pytest.mark.parametrize(("remaining", "sent"), [("0", 1), ("1", 2)])
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_declared_failure_pauses_if_nothing_remains(site, method, remaining, sent):
    upstream = site.upstream(lambda visit: (200, {"RateLimit": f'"a";r={remaining};t=600'}, "error"))
    first, second = site.clients(ttl=600, failed=lambda response: True, limits={})
    first.request(method, upstream.url)
    assert (status_of(second.request(method, upstream.url)) == "detail=paused") == (sent == 1)
    assert upstream.count(method) == sent
