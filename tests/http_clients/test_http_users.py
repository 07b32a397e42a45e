"""Nobody gets a response to other credentials, wherever they stand, and the log says what keeps responses apart."""

import socket
import ssl
import subprocess

import pytest
from rig.shielded import FRESH, Site, status_of

import peerage
from peerage.http._keys import keyed_digest


@pytest.fixture(scope="module")
def pems(tmp_path_factory):
    """The files of self-signed certificates with their keys. Each user has another kind of key."""
    folder = tmp_path_factory.mktemp("certificates")
    kinds = {"server": "rsa:2048", "ann": "rsa:2048", "bob": "ed25519"}
    for name, kind in kinds.items():
        command = f"openssl req -x509 -nodes -newkey {kind} -subj /CN={name} -addext subjectAltName=IP:127.0.0.1"
        made = subprocess.run([*command.split(), "-keyout", "-"], check=True, capture_output=True)
        (folder / name).write_bytes(made.stdout)
    return {name: str(folder / name) for name in kinds}


def naming_upstream(site, pems):
    """Return an upstream that answers with the name in the client's certificate."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pems["server"])
    tls.verify_mode = ssl.CERT_OPTIONAL
    tls.load_verify_locations(pems["ann"])
    tls.load_verify_locations(pems["bob"])

    def answer(visit):
        certificate = visit.connection.getpeercert()
        return 200, FRESH | {"Connection": "close"}, certificate["subject"][0][0][1] if certificate else "nobody"

    return site.upstream(answer, tls)


def with_context(site, context, pems):
    if site.library != "requests":
        return site.bare(verify=context)
    context.check_hostname = False  # urllib3 1 fails to pass it an IP address, and both versions then check the name

    class Adapter(site.module.adapters.HTTPAdapter):
        def init_poolmanager(self, *arguments, **options):
            super().init_poolmanager(*arguments, **options, ssl_context=context)

    bare = site.bare(verify=pems["server"])
    bare.raw.mount("https://", Adapter())
    return bare


def test_the_certificate_in_a_tls_context_is_part_of_the_key(site, pems):
    upstream = naming_upstream(site, pems)
    users = ["ann", "bob", "nobody"] * 2
    got = []
    for worker, user in enumerate(users):
        context = ssl.create_default_context(cafile=pems["server"])
        if user != "nobody":
            context.load_cert_chain(pems[user])
        got.append(site.client(worker, with_context(site, context, pems)).get(upstream.url).text)
    assert (got, upstream.count()) == (users, 3)


def test_a_certificate_that_is_loaded_later_reaches_no_other_client(site, pems):
    upstream = naming_upstream(site, pems)
    contexts = [ssl.create_default_context(cafile=pems["server"]) for _ in range(2)]
    late, anonymous = (site.client(0, with_context(site, context, pems)) for context in contexts)
    late.get(upstream.url + "/first")
    contexts[0].load_cert_chain(pems["ann"])
    assert [client.get(upstream.url).text for client in (late, anonymous, late)] == ["ann", "nobody", "ann"]


def test_requests_keys_the_content_of_a_certificate_and_not_its_path(nodes, pems, tmp_path):
    with Site("requests", nodes) as site:
        upstream = naming_upstream(site, pems)
        got = []
        for user in "ann", "bob", "ann":
            with open(pems[user], "rb") as source:
                (tmp_path / "client.pem").write_bytes(source.read())
            bare = site.bare(verify=pems["server"], cert=str(tmp_path / "client.pem"))
            got.append(site.client(bare=bare).get(upstream.url).text)
        assert (got, upstream.count()) == (["ann", "bob", "ann"], 2)


@pytest.mark.filterwarnings("ignore:Unverified HTTPS")
def test_a_client_that_verifies_gets_nothing_from_one_that_does_not(site, pems):
    upstream = naming_upstream(site, pems)
    site.client(bare=site.bare(verify=False)).get(upstream.url)
    with pytest.raises(Exception, match="(?i)certificate"):
        site.client().get(upstream.url)


def wrapped(site, change=lambda request: None):
    """Return a client whose transport hides another, and may change the request."""
    if site.library == "requests":

        class Wrapper(site.module.adapters.HTTPAdapter):
            def send(self, request, **options):
                change(request)
                return super().send(request, **options)

        bare = site.bare()
        bare.raw.mount("http://", Wrapper())
        return bare

    class Wrapper(site.module.AsyncHTTPTransport if site.is_async else site.module.HTTPTransport):
        def handle_request(self, request):
            change(request)
            return super().handle_request(request)

        def handle_async_request(self, request):
            change(request)
            return super().handle_async_request(request)

    return site.bare(transport=Wrapper())


def test_a_transport_that_hides_its_route_shares_only_by_its_identity(site, caplog):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    clients = [site.client(0, wrapped(site), identity=identity) for identity in (None, None, "a", "a", "b")]
    assert [client.get(upstream.url).text for client in clients * 2] == list("12334") * 2
    assert sum("Pass identity=" in message for message in caplog.messages) == 1


def test_a_response_to_a_request_that_a_transport_has_changed_stays_with_its_caller(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.headers["X-User"]))
    ann, bob = (
        site.client(0, wrapped(site, lambda request, user=user: request.headers.update({"X-User": user})), identity="a")
        for user in ("ann", "bob")
    )
    responses = [client.get(upstream.url) for client in (ann, bob)]
    assert [response.text for response in responses] == ["ann", "bob"]
    assert status_of(responses[0]).endswith("detail=changed-request")


def test_a_client_that_has_authenticated_its_connection_shares_nothing_more(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    authenticated, anonymous = site.clients()
    authenticated.get(upstream.url + "/login", headers={"Authorization": "NTLM abc"})
    assert [client.get(upstream.url).text for client in (authenticated, anonymous)] == ["2", "3"]


def test_a_local_address_is_another_upstream_on_each_host(site, monkeypatch):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    got = []
    for host in "one", "two", "one":
        monkeypatch.setattr(socket, "gethostname", lambda: host)
        got += [site.client().get(upstream.url).text, site.client(identity="sidecar").get(upstream.url).text]
    assert got == list("123212")


@pytest.mark.parametrize(
    ("headers", "detail"),
    [
        ({"Set-Cookie": "id=1"}, "set-cookie"),
        ({"Vary": "*"}, "vary"),
        ({"Vary": "Accept, X-Request-Id"}, "vary"),
        ({"Cache-Control": "private"}, "private"),
    ],
)
def test_a_personal_response_stays_with_its_caller_even_with_force(site, headers, detail):
    upstream = site.upstream(lambda visit: (200, headers, visit.number))
    responses = [client.get(upstream.url) for client in site.clients(ttl=600, force=True)]
    assert [(each.text, status_of(each)) for each in responses] == [(n, f"fwd=uri-miss; detail={detail}") for n in "12"]


def test_the_log_names_a_changing_header_and_an_origin_without_lifetimes_once(site, caplog):
    fresh = site.upstream(lambda visit: (200, FRESH, ""))
    lifeless = site.upstream(lambda visit: (200, {}, ""))
    client = site.client()
    for number in range(45):
        client.get(fresh.url, headers={"X-Nonce": f"value-{number}", "Authorization": f"value-{number}"})
        client.get(lifeless.url)
    logged = [record.getMessage() for record in caplog.records if record.name == "peerage"]
    ours = [line for line in logged if "http://" in line]  # a node also logs the datagrams of other tests' fleets
    assert len(ours) == 2
    assert ours[0].startswith(f"No response of {lifeless.url} has stated a lifetime")
    assert ours[1].startswith(f"Requests to {fresh.url} keep missing, because their header x-nonce differs")


def test_keys_depend_on_the_secret_wherever_it_comes_from(tmp_path):
    def key_with(**settings):
        peers = peerage.Peers(**settings)
        return keyed_digest(peers._node, ("request",))

    (tmp_path / "secret").write_text("ab" * 32)
    from_file = key_with(secret_file=tmp_path / "secret")
    assert from_file == key_with(secret="AB" * 32) == key_with(secret=["ab" * 32, "cd" * 32])
    assert len({from_file, key_with(secret="cd" * 32), key_with()}) == 3
