"""The floor of a replicated write (native/bench/bench_hops.c)."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Callable, Iterator

# The keys and the bytes of a value in one call of each verb.
WRITES = {
    "set": (1, 1000),
    "set_many": (100, 1000),
    "delete_many": (100, 0),
    "delete_many_miss": (100, 0),
    **dict.fromkeys(("add", "incr", "touch", "delete", "delete_miss"), (1, 0)),
}


@contextlib.contextmanager
def write_floor(command: list[str]) -> Iterator[Callable[..., float]]:
    """Yields a function of keys, bytes per value and calls, which returns the mean microseconds of a call."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def mean_us(keys: int, value_bytes: int, calls: int, appends: bool = True) -> float:
            assert process.stdin and process.stdout
            print(keys, value_bytes, calls, int(appends), file=process.stdin, flush=True)
            return float(process.stdout.readline())

        yield mean_us
