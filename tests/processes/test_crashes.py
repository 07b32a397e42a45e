"""A few rounds of scripts/crashes.py, and the check that it relies on."""

import random
import subprocess
import sys
from pathlib import Path

import pytest
from environment import PATIENT_S
from restarting.ledger import UNCONFIRMED, Ledger

SCRIPT = Path(__file__).resolve().parents[2] / "scripts" / "crashes.py"


def test_killed_servers_lose_no_confirmed_write():
    done = subprocess.run(
        [sys.executable, SCRIPT, "--rounds", "4", "--workers", "2", "--set", f"PEER_TIMEOUT={PATIENT_S}"],
        capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "seed 1: 4 rounds" in done.stdout


@pytest.mark.parametrize(("history", "violations"), [
    ([("set", 1, None), ("get", 0, None)], 1),
    ([("set", 1, None), ("set", 2, None), ("get", 0, 1)], 1),
    ([("set", 1, None), ("delete", 0, None), ("get", 0, 1)], 1),
    ([("set", 1, None), ("delete", 0, UNCONFIRMED), ("get", 0, None), ("get", 0, 1)], 0),
    ([("incr", 2, 2), ("incr", 3, 8)], 1),
    ([("incr", 2, 2), ("incr", 3, UNCONFIRMED), ("get", 0, 5), ("get", 0, 2), ("get", 0, 8)], 1),
    ([("put", 1, None), ("take", 0, None)], 1),
    ([("put", 1, None), ("take", 0, UNCONFIRMED), ("take", 0, 1), ("take", 0, 1)], 1),
])  # fmt: skip
def test_the_ledger_finds_what_is_lost_or_back(history, violations):
    ledger = Ledger("client", random.Random(1))
    first = ledger.next_calls()[0]
    for verb, number, result in history:
        ledger.note(first._replace(verb=verb, number=number), result)
    assert len(ledger.violations) == violations
