"""Scripts go to Redis by their hash, also if it forgets them."""

import contextlib

import pytest
from rig import until
from rig.redis_server import PROGRAM, RedisServer

import peerage

pytestmark = pytest.mark.skipif(PROGRAM is None, reason="no redis-server")


@pytest.fixture
def server(base_port, tmp_path):
    with contextlib.closing(RedisServer(base_port, tmp_path, "--slowlog-log-slower-than", "0",
                                        "--slowlog-max-len", "100000")) as made:  # fmt: skip
        yield made


@pytest.fixture
def peers(server, secret):
    with peerage.Peers(enable_peers=False, redis_url=server.url, secret=secret, timeout=60) as made:
        yield made.start()


def scripts(server):
    return [entry[3] for entry in server("SLOWLOG", "GET", 100000) if entry[3][0].startswith(b"EVAL")]


def test_each_script_is_sent_once_and_a_heartbeat_is_short(server, peers):
    cache = peers.cache("t", ttl=60)
    for key in "first", "second":
        server("SLOWLOG", "RESET")
        cache.get_or_load(key, lambda: 1)
        cache.set(key, 1)
        cache.incr(key)
        peers.counter("c").add(key)
        cache.clear()
    assert {words[0] for words in scripts(server)} == {b"EVALSHA"}
    server("SLOWLOG", "RESET")
    heartbeat = until(lambda: scripts(server))[0]
    assert sum(map(len, heartbeat)) < 200


def test_forgotten_scripts_cost_no_call_and_no_connection(server, peers):
    cache = peers.cache("t", ttl=60, copies=False)
    for count in range(1, 6):
        assert cache.incr("n", initial=0) == count
        server("SCRIPT", "FLUSH")
    server("SLOWLOG", "RESET")
    until(lambda: any(words[0] == b"EVAL" for words in scripts(server)))        # the heartbeat
    assert [peers.stats()[f"redis_{name}"] for name in ("connects", "errors", "epochs")] == [1, 0, 0]


def test_an_idle_worker_repairs_an_emptied_server(server, peers):
    [epoch] = server.keys("*:epoch:*")
    run_id = server("HGET", epoch, "server")
    server("FLUSHALL")
    until(lambda: peers.stats()["redis_epochs"])
    assert server("HGET", epoch, "server") == run_id
