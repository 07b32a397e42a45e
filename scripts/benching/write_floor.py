"""The floor of a replicated write (native/bench/bench_hops.c)."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Callable, Iterator


@contextlib.contextmanager
def write_floor(command: list[str]) -> Iterator[Callable[[int, int, int], float]]:
    """Yields a function of keys, bytes per value and calls, which returns the mean microseconds of a call."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        def mean_us(keys: int, value_bytes: int, calls: int) -> float:
            assert process.stdin and process.stdout
            print(keys, value_bytes, calls, file=process.stdin, flush=True)
            return float(process.stdout.readline())

        yield mean_us
