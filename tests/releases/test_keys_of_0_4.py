"""Seeded calls of seeded functions get the keys, channels, tags and stamps that 0.4.0 and later releases gave them,
byte for byte. PEERAGE_TEST_SEEDS=200 tries more modules."""

import subprocess

import pytest
import random_functions
from rig import clean_environment
from rig.releases import PRESENT, ROOT, V0_4, python, since
from rig.seeds import seeds

pytestmark = pytest.mark.timeout(600)

SEEDS, FUNCTIONS, CALLS = seeds(6), 40, 4
PROGRAM = f"""
import importlib, logging, random, random_arguments
logging.disable()

def described(key):
    others = [(bytes(one), one.channel) for one in key.others]
    return bytes(key), key.channel, key.varies, key.tags, others, key.group

for seed in {SEEDS}:
    module, r = importlib.import_module(f"seeded{{seed}}"), random.Random(seed)
    values = iter(random_arguments.arguments(seed, {FUNCTIONS * CALLS}))
    for function in (getattr(module, f"f{{number}}") for number in range({FUNCTIONS})):
        print(seed, function.__name__, "stamp", function.key(1).definition)
        for _ in range({CALLS}):
            args, kwargs = r.choice([((), {{}}), ((2,), {{}}), ((), {{"b": None}}), ((None,), {{"c": "c"}})])
            try:
                found = ascii(described(function.key(next(values), *args, **kwargs)))
            except (AttributeError, TypeError, ValueError) as error:
                found = type(error).__name__
            print(seed, function.__name__, "uncached" if "=~" + "0" * 16 in found else found)
"""


def test_calls_keep_their_keys_and_stamps(tmp_path):
    for seed in SEEDS:
        (tmp_path / f"seeded{seed}.py").write_text(random_functions.module(seed, FUNCTIONS))
    env = clean_environment() | {"PYTHONPATH": str(tmp_path)}
    *earlier, new = (
        subprocess.check_output(python(release, PROGRAM), env=env, cwd=ROOT / "tests/support", text=True).splitlines()
        for release in (*since(V0_4), PRESENT))
    for old in earlier:
        assert [pair for pair in zip(old, new, strict=True) if pair[0] != pair[1]][:3] == []
    assert len({line.split()[-1] for line in new if " stamp " in line} - {"None"}) > len(SEEDS) * FUNCTIONS / 2
    assert sum(" (b" in line for line in new) > len(SEEDS) * FUNCTIONS * CALLS / 3
