"""Nobody gets a response to other credentials, wherever they stand, and the log says what keeps responses apart."""

import copy
import socket
import ssl
import subprocess
import threading

import pytest
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Client, Site, begin, status_of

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


def naming_upstream(site, pems, connection="close"):
    """Return an upstream that answers with the name in the client's certificate."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pems["server"])
    tls.verify_mode = ssl.CERT_OPTIONAL
    tls.load_verify_locations(pems["ann"])
    tls.load_verify_locations(pems["bob"])

    def answer(visit):
        certificate = visit.connection.getpeercert()
        return 200, FRESH | {"Connection": connection}, certificate["subject"][0][0][1] if certificate else "nobody"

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


def test_a_connection_that_outlives_its_certificate_answers_no_other_client(site, pems):
    upstream = naming_upstream(site, pems, "keep-alive")
    contexts = [ssl.create_default_context(cafile=pems["server"]) for _ in range(2)]
    contexts[1].load_cert_chain(pems["bob"])
    changing, bob = (site.client(0, with_context(site, context, pems)) for context in contexts)
    changing.get(upstream.url + "/first")
    contexts[0].load_cert_chain(pems["bob"])
    assert [client.get(upstream.url).text for client in (changing, changing, bob)] == ["nobody", "nobody", "bob"]


def test_a_copy_of_a_client_is_bare_and_sends_its_own_credentials(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.headers["Authorization"]))
    ann = site.client(background=True)
    ann.raw.auth = "ann", "a"
    bob = Client(site, copy.copy(ann.raw))
    bob.raw.auth = "bob", "b"
    responses = [client.get(upstream.url) for client in (ann, bob)]
    assert responses[0].text != responses[1].text
    assert "Cache-Status" not in responses[1].headers
    assert status_of(site.client(bare=bob).get(upstream.url)).endswith("stored")


def test_an_adapter_that_sends_a_changed_copy_is_noticed(nodes):
    with Site("requests", nodes) as site:
        users = ["ann", "bob"]

        class Signing(site.module.adapters.HTTPAdapter):
            def send(self, request, **options):
                signed = request.copy()
                signed.headers["Authorization"] = users.pop(0)
                return super().send(signed, **options)

        upstream = site.upstream(lambda visit: (200, FRESH, visit.headers["Authorization"]))
        client = site.client()
        client.raw.mount("http://", Signing())
        assert [client.get(upstream.url).text for _ in range(2)] == ["ann", "bob"]


def test_a_transport_that_connects_in_its_own_way_hides_its_route(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    clients = site.clients()
    for client in clients:
        if site.library == "requests":
            manager = client.raw.adapters["http://"].poolmanager
            pinned = type("Pinned", (manager.pool_classes_by_scheme["http"],), {"__module__": __name__})
            manager.pool_classes_by_scheme = {"http": pinned}
        else:
            pool = client.raw._transport._pool
            pool._network_backend = type("Pinned", (type(pool._network_backend),), {"__module__": __name__})()
    assert [client.get(upstream.url).text for client in clients] == ["1", "2"]


def test_a_response_stays_with_its_caller_if_the_connection_was_authenticated_meanwhile(site):
    release = threading.Event()
    upstream = site.upstream(
        lambda visit: (visit.number > 1 or release.wait(DEADLINE_S), (200, FRESH, visit.number))[1]
    )
    authenticating, anonymous = site.clients()
    early = begin(authenticating.get, upstream.url)
    until(upstream.count)
    authenticating.get(upstream.url + "/login", headers={"Authorization": "Negotiate abc"})
    release.set()
    assert (early.result().text, anonymous.get(upstream.url).text) == ("1", "3")


def test_a_challenge_keeps_its_socket_for_the_authentication(nodes):
    with Site("requests", nodes) as site:
        upstream = site.upstream(lambda visit: (401, {"WWW-Authenticate": "NTLM"}, "who are you?"))
        peers = []
        hooks = {"response": lambda response, **_: peers.append(response.raw._fp.fp.raw._sock.getpeername()[1])}
        assert site.client().get(upstream.url, hooks=hooks).text == "who are you?"
        assert peers == [upstream.server_port]


def test_a_failure_that_varies_beyond_the_key_reaches_no_waiter(site):
    release = threading.Event()
    upstream = site.upstream(lambda visit: (release.wait(DEADLINE_S), (500, {"Vary": "*"}, visit.number))[1])
    with site.awaiting(3):
        futures = [begin(client.get, upstream.url) for client in site.clients(4)]
    release.set()
    assert {future.result().text for future in futures} == set("1234")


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
