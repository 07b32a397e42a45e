#!/usr/bin/env python3
"""Runs one of the checks that inject faults into real processes.

    scripts/faults.py --list                        the checks, and what each one shows
    scripts/faults.py crashes                       one check, with a random seed
    scripts/faults.py crashes --seed 7 --rounds 5   the same choices again; further options go to the check
    scripts/faults.py crashes --help                those options

A seed repeats a check's random choices, but not the timing of its processes.
Exit status: 0 if the check has passed, 1 if it has found a violation, and 2 if it could not reach a verdict.
"""

from __future__ import annotations

import argparse
import enum
import random
import runpy
import secrets
import shlex
import sys
import traceback
from pathlib import Path
from typing import NamedTuple

SCRIPTS = Path(__file__).resolve().parent


class Verdict(enum.IntEnum):
    PASSED = 0
    FAILED = 1
    UNDECIDED = 2


class Check(NamedTuple):
    script: str
    shows: str
    takes_seed: bool = True  # false if the script draws from the module `random`, and has no --seed
    usual_options: str = ""  # a script's subcommand, unless the user begins with another


CHECKS = {
    "writes": Check("write_faults.py", "writes keep their guarantees on three hosts that crash, stall and split"),
    "windows": Check("window_faults.py", "they do so too where workers read each other's memory"),
    "functions": Check("function_faults.py", "cached functions keep their guarantees while upstreams hang and fail"),
    "crashes": Check("crashes.py", "a web server that is killed or reloaded loses no confirmed write"),
    "restarts": Check("restarts.py", "each kind of web server keeps its cache over a restart", takes_seed=False),
    "overlaps": Check("overlaps.py", "two containers on one volume lose nothing during a deploy"),
    "rolling": Check("rolling.py", "a fleet keeps its entries while all its processes are replaced", takes_seed=False),
    "hosts": Check(
        "host_faults.py", "sessions outlive new and lost hosts", takes_seed=False, usual_options="deploy --times 5"
    ),
    "host-restarts": Check(
        "host_restarts.py",
        "sessions outlive restarts of three full hosts",
        takes_seed=False,
        usual_options="restarts gunicorn",
    ),
    "guests": Check("guests.py", "suspended and killed guests do no harm", takes_seed=False),
    "leases": Check("lease_faults.py", "no lease has two holders"),
    "messages": Check("message_faults.py", "no message is lost without a notice"),
    "polls": Check("poll_faults.py", "other programs' writes are noticed while pollers come and go"),
    "row-rules": Check("slice_rules.py", "the tests notice the removal of each rule for following rows"),
    "lock-rules": Check(
        "lock_rules.py", "the tests notice the removal of each rule for locks; it has its own seeds", takes_seed=False
    ),
}


def verdict_of(script: Path, options: list[str]) -> Verdict:
    """Run a script in this process, and translate how it ends.

    A script reports a violation by the status 1 or by a failed assertion. Any other exception, or an exit with a
    message, means that it could not do its work.
    """
    sys.argv = [str(script), *options]
    try:
        runpy.run_path(str(script), run_name="__main__")
    except SystemExit as end:
        if isinstance(end.code, str):
            print(end.code, file=sys.stderr)
        if end.code == 1:
            return Verdict.FAILED
        if end.code:
            return Verdict.UNDECIDED
    except AssertionError:
        traceback.print_exc()
        return Verdict.FAILED
    except Exception:
        traceback.print_exc()
        return Verdict.UNDECIDED
    return Verdict.PASSED


def run(name: str, seed: int, options: list[str]) -> Verdict:
    """Run a check, and print its verdict with the command that repeats it."""
    check = CHECKS[name]
    if not options or options[0].startswith("-"):
        options = check.usual_options.split() + options
    seed_option = ["--seed", str(seed)]
    command = shlex.join(["scripts/faults.py", name, *seed_option, *options])
    print(command, file=sys.stderr)  # a run that hangs has told its seed
    random.seed(seed)
    if check.takes_seed:
        options = seed_option + options
    verdict = verdict_of(SCRIPTS / check.script, options)
    sys.stdout.flush()
    print(f"{verdict.name}: {command}", file=sys.stderr)
    return verdict


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, add_help=False, allow_abbrev=False
    )
    parser.add_argument("check", nargs="?", choices=CHECKS, metavar="CHECK")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6))
    parser.add_argument("-h", "--help", action="store_true")
    given, options = parser.parse_known_args()
    if given.list:
        for name, check in CHECKS.items():
            print(f"{name:15}{check.shows}")
        return 0
    if given.help and given.check:
        return verdict_of(SCRIPTS / CHECKS[given.check].script, ["--help"])
    if given.help:
        parser.print_help()
        return 0
    if not given.check:
        parser.error("no check is named; --list shows them")
    return run(given.check, given.seed, options)


if __name__ == "__main__":
    sys.exit(main())
