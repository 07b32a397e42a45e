"""Nobody gets a response that was fetched with other credentials, wherever the request carries them.

The log says what keeps responses apart.
"""

import copy
import pickle
import socket
import threading

import pytest
from rig import DEADLINE_S, until
from rig.shielded import FRESH, Site, begin, status_of

import peerage
from peerage.http._keys.request_keys import keyed_digest
from peerage.http._model.cookies import blocking


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, pickle.dumps])
def test_a_shielded_client_is_not_copied(site, duplicate):
    with pytest.raises(TypeError, match="a shielded client can't be copied or pickled"):
        duplicate(site.client().raw)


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


def subclass(cls, method):
    return type("Pinned", (cls,), {method: getattr(cls, method), "__module__": __name__})


def test_a_transport_that_connects_in_its_own_way_hides_its_route(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
    clients = site.clients()
    for client in clients:
        if site.library == "requests":
            manager = client.raw.adapters["http://"].poolmanager
            pool = manager.pool_classes_by_scheme["http"]
            pinned = subclass(pool.ConnectionCls, "connect")
            manager.pool_classes_by_scheme = {"http": type("Pool", (pool,), {"ConnectionCls": pinned})}
        else:
            pool = client.raw._transport._pool
            pool._network_backend = subclass(type(pool._network_backend), "connect_tcp")()
    assert [client.get(upstream.url).text for client in clients * 2] == list("1234")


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


def wrapped(site, change=lambda request: None):
    """Return a client whose transport wraps another transport, and may change the request."""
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


def mocked(site, sent):
    """Return a client whose transport produces the responses itself."""
    module = site.module
    if site.library == "requests":

        class Mock(module.adapters.BaseAdapter):
            def send(self, request, **options):
                sent.append(request)
                response = module.Response()
                response.status_code = 200
                response._content = b"%d" % len(sent)
                return response

            def close(self):
                pass

        bare = site.bare()
        bare.raw.mount("http://", Mock())
        return bare
    return site.bare(
        transport=module.MockTransport(
            lambda request: sent.append(request) or module.Response(200, text=str(len(sent)))
        )
    )


def test_a_transport_with_its_own_io_is_cached_only_by_its_identity(site, caplog):
    sent = []
    clients = [site.client(0, mocked(site, sent), ttl=600, identity=identity) for identity in (None, "a", "a", "b")]
    assert [client.get("http://mock.test/").text for client in clients * 2] == list("12234223")
    assert sum("pass identity=" in message for message in caplog.messages) == 1


def test_a_transport_with_its_own_io_is_throttled(site):
    client = site.client(0, mocked(site, []), limits={"rate": "1/h", "wait": 0})
    assert [client.get("http://mock.test/").status_code for _ in range(2)] == [200, 429]


def test_new_clients_whose_subclass_reaches_no_hook_are_throttled(nodes):
    with Site("httpx", nodes) as site:

        class Own(site.module.HTTPTransport):
            def handle_request(self, request):
                return site.module.Response(200)

        clients = (site.client(0, site.bare(transport=Own()), limits={"rate": "1/h", "wait": 0}) for _ in range(3))
        assert [client.get("http://mock.test/").status_code for client in clients][-1] == 429


def test_the_first_request_through_an_unknown_wrapper_takes_one_turn_and_is_cached(nodes, caplog):
    with Site("httpx", nodes) as site:
        inner = site.enter_context(site.module.HTTPTransport())

        class Unknown(site.module.BaseTransport):
            def handle_request(self, request):
                return inner.handle_request(request)

        upstream = site.upstream(lambda visit: (200, FRESH, visit.number))
        client = site.client(0, site.bare(transport=Unknown()), limits={"rate": "1/h", "concurrency": 1, "wait": 0})
        responses = [client.get(upstream.url) for _ in range(2)]
        assert [response.text for response in responses] == ["1", "1"]
        assert responses[0].headers["Cache-Status"] == "peerage; fwd=uri-miss; stored"
        assert not any("identity=" in message for message in caplog.messages)


def test_what_a_transport_adds_is_in_the_key(site):
    upstream = site.upstream(lambda visit: (200, FRESH, visit.headers["X-User"]))
    ann, bob = (
        site.client(0, wrapped(site, lambda request, user=user: request.headers.update({"X-User": user})), identity="a")
        for user in ("ann", "bob")
    )
    assert ([client.get(upstream.url).text for client in (ann, bob) * 2], upstream.count()) == (["ann", "bob"] * 2, 2)


def test_the_log_says_that_no_pattern_fits(site, caplog):
    upstream = site.upstream(lambda visit: (200, {}, ""))
    client = site.client(ttl={"/prices": 600})
    for _ in range(20):
        client.get(upstream.url + "/v1/prices")
    assert f"No pattern of ttl has fitted a request to {upstream.url}" in caplog.text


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


def test_the_log_names_a_cookie_that_prevents_hits_but_not_its_value(site, caplog):
    cookies = {"Set-Cookie": "FLOW=hidden; Path=/", "set-cookie": "known=1"}
    upstream = site.upstream(lambda visit: (200, FRESH | cookies, ""))
    client = site.client(ignore_cookies=["known"])
    for _ in range(45):
        client.get(upstream.url)
    [line] = [record.getMessage() for record in caplog.records if "cookie" in record.getMessage()]
    assert f"{upstream.url} are not shared, because they set the cookie FLOW." in line and "hidden" not in caplog.text


@pytest.mark.quick
@pytest.mark.parametrize(
    ("line", "shown"),
    [
        (b" ak_bmsc2 = hidden", "ak_bmsc2"),
        (b"gone=; Max-Age=0", "gone"),
        (b"incap_ses_1234_5678=hidden", "incap_ses_*"),
        (b"a" * 50 + b"=hidden", "a" * 20 + "*"),
        (b"cart[\x1b\xff]=hidden", "cart*"),
        (b"12345=hidden", ""),
        (b"hidden", ""),
        (b"hidden; Path=/", ""),
        (b"hidden==; Path=/", ""),
        (b"=hidden", ""),
    ],
)
def test_only_a_cookie_s_name_is_shown_and_no_id_in_it(line, shown):
    assert blocking([(b"Set-Cookie", line)], lambda name: False) == [shown]


def test_keys_depend_on_the_secret_wherever_it_comes_from(tmp_path):
    def key_with(**settings):
        peers = peerage.Peers(**settings)
        return keyed_digest(peers._node, ("request",))

    (tmp_path / "secret").write_text("ab" * 32)
    from_file = key_with(secret_file=tmp_path / "secret")
    assert from_file == key_with(secret="AB" * 32) == key_with(secret=["ab" * 32, "cd" * 32])
    assert len({from_file, key_with(secret="cd" * 32), key_with()}) == 3
