"""A hit of a kept result equals what 0.4.0 unpacks, with the same types, whatever earlier callers did to theirs."""

import subprocess

import pytest
from rig import clean_environment
from rig.releases import PRESENT, ROOT, V0_4, python

pytestmark = pytest.mark.timeout(600)

PROGRAM = """
import peerage, random_results
cached = peerage.Peers().cache().cached(random_results.result_of)
for seed in range({count}):
    cached(seed)
    for _ in range({hits}):
        random_results.spoil(cached(seed))
    print(ascii(random_results.described(cached(seed))))
assert cached.cache_info().load == {count}
"""


def test_hits_equal_those_of_0_4(count=100):
    old, new = (
        subprocess.check_output(
            python(release, PROGRAM.format(count=count, hits=hits)), env=clean_environment(),
            cwd=ROOT / "tests/support", text=True
        ).splitlines()
        for release, hits in ((V0_4, 0), (PRESENT, 30))
    )
    assert new == old and len(set(new)) > count / 2
