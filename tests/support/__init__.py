"""Starts real workers and servers, for the tests and the scripts. tests/README.md says what to use when.

This folder is the package `rig`, and also holds the programs that the rig starts. Scripts and tests import it through
the link scripts/rig. The names below need only the standard library.
"""

from rig.environment import PATIENT_S, changed, clean_environment, new_fleet
from rig.ports import Ports
from rig.processes import DEADLINE_S, Process, auntil, output_of, run_python, until
from rig.web import Server, await_port, fetch, try_fetch
from rig.workers import Failed, Worker, a_key_of, joined, settled, started

__all__ = [
    "DEADLINE_S",
    "PATIENT_S",
    "Failed",
    "Ports",
    "Process",
    "Server",
    "Worker",
    "a_key_of",
    "auntil",
    "await_port",
    "changed",
    "clean_environment",
    "fetch",
    "joined",
    "new_fleet",
    "output_of",
    "run_python",
    "settled",
    "started",
    "try_fetch",
    "until",
]
