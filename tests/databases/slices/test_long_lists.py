"""`max_ids` limits the ids per run of `cached_many`, and `peerage explain` advises it where long runs cost hits."""

import asyncio

import pytest

from peerage._monitoring.diagnosis import cures

TOOLS = """
from peerage._monitoring.diagnosis import inquiry

def tried(length, total, write="None", **options):
    "Ask twice for all carts in lists of this length. Return the misses of the second time, and the diagnosis."
    name = f"lists of {length} with {len(options)} options"

    @cache.cached_many(tables=True, name=name, **options)
    def numbers(ids):
        runs.extend(ids)
        return dict(carts.filter(pk__in=ids).values_list("pk", "n"))

    for _ in range(2):
        runs.clear()
        for first in range(5, 5 + total, length):
            assert len(numbers(range(first, first + length))) == length
        eval(write)
    row = inquiry.ask_fleet(peers._node, name)[0]
    numbers.invalidate_all()
    return len(runs), row["says"]
"""


def test_explain_advises_shorter_runs_and_they_bring_hits(start, direct):
    [worker] = start({"PEER_CACHE_BYTES": 8 << 20})
    worker(TOOLS, "exec")
    direct.execute("INSERT INTO cart (n) SELECT generate_series(1, 2400)")
    for case in "400, 2400", "600, 600, 'carts.filter(pk=1).update(n=2)'":
        misses, says = worker(f"tried({case})")
        assert misses >= 600
        assert cures.BOUND_RUNS in says
        assert worker(f"tried({case}, max_ids=50)")[0] == 0


@pytest.mark.quick
@pytest.mark.parametrize("is_async", [False, True])
def test_no_run_gets_more_than_max_ids(peers, is_async):
    runs = []

    def doubled(ids):
        runs.append(ids)
        return {each: 2 * each for each in ids if each != 5}

    async def adoubled(ids):
        return doubled(ids)

    cached = peers.cache(ttl="1h").cached_many(adoubled if is_async else doubled, name="doubled", max_ids=2)

    def call(ids):
        return asyncio.run(cached(ids)) if is_async else cached(ids)

    call([2])
    for _ in range(2):
        assert list(call([6, 5, 4, 3, 2, 1]).items()) == [(6, 12), (4, 8), (3, 6), (2, 4), (1, 2)]
    assert runs == [[2], [6, 5], [4, 3], [1]]


@pytest.mark.quick
@pytest.mark.parametrize(
    ("given", "error"), [(0, ValueError), (10_001, ValueError), (True, TypeError), ("5", TypeError)]
)
def test_a_bad_bound_is_refused(peers, given, error):
    with pytest.raises(error, match="max_ids"):
        peers.cache(ttl="1h").cached_many(max_ids=given)
