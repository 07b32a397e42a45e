#!/usr/bin/env python3
"""Takes out each rule for database locks, and shows that the seeded sale of seats notices it.

    scripts/faults.py lock-rules

The rules have their numbers from python/peerage/_databases/locks/__init__.py. It fails if one was not missed.
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import sys
from pathlib import Path

TEST = Path(__file__).resolve().parents[1] / "tests" / "locks" / "test_seats.py"
SEEDS = {1: 0, 2: 0, 3: 1, 4: 0, 5: 0}  # by rule. Seed 1 has no peers


def sold_twice_without(rule: int) -> str | None:
    """Return how many seats were sold twice under each kind of lock, or None if none was."""
    env = os.environ | {"TEST_WITHOUT_RULE": str(rule), "PEERAGE_TEST_SEED": str(SEEDS[rule])}
    ran = subprocess.run([sys.executable, "-m", "pytest", "-q", TEST], env=env, capture_output=True, text=True)
    found = re.search(r"AssertionError: (seats were sold twice: .*)", ran.stdout)
    if ran.returncode and not found:
        sys.exit(f"without rule {rule}, the test failed for another reason:\n{ran.stdout}{ran.stderr}")
    return found[1] if found else None


def main() -> int:
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    unnoticed = 0
    for rule in SEEDS:
        found = sold_twice_without(rule)
        print(f"rule {rule}: {found or 'NOT NOTICED'}", flush=True)
        unnoticed += found is None
    return int(unnoticed > 0)


if __name__ == "__main__":
    sys.exit(main())
