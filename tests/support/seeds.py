"""Chooses the seeds of all seeded tests. PEERAGE_TEST_SEED=7 replays one, and PEERAGE_TEST_SEEDS=200 asks for more."""

import os

# A test may also draw in more settings then, so that a seed which a long run has found can be replayed.
ARE_CHOSEN = "PEERAGE_TEST_SEED" in os.environ or "PEERAGE_TEST_SEEDS" in os.environ


def seeds(count, first=0):
    """Return the range of seeds for a test that draws `count` of them by default."""
    if "PEERAGE_TEST_SEED" in os.environ:
        seed = int(os.environ["PEERAGE_TEST_SEED"])
        return range(seed, seed + 1)
    return range(first, first + int(os.environ.get("PEERAGE_TEST_SEEDS", count)))


def one_seed():
    """Return the seed for a test that draws only once."""
    return seeds(1, first=1)[0]
