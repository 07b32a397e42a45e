"""Short runs of the scripts that inject faults, so that they still work when somebody needs a long one."""

import re

import pytest
from rig import output_of
from rig.hosts import why_not


def test_windows_keep_their_promises_under_a_fault(root, native_build):
    native_build("check")
    said = output_of(root / "scripts/window_faults.py", "--seconds", 3, "--seed", 1, timeout=280)
    assert re.search(r"seed 1: [1-9]\d* faults.* 0 broken promises", said)


@pytest.mark.parametrize("arguments", ["deploy --pods 1 --times 1", "loss 1,1"])
def test_sessions_outlive_a_host(root, arguments):
    if reason := why_not():
        pytest.skip(reason)
    assert output_of(root / "scripts/host_faults.py", *arguments.split(), timeout=280)


def test_guests_do_no_harm(root):
    assert re.match(r"3 guests, [1-9]\d* rounds of writes", output_of(root / "scripts/guests.py", "--guests", 3))
