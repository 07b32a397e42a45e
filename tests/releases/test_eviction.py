"""Reads keep a session on its other replica, also if that one runs 0.2.0."""

import pytest
from releases import PRESENT, V0_2, python
from workers import Worker, joined, until

pytestmark = pytest.mark.timeout(600)       # the first run builds the release

PROGRAM = """
import release_worker
release_worker.stats = release_worker.peers.stats
release_worker.main()
"""


@pytest.mark.parametrize("release", [PRESENT, V0_2])
def test_active_sessions_survive_a_crash_of_their_reader_with_a_full_cache(release, peer_env, tmp_path, request):
    def start(name, release):
        env = peer_env(PEER_CACHE_BYTES="2MiB", PEER_TIMEOUT=3)
        worker = Worker(env, tmp_path / f"{name}.log", python(release, PROGRAM))
        request.addfinalizer(worker.end)
        worker("start")
        return worker

    reader, other = joined([start("reader", PRESENT), start("other", release)])
    until(lambda: not any(worker("stats")["rebalancing"] for worker in (reader, other)))
    active = {f"active{n}": n for n in range(100)}
    reader("call", "sessions", "set_many", active)
    for batch in range(40):
        assert reader("read", "sessions", list(active)) == active
        reader("call", "sessions", "set_many", {f"idle{batch}.{n}": "x" * 2000 for n in range(80)})
    assert other("call", "sessions", "get", "idle0.0") is None, "the cache was never full"
    reader.end()
    joined([other])
    assert other("read", "sessions", list(active)) == active
