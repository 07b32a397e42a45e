"""A request with a header that may be a credential passes `ResponseCache` by."""

import pytest
from fastapi import Depends, FastAPI, Header
from fastapi.testclient import TestClient

from peerage.integrations._responses.unknown_headers import KnownHeaders
from peerage.integrations.fastapi import shared
from peerage.integrations.responses import ResponseCache

pytestmark = pytest.mark.quick


def lowering(app):
    async def call(scope, receive, send):
        scope["headers"] = [(name.lower(), value) for name, value in scope["headers"]]
        await app(scope, receive, send)

    return call


def site(cache, **options):
    """Return a function that asks for the page with these headers, and the list of its runs."""
    app, runs = FastAPI(), []

    @app.get("/", dependencies=[Depends(shared("1h"))])
    def page(x_partner: str = Header("nobody")):
        runs.append(1)
        return x_partner

    app.get("/uncached")(lambda: "")
    client = TestClient(ResponseCache(lowering(app), cache, **options))
    return lambda path="/", **headers: client.get(path, headers={f"x-{name}": headers[name] for name in headers}), runs


def test_each_request_with_an_unknown_header_has_its_own_response(cache, caplog):
    get, runs = site(cache)
    assert "vary" not in get("/uncached", partner="ann").headers and not caplog.messages
    assert [get(partner="ann").json(), get().json(), get().json()] == ["ann", "nobody", "nobody"]
    assert get(partner="ann").headers["vary"] == "*" and len(runs) == 3
    [line] = caplog.messages
    assert "'x-partner'" in line and "ignore_headers=" in line and line.endswith('acknowledge=["headers"]')


@pytest.mark.parametrize("place", ["middleware", "cache"])
def test_acknowledged_headers_get_a_response_for_each_value(peers, place):
    options = {"acknowledge": ["headers"]}
    get, runs = site(peers.cache("c"), **options) if place == "middleware" else site(peers.cache("c", **options))
    assert [get(partner=name).json() for name in ("ann", "bob") * 2] == ["ann", "bob"] * 2 and len(runs) == 2


def test_an_ignored_header_is_known(cache):
    get, runs = site(cache, ignore_headers=["X-App-*"])
    assert [get(**{"app-version": version}).json() for version in "12"] == ["nobody"] * 2 and runs == [1]


def test_the_headers_of_azure_app_service_are_known():
    names = """client-ip disguised-host max-forwards was-default-hostname x-appservice-proto x-arr-log-id x-arr-ssl
        x-client-ip x-client-port x-forwarded-tlsversion x-original-url x-site-deployment-id x-waws-unencoded-url"""
    assert KnownHeaders([]).first_unknown([(name.encode(), b"") for name in names.split()]) == ""


def test_no_header_that_names_a_user_is_known():
    names = """x-forwarded-user x-forwarded-email x-forwarded-client-cert x-auth-request-user remote-user
        x-amzn-oidc-data cf-access-jwt-assertion cf-access-client-id x-goog-iap-jwt-assertion x-ms-client-principal
        fastly-key proxy-authorization tailscale-user-login x-vercel-oidc-token x-envoy-jwt-payload""".split()
    assert [KnownHeaders([]).first_unknown([(b"via", b""), (name.encode(), b"")]) for name in names] == names
