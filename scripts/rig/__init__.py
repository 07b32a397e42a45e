"""Starts real workers and servers, for the tests and the scripts. tests/README.md says what to use when.

A script finds this package beside itself, and pytest through `pythonpath` in pyproject.toml. The modules that are not
in this folder are in tests/support, beside the programs that they start. The names below need only the standard
library.
"""

from pathlib import Path

__path__.append(str(Path(__file__).resolve().parents[2] / "tests" / "support"))

from rig.environment import PATIENT_S, changed, clean_environment, new_fleet
from rig.ports import Ports
from rig.processes import DEADLINE_S, Process, auntil, output_of, run_python, until
from rig.web import Server, await_port, fetch, try_fetch
from rig.workers import Failed, Worker, a_key_of, joined, settled, started

__all__ = [
    "DEADLINE_S", "PATIENT_S", "Failed", "Ports", "Process", "Server", "Worker", "a_key_of", "auntil", "await_port",
    "changed", "clean_environment", "fetch", "joined", "new_fleet", "output_of", "run_python", "settled", "started",
    "try_fetch", "until",
]
