"""The environment for a process of a test, without the PEER_ variables of the shell."""

import os
import sys

# PEER_TIMEOUT of the tests' nodes. With the default, a node that waits for the CPU looks silent, and keys load twice.
PATIENT_S = 2
IS_FREE_THREADED = "t" in sys.abiflags and sys.version_info >= (3, 14)      # peerage leaves the GIL off there


def clean_environment():
    return {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("PEER") and name not in ("ENABLE_PEERS", "REDIS_URL")
    }
