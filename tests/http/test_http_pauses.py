"""Tests which responses start a pause, how long it lasts, and whom it stops."""

import base64
import json
import time

import pytest

from peerage.http._sending import credentials, pauses

pytestmark = pytest.mark.quick


@pytest.mark.parametrize(
    ("status", "headers", "pause"),
    [
        (429, {}, (1, False)),
        (429, {"retry-after": "7", "retry-after-ms": "20"}, ("7", False)),
        (429, {"retry-after-ms": "1500", "x-ratelimit-reset": "9"}, ("1.500", False)),
        (429, {"x-ratelimit-reset": "9"}, (9, False)),
        (429, {"x-ratelimit-reset": "9", "x-ratelimit-remaining": "40"}, (1, False)),
        (429, {"x-ratelimit-reset": "soon", "retry-after-ms": "nan"}, (1, False)),
        (403, {"retry-after": "7"}, ("7", False)),
        (403, {"x-ratelimit-remaining": "0", "x-ratelimit-reset": "1500000000"}, (1, False)),
        (403, {"x-ratelimit-remaining": "40", "x-ratelimit-reset": "9"}, None),
        (502, {"retry-after": "7"}, ("7", True)),
        (529, {"retry-after-ms": "20"}, ("0.020", True)),
        (502, {"x-ratelimit-remaining": "40", "x-ratelimit-reset": "9"}, None),
        (500, {"x-ratelimit-reset": "9"}, None),
        (503, {"x-ratelimit-remaining": "0", "x-ratelimit-reset": "9"}, (9, False)),
        (503, {}, None),
        (200, {"retry-after": "7", "x-ratelimit-remaining": "0"}, None),
    ],
)
def test_the_pause_of_a_response(status, headers, pause):
    found = pauses.pause_of(status, [(name.encode(), value.encode()) for name, value in headers.items()])
    assert (found and found[:2]) == pause


def jwt(user, number):
    claims = base64.urlsafe_b64encode(json.dumps({"iss": user, "iat": number}).encode()).rstrip(b"=")
    return f"Bearer eyJhbGc.{claims.decode()}.signature{number}"


@pytest.mark.parametrize(
    "sign",
    [
        "AWS4-HMAC-SHA256 Credential={0}/2026010{1}/eu/s3/aws4_request, SignedHeaders=host, Signature={1}".format,
        'OAuth oauth_consumer_key="app", oauth_nonce="{1}", oauth_token="{0}", oauth_signature="{1}"'.format,
        'Digest username="{0}", nonce="{1}", response="{1}"'.format,
        "SharedKey {0}:signature{1}=".format,
        "Bearer {0}".format,
        "ApiKey {0}==".format,
        'Token token="{0}"'.format,
        jwt,
    ],
)
def test_a_signature_stands_for_its_signer(sign):
    first, second, other = (credentials._signer_of(sign(*each).encode()) for each in [("a", 1), ("a", 2), ("b", 1)])
    assert first == second != other


@pytest.mark.parametrize("cookie", ["visit={}", "new{}=1", "visit=; Max-Age=0"])
def test_a_pause_outlasts_a_renewed_cookie_and_spares_other_users(site, cookie):
    def answer(visit):
        if visit.path == "/limited":
            return 429, {"Retry-After": "600", "Set-Cookie": cookie.format(visit.number)}, ""
        return 200, {"Set-Cookie": visit.path[1:]}, ""

    upstream = site.upstream(answer)
    ann, bob = site.clients(limits={"wait": 0})
    for client, path in (ann, "/user=ann"), (ann, "/visit=0"), (bob, "/user=bob"), (ann, "/limited"):
        client.get(upstream.url + path)
    assert [client.get(upstream.url + "/a=b").status_code for client in (ann, bob)] == [429, 200]


def test_a_403_that_states_a_limit_is_hidden_and_pauses(site):
    limit = {"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": str(int(time.time()) + 600)}
    upstream = site.upstream(lambda visit: (200, {}, "repo") if visit.number == 1 else (403, limit, "limited"))
    first, second = site.clients(ttl=0.05, stale=600, limits={})
    first.get(upstream.url)
    time.sleep(0.1)
    assert [client.get(upstream.url).text for client in (first, second)] == ["repo"] * 2
    refused = second.get(upstream.url + "/?page=2")
    assert (refused.status_code, upstream.count()) == (429, 2)
    assert (refused.json()["ok"], refused.json()["error"]["code"]) == (False, "paused")
