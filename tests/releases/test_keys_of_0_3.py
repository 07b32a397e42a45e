"""Seeded arguments get the keys that 0.3.0 gave them, byte for byte."""

import subprocess

import pytest
from rig import clean_environment
from rig.releases import PRESENT, ROOT, V0_3, python

pytestmark = pytest.mark.timeout(600)

PROGRAM = """
import peerage, random_arguments
key = peerage.Peers().cache().cached(name="f")(lambda value, page=1: None).call_key
for value in random_arguments.arguments({seed}, {count}):
    print(random_arguments.outcome(key, value))
"""


def test_arguments_keep_their_keys(seed=1, count=4000):
    program = PROGRAM.format(seed=seed, count=count)
    old, new = (
        subprocess.check_output(
            python(release, program), env=clean_environment(), cwd=ROOT / "tests/support", text=True
        ).splitlines()
        for release in (V0_3, PRESENT)
    )
    assert [pair for pair in zip(old, new, strict=True) if pair[0] != pair[1]][:3] == []
    assert len(set(new)) > count / 2
