"""`set_many` and `delete_many` in a fleet of processes."""

import pytest
from rig import joined


@pytest.fixture(params=["thread", "loop"])
def way(request):
    return request.param


def frames_of(workers, action):
    """The fewest of several tries, because nodes also talk for other reasons."""
    counts = []
    for _ in range(5):
        before = sum(worker("stats")["frames_out"] for worker in workers)
        action()
        counts.append(sum(worker("stats")["frames_out"] for worker in workers) - before)
    return min(counts)


def test_the_messages_of_a_batch_do_not_grow_with_its_keys(fleet, way):
    workers = fleet(3)
    keys = [f"k{n}" for n in range(300)]
    requests = 2 + 3 * 2  # to the other owners, and from each owner to the others
    assert frames_of(workers, lambda: workers[0]("write_many", way, keys, 10)) <= 2 * requests
    assert workers[1]("get_many", way, keys) == dict.fromkeys(keys, 10)
    assert frames_of(workers, lambda: workers[0]("write_many", way, keys)) <= 2 * requests
    assert [worker("get_many", way, keys) for worker in workers] == [{}] * 3
    assert frames_of(workers, lambda: workers[0]("get_many", way, keys[:100])) <= 2 * 2


@pytest.mark.parametrize(("count", "size"), [(5000, 10), (12, 3 << 20)], ids=["many", "large"])
def test_a_batch_beyond_one_message_outlives_its_caller(fleet, way, count, size):
    caller, *others = fleet(3, PEER_CACHE_BYTES=400 << 20)
    keys = [f"k{n}" for n in range(count)]
    caller("write_many", way, keys, size)
    caller("write_many", way, keys[::2])
    caller.process.kill()
    joined(others)
    assert others[0]("get_many", way, keys) == dict.fromkeys(keys[1::2], size)
