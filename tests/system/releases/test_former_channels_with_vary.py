"""A function with `channel=` and `vary` is invalidated by a hidden tag, which the results of 0.13.0 lack."""

import pytest
from rig import settled, started
from rig.releases import LAST, PRESENT, V0_13, python, since

pytestmark = pytest.mark.timeout(600)  # the first run builds the release

SHOP = """
import peer_worker
from peer_worker import peers

now = {}
cache = peers.cache("shop", ttl="1h", vary=lambda: now["tenant"])
FUNCTIONS = [
    cache.cached(name=name, version=version, channel="shop:{pk}")(lambda pk: now["amount"])
    for name, version in (("named", None), ("versioned", 1))
]

def ask(amount):
    found = set()
    for now["tenant"] in "north", "south":
        now["amount"] = amount
        found |= {function(pk) for function in FUNCTIONS for pk in range(6)}
    return sorted(found)

def end(how):
    for function in FUNCTIONS:
        function.invalidate_all() if how == "all" else [function.invalidate(pk) for pk in range(6)]
"""
WORKER = SHOP + 'peer_worker.main({"ask": ask, "end": end})'


def test_an_invalidation_of_either_release_reaches_the_results_of_both(worker):
    workers = settled(started([worker(python(release, WORKER)) for release in (LAST, PRESENT)]))
    amount = 0
    assert [each("ask", amount) for each in workers] == [[0], [0]]
    for invalidator in workers:
        for how in "calls", "all":
            invalidator("end", how)
            amount += 1
            assert [each("ask", amount) + each("ask", -1) for each in workers] == [[amount] * 2] * 2


@pytest.mark.same_python
@pytest.mark.parametrize("writer", since(V0_13))
def test_an_invalidation_holds_through_an_upgrade_and_a_rollback(writer, recorded, worker, tmp_path):
    def run(release, *commands):
        [only] = started([worker(python(release, WORKER), PEER_STATE_DIR=tmp_path / "state")])
        answers = [only(*command) for command in commands]
        only("close")
        return answers

    assert recorded(lambda: run(writer, ("ask", 0)) + run(writer, ("ask", -1))) == [[0], [0]]
    first = 1 if writer == V0_13 else 0
    assert run(PRESENT, ("ask", 1), ("end", "calls"), ("ask", 2)) == [[first], None, [2]]
    assert run(LAST, ("ask", 3), ("end", "calls")) == [[2], None]
    assert run(PRESENT, ("ask", 4)) == [[4]]
