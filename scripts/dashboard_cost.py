#!/usr/bin/env python3
"""Measures the cost of an open dashboard for the workers. Two fleets of six get the same steady load, and a page in
Chromium shows one of them, then the other. So both are measured at the same time, and Chromium's own work slows both. Prints
the processor time of watched workers as a part of that of the others (the median of all pairs), and the p99 of both.

    scripts/dashboard_cost.py [--pairs 10] [--seconds 8] [--visits 40]

It needs what scripts/dashboard.sh installs."""

from __future__ import annotations

import argparse
import json
import math
import shutil
import statistics
import time
from contextlib import ExitStack
from pathlib import Path

from lib.pictures import start
from playwright.sync_api import sync_playwright

from rig import Process, fetch

WARM_S = 25         # until the caches are full and the first results have expired


def processor_s(workers: list[Process]) -> float:
    """Of all their threads."""
    threads = (task for worker in workers for task in Path(f"/proc/{worker.pid}/task").glob("*/schedstat"))
    return sum(int(task.read_text().split()[0]) for task in threads) / 1e9


def take_times(url: str, count: int) -> list[float]:
    port = int(url.split(":")[2].split("/")[0])
    answers = [fetch(port + i, "/times").body for i in range(count)]
    return sorted(seconds for answer in answers for seconds in json.loads(answer))


class Fleet:
    def __init__(self, stack: ExitStack, visits: float) -> None:
        self.workers, self.url = start(stack, visits, "--steady")

    def begin(self) -> None:
        take_times(self.url, len(self.workers))
        self._before = processor_s(self.workers)

    def end(self) -> tuple[float, float]:
        """Processor seconds a visit, and the p99 in ms."""
        used = processor_s(self.workers) - self._before
        times = take_times(self.url, len(self.workers))
        return used / len(times), 1000 * times[int(len(times) * 0.99)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--visits", type=float, default=100, help="a second, of each worker")
    options = parser.parse_args()
    with ExitStack() as stack:
        fleets = [Fleet(stack, options.visits) for _ in range(2)]
        browser = stack.enter_context(sync_playwright()).chromium.launch(executable_path=shutil.which("chromium"))
        stack.callback(browser.close)
        tails: dict[str, list[float]] = {"with": [], "without": []}

        def measure(watched: Fleet, other: Fleet) -> float:
            """The processor time of the watched fleet as a part of the other's."""
            page = browser.new_page()
            page.goto(watched.url)
            time.sleep(1)
            for fleet in fleets:
                fleet.begin()
            time.sleep(options.seconds)
            (cost, tail), (cost_without, tail_without) = watched.end(), other.end()
            page.close()
            tails["with"].append(tail)
            tails["without"].append(tail_without)
            return cost / cost_without

        time.sleep(WARM_S)
        # The geometric mean: a fleet that is always a little slower changes nothing.
        ratios = [math.sqrt(measure(*fleets) * measure(*reversed(fleets))) for _ in range(options.pairs)]
    print(f"processor time with the page open: {statistics.median(ratios):.3f} of without "
          f"({options.pairs} pairs, {min(ratios):.3f} to {max(ratios):.3f})")
    for name, found in tails.items():
        print(f"p99 {name}: median {statistics.median(found):.1f} ms, {min(found):.1f} to {max(found):.1f}")


if __name__ == "__main__":
    main()
