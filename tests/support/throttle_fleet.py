"""Helpers for tests with the workers of throttle_worker.py."""

import itertools

PROGRAM = "import throttle_worker; throttle_worker.main()"
DECIDER_CHANNEL = "peerage:throttles"


def decider_first(workers):
    address = workers[0]("owner", DECIDER_CHANNEL)
    return sorted(workers, key=lambda worker: worker.address != address)


def most_at_once(blocks):
    """Return how many of these (beginning, end) overlap at most."""
    steps = sorted([(began, 1) for began, _ in blocks] + [(ended, -1) for _, ended in blocks])
    return max(itertools.accumulate(step for _, step in steps))
