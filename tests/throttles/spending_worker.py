"""The worker of throttle_worker.py, with a command that uses up a burst or a quota."""

import peer_worker
import throttle_worker

import peerage


def use_up(name, times, cost=None, **limits):
    """Run up to so many empty blocks without waiting, and return how many have entered before the first refusal."""
    throttle = peer_worker.peers.throttle(name, wait=0, **limits)
    for entered in range(times):
        try:
            with throttle if cost is None else throttle.turn(cost):
                pass
        except peerage.ThrottledError:
            return entered
    return times


def main():
    peer_worker.use_up = use_up
    throttle_worker.main()
