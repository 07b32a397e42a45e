"""Forks one guest after the other, as RQ does, until its input ends. Each sets and deletes keys, and ends by os._exit.
Then it prints how many of these sets and deletes are not in effect."""

from __future__ import annotations

import os
import select
import sys

from .site import check, fill

FIRST = 1_000_000  # beyond the server's own keys
KEYS = 20  # the keys that one job writes


def main() -> None:
    end = FIRST
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        pid = os.fork()
        if pid == 0:
            fill(end, end + KEYS)
            os._exit(0)
        if os.waitpid(pid, 0)[1]:
            sys.exit("a job failed")
        end += KEYS
    print(*check(FIRST, end))


if __name__ == "__main__":
    main()
