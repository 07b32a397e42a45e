"""Runs a database library's tests without peerage and while it watches, on SQLite and on PostgreSQL.

    python compare.py CANARY PYTEST_ARGUMENT ...

In the arguments, `{url}` stands for the database; the tests also find it in DATABASE_URL. CANARY is a file of tests
that pass only while peerage watches. It runs last, so it also notices if a test has removed the listeners.

In $WORK/result.xml, a test passes if it has the same outcome both times, whatever that is.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import xml.etree.ElementTree as ET
from collections import Counter
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "tests/support"))
from ports import Ports  # noqa: E402
from postgres import Postgres  # noqa: E402

WORK = Path(os.environ["WORK"])


def outcomes(url: str, arguments: list[str]) -> dict[str, str]:
    """Run pytest, and return the outcome of each test."""
    results = WORK / "run.xml"
    results.unlink(missing_ok=True)
    subprocess.run(
        [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "-p",
            "no:cacheprovider",
            f"--junitxml={results}",
            *(argument.replace("{url}", url) for argument in arguments),
        ],
        env=os.environ | {"DATABASE_URL": url, "PYTHONPATH": f".{os.pathsep}{HERE}"},
        check=False,
    )
    return {
        f"{case.get('classname')}.{case.get('name')}": next(
            (part.tag for part in case if part.tag in ("failure", "error", "skipped")), "passed"
        )
        for case in ET.parse(results).iter("testcase")
    }


def compare(suite: ET.Element, url: str, canary: str, arguments: list[str]) -> None:
    database = url.partition(":")[0]
    plain, watched = outcomes(url, arguments), outcomes(url, ["-p", "peerage_watching", *arguments, canary])
    print(f"{database}: without peerage {dict(Counter(plain.values()))}, watched {dict(Counter(watched.values()))}")
    canaries = [name for name in watched if Path(canary).stem in name]
    if not canaries or "passed" not in plain.values():
        sys.exit(f"{database}: the tests or the canary did not run")
    expected = plain | dict.fromkeys(canaries, "passed")
    for name in sorted(expected.keys() | watched.keys()):
        if (found := watched.get(name)) != expected.get(name):
            difference = f"different on {database}: {name}: {expected.get(name)}, but {found} while peerage watches"
            print(difference)
            ET.SubElement(ET.SubElement(suite, "testcase", name=name), "failure", message=difference)
        elif found != "skipped":
            ET.SubElement(suite, "testcase", name=name)


def main() -> None:
    canary, *arguments = sys.argv[1:]
    suite = ET.Element("testsuite")
    if os.environ.get("WATCH") != "slices":  # rows are followed only on PostgreSQL
        compare(suite, "sqlite://", canary, arguments)
    with contextlib.closing(Ports()) as ports, contextlib.closing(Postgres(ports.base)) as server:
        server.execute("CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2")  # SQLAlchemy's tests expect these
        compare(suite, server.url, canary, arguments)
    ET.ElementTree(suite).write(WORK / "result.xml")


if __name__ == "__main__":
    main()
