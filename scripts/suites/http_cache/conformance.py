"""Scores shielded clients with http-tests/cache-tests, whose folder is in CACHE_TESTS. Run it with `pytest -s`.

docs/dev/CHECKS.md gives the reason for each failure.
"""

from __future__ import annotations

import collections
import contextlib
import json
import os
import subprocess
import threading
from pathlib import Path
from typing import Any

import pytest
from proxy import CLIENTS, Proxy
from rig import Ports

REQUIRED_PASSED_MIN = 124
REQUIRED_FAILED_MAX = 11

Report = dict[str, dict[str, Any]]


def run_suite(library: str, folder: Path) -> Report:
    """Run all tests through a client of this library, and return what run.mjs reports."""
    output = folder / "report.json"
    suite = Path(os.environ["CACHE_TESTS"]).resolve()
    with contextlib.closing(Ports()) as ports, Proxy(library, ports.base) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        command = ["node", Path(__file__).with_name("run.mjs"), suite, ports.base, proxy.url, output]
        try:
            subprocess.run([str(word) for word in command], cwd=folder, check=True, stdout=subprocess.DEVNULL)
        finally:
            proxy.shutdown()
    return json.loads(output.read_text())


def verdict_of(name: str, report: Report) -> str:
    """Return "passed" or "failed", or "moot" if the test presupposes a behaviour that the cache lacks."""
    test = report[name]
    if any(verdict_of(other, report) != "passed" for other in test["depends_on"]):
        return "moot"
    if test["result"] is True:
        return "passed"
    return "moot" if test["result"][0] == "Setup" else "failed"


def count_and_print(library: str, kind: str, report: Report) -> collections.Counter[str]:
    names = [name for name, test in report.items() if test["applies"] and test["kind"] == kind]
    verdicts = {name: verdict_of(name, report) for name in names}
    counts = collections.Counter(verdicts.values())
    print(f"\n{library}, {kind}: {counts['passed']} passed, {counts['failed']} failed, {counts['moot']} moot")
    for name, verdict in verdicts.items():
        if verdict != "passed":
            print(f"  {verdict} {name}: {report[name]['result']}")
    return counts


@pytest.mark.timeout(600)
@pytest.mark.parametrize("library", CLIENTS)
def test_a_shielded_client_passes_the_required_tests(library: str, tmp_path: Path) -> None:
    report = run_suite(library, tmp_path)
    required = count_and_print(library, "required", report)
    count_and_print(library, "optimal", report)
    assert required["passed"] >= REQUIRED_PASSED_MIN
    assert required["failed"] <= REQUIRED_FAILED_MAX
