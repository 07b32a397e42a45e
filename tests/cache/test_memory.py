"""A process gives memory back when its entries are gone."""

from rig import until

MB = 1 << 20


def test_memory_of_expired_entries_goes_back_to_the_system(worker):
    """No call of the application is needed, and it also works with the layer off. It takes 20 s at most."""
    nodes = [worker(), worker(ENABLE_PEERS="false")]
    before = [node("put_many", 10, 5000, 5) for node in nodes]
    full = [node("put_many", 4000, 5000, 5) for node in nodes]
    for node, was, most in zip(nodes, before, full):
        assert most["resident"] > was["resident"] + 15 * MB
        until(lambda: node("memory")["entries"] == 0, 40)
        # Memory is given back in steps of 4 MiB, so up to one step stays, beside the store's grown tables.
        until(lambda: node("memory")["resident"] < was["resident"] + 8 * MB, 25)


def test_cancelled_sets_leak_no_memory(worker):
    node = worker()
    before = node("cancelled_sets", 5_000)
    after = [node("cancelled_sets", 10_000) for _ in range(3)][-1]
    assert after["resident"] < before["resident"] + 2 * MB
