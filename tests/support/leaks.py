"""Distinguishes a leak from the occasional allocations of threads that earlier tests have left."""


def growths(held_after, first, then):
    """Warm up with `held_after(first)`, and yield by how much `held_after(then)` grows in each of four rounds.

    A leak grows in every round, so one round without growth refutes it.
    """
    held = held_after(first)
    for _ in range(4):
        before, held = held, held_after(then)
        yield held - before
