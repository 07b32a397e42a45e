"""The arbiter (lock backend) works with real-world Redis: eviction, ACLs, the application's own URL, and failovers."""

import contextlib

import pytest
import redis
from rig import until
from rig.redis_sentinel import SentinelGroup
from rig.redis_server import RedisServer
from rounds import TTL, Asker

import peerage
from peerage._coordination.leases.arbiter import AwayError
from peerage._coordination.leases.redis import RedisArbiter
from peerage._coordination.redis_url import RedisUrl


@pytest.fixture
def start(stack, base_port, tmp_path):
    return lambda *arguments: stack.enter_context(contextlib.closing(RedisServer(base_port, tmp_path, *arguments)))


def users_of(url, secret):
    codes = peerage.Peers(arbiter=url, secret=secret).once("codes", ttl="1d")
    return Asker(RedisArbiter(url, "test", "fleet", TTL)), codes


def answer(asker, *wanted):
    with contextlib.suppress(AwayError):
        return asker.turn(*wanted)


def test_first_and_leases_outlive_eviction(start, secret):
    server = start("--maxmemory", "4mb", "--maxmemory-policy", "volatile-ttl")
    asker, codes = users_of(server.url, secret)
    asker.open("a")
    assert codes.first("pay")
    for number in range(200):
        server("SET", number, bytes(50_000), "EX", 10**6)
    assert not server.keys("*:first:*")
    assert not codes.first("pay") and set(asker.turn("b", after=TTL).claims) == {"a", "b"}


def test_keys_of_first_that_have_ended_are_removed(start):
    server = start()
    forms = peerage.Peers(arbiter=server.url).once("forms", ttl="50ms")
    assert all(forms.first(str(number)) for number in range(150))
    until(lambda: forms.first("last") and server("ZCARD", *server.keys("*:ends")) == 1)


@pytest.mark.parametrize("options", ["decode_responses=True", "encoding=ascii&retry_on_timeout=true", "protocol=3"])
def test_the_options_of_an_applications_url_do_no_harm(start, secret, options):
    asker, codes = users_of(f"{start().url}?{options}", secret)
    asker.open("größe")
    assert codes.take(codes.put(b"\xff")) == b"\xff"


@pytest.mark.parametrize(
    "form",
    [
        "redis://pass#word@{at}/1",
        "VALKEY://:pass%23word@{at}/1/",
        "redis://{at}?db=1&password=pass%23word&family=0",
        "redis://:pass#word@{at}/1?ssl_cert_reqs=CERT_NONE&socket_timeout=5s&pool_size=3",
    ],
)
def test_arbiter_and_fallback_read_a_url_alike(start, secret, form):
    server = start("--requirepass", "pass#word")
    url = form.format(at=f"127.0.0.1:{server.port}")
    with peerage.Peers(arbiter=url, redis_url=url, secret=secret, timeout=60) as peers:
        assert peers.start().stats()["redis_connects"] and peers.once("forms", ttl=60).first("x")
    assert [line[:3] for line in server("INFO", "keyspace", password="pass#word").splitlines()[1:]] == [b"db1"]


def test_urls_of_earlier_releases_still_find_their_codes(start, secret, tmp_path):
    token = "t" * 5000
    server = start("--unixsocket", "r.sock", "--user", "app", "on", ">word", f">{token}", "~*", "+@all")
    at = f"127.0.0.1:{server.port}"
    codes = users_of(f"redis://{at}/1", secret)[1]
    for url in (
        f"redis://app:{token}@{at}/1",
        f"redis://app:word\n@{at}/1",
        f"redis://{at}/%31",
        f"redis://{at}/0/1",
        f"unix://?path={tmp_path}/r.sock&db=1",
    ):
        assert users_of(url, secret)[1].take(codes.put(7)) == 7


def test_the_arbiter_takes_more_sentinels_and_authorities_than_the_engine():
    hosts, bundle = [f"s{n}" for n in range(20)], "A" * 20_000
    read = RedisUrl(f"valkeys+sentinel://{','.join(hosts)}/main/2?ssl_ca_data={bundle}&sentinel_password=p", redis)
    assert (read.servers, read.service) == ([(host, 26379) for host in hosts], "main")
    assert (read.options["ssl_ca_data"], read.options["db"], read.sentinel_login["password"]) == (bundle, 2, "p")


def test_a_user_without_a_password_logs_in_with_a_colon(start, secret):
    server = start("--requirepass", "other", "--user", "app", "on", "nopass", "~*", "+@all")
    assert users_of(server.url.replace("//", "//app:@"), secret)[1].first("x")


def test_a_restart_is_noticed_without_a_run_id(start, secret, monkeypatch):
    server = start("--rename-command", "INFO", "")  # so a script can't read the run id either
    monkeypatch.setattr(redis.Redis, "info", lambda self: {"maxmemory_policy": "noeviction"})
    users_of(server.url, secret)[0].open("a")
    server("SAVE")
    server.kill()
    server.start()
    users_of(server.url, secret)[0].open("b")


def test_a_restart_is_noticed_without_dangerous_commands(start, secret):
    server = start("--user", "app", "on", ">word", "~*", "+@all", "-@dangerous")
    if b"redis_version:6" in server("INFO"):
        pytest.skip("needs Redis 7")
    url = server.url.replace("//", "//app:word@")
    asker, codes = users_of(url, secret)
    asker.open("a")
    assert codes.take(codes.put(1)) == 1 and codes.first("x") and not codes.first("x")
    server("SAVE")
    assert users_of(url, secret)[0].turn("b").granted
    server.kill()
    server.start()  # without "b"
    users_of(url, secret)[0].open("b")


def test_leases_and_codes_follow_sentinel(stack, base_port, tmp_path, secret):
    """The first Sentinel is down, and the former primary goes on accepting writes."""
    group = SentinelGroup(stack, base_port, tmp_path)
    asker, codes = users_of(group.url.replace("//", f"//127.0.0.1:{base_port + 3},"), secret)
    until(lambda: answer(asker, "a"))
    asker.now += TTL
    assert until(lambda: answer(asker)).granted
    code = codes.put(7)
    until(lambda: group.replica.keys("*:code:*"))
    group.sentinel("SENTINEL", "FAILOVER", "main")
    until(lambda: (reply := answer(asker)) and reply.opening)
    assert codes.take(code) == 7 and not group.replica.keys("*:code:*")
    asker.now += TTL
    assert set(until(lambda: answer(asker, "b")).claims) == {"a", "b"}
    with pytest.raises(peerage.UnsupportedError, match="port of a Sentinel"):
        users_of(group.sentinel.url, secret)[1].first("x")


def test_a_server_that_became_a_replica_is_left(stack, base_port, tmp_path, secret):
    """A symlink stands in for the host name of a managed service."""
    old, new = (
        stack.enter_context(contextlib.closing(RedisServer(base_port + n, tmp_path, "--unixsocket", f"{n}.sock")))
        for n in range(2)
    )
    until(lambda: old("PING") and new("PING"))
    link = tmp_path / "r"
    link.symlink_to("0.sock")
    asker, codes = users_of(f"unix://{link}", secret)
    others = [users_of(f"unix://{link}", secret)[1] for _ in range(2)]
    asker.open("a")
    assert all(once.put(1) for once in (codes, *others))
    old("REPLICAOF", "127.0.0.1", new.port)
    link.unlink()
    link.symlink_to("1.sock")
    assert others[0].take(codes.put(7)) == 7 and others[1].first("x") and asker.turn("b").opening


def test_a_request_that_got_no_answer_is_not_repeated(start, secret):
    server = start()
    codes = users_of(f"{server.url}?socket_timeout=2", secret)[1]
    assert codes.put(1)
    server("CLIENT", "PAUSE", 600_000, "WRITE")
    connections = int(server("INFO", "stats").split(b"total_connections_received:")[1].split()[0])
    with pytest.raises(peerage.UnreachableError, match="may have done"):
        codes.put(7)
    assert b"total_connections_received:%d\r" % (connections + 1) in server("INFO", "stats")


def test_an_error_says_if_nothing_was_sent(base_port, secret):
    with pytest.raises(peerage.UnreachableError, match="refused.*: it has done nothing"):
        users_of(f"redis://127.0.0.1:{base_port}?", secret)[1].put(7)
