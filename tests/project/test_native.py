"""Runs the native tests from pytest: one test for each cmocka program and each build. `make check` in native/
runs the same programs.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

NATIVE = Path(__file__).resolve().parents[2] / "native"
PROGRAMS = sorted(str(path.relative_to(NATIVE / "tests"))[:-2] for path in (NATIVE / "tests").glob("*/test_*.c"))
# If a test uses the shell or the public header, its program has threads.
THREADED = [
    name
    for name in PROGRAMS
    if re.search(r'"(shell/|tests/support/shell_|peerage\.h)', (NATIVE / "tests" / f"{name}.c").read_text())
]
# In a whole run, these have all their seeds, and break each rule in turn to prove that their checker notices it.
BREAKING = [
    name for name in PROGRAMS if re.search(r"seeds\.h|needed_rules\.h", (NATIVE / "tests" / f"{name}.c").read_text())
]
SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_leaks=1:strict_string_checks=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": "halt_on_error=1",
}


# Some kernels randomize addresses more than an old sanitizer can bear.
UNDER = ["setarch", "-R"] if shutil.which("setarch") else []


def run(program, *arguments, seconds=600):
    done = subprocess.run(
        [*UNDER, str(program), *arguments],
        env=os.environ | SANITIZER_OPTIONS,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=seconds,
    )
    failed = "\n".join(re.findall(r".*: error: .*|\[  FAILED.*", done.stdout))
    assert done.returncode == 0, f"status {done.returncode}\n{failed}\n{done.stdout[-8000:]}"
    return done.stdout


def cases(output):
    return output.count("[       OK ]")


# The build with ASan also has small limits, so that the two builds differ as much as possible. Programs that
# wait for timers and sockets are not quick.
BUILT = [pytest.param(name, "check", marks=() if name in THREADED else pytest.mark.quick) for name in PROGRAMS]
BUILT += [pytest.param(name, "asan", marks=pytest.mark.slow) for name in PROGRAMS]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name, variant", BUILT)
def test_native_unit_tests(native_build, name, variant, monkeypatch):
    monkeypatch.setenv("PEERAGE_TEST_BRIEF", "1")
    assert cases(run(native_build(variant) / "tests" / name)) > 0


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", BREAKING)
def test_the_checkers_notice_each_broken_rule(native_build, name):
    assert cases(run(native_build("check") / "tests" / name)) > 0


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", THREADED)
def test_native_tests_have_no_data_race(native_build, name):
    assert cases(run(native_build("tsan") / "tests" / name)) > 0


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.skipif(not list((NATIVE / "sim").glob("*.c")), reason="no simulator")
def test_the_simulator_repeats_a_run_from_its_seed(native_build):
    program = native_build("check") / "peerage-sim"
    first = run(program, "--seed", "7")
    assert first.strip()
    assert first == run(program, "--seed", "7")


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("corpus", sorted((NATIVE / "fuzz" / "corpus").iterdir()), ids=lambda c: c.name)
def test_fuzz_targets_survive_their_corpus(native_build, corpus):
    """Each file of the corpus is also tried cut off and changed at every byte. `make fuzz` searches for new
    inputs."""
    run(native_build("asan") / "fuzz" / f"fuzz_{corpus.name}", corpus)


def test_every_fuzz_target_has_a_corpus():
    targets = {path.stem.removeprefix("fuzz_") for path in (NATIVE / "fuzz").glob("fuzz_*.c")}
    assert targets == {corpus.name for corpus in (NATIVE / "fuzz" / "corpus").iterdir()}
