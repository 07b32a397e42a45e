"""The lifetimes of the tests' leases, and a way to run a small program that uses one."""

import subprocess
import sys
import textwrap

from rig import clean_environment

# A holder loses its lease if it stalls for 7/15 of the ttl.
TTL = 3  # for a lease that may be lost
STEADY_TTL = 8  # for one that must last, in a test that waits for a ttl
LONG_TTL = 100  # for one that must last, in any other test


def run(program, arbiter, label, before="", ttl=LONG_TTL, **options):
    """A Python program that has `peers`."""
    source = before + "import os, time, peerage\npeers = peerage.Peers.from_env()\n" + textwrap.dedent(program)
    env = clean_environment() | {"PEER_ARBITER": arbiter, "PEER_LEASE_TTL": str(ttl), "PEER_LABEL": label}
    return subprocess.Popen([sys.executable, "-c", source], env=env, text=True, stdout=subprocess.PIPE, **options)
