"""Each test, outside suite and check of faults belongs to CI's gate or to a part of its full run."""

import collections
import re
import subprocess

import faults
import parts
import pytest
import yaml


@pytest.fixture(scope="module")
def commands(root):
    """The commands of the full run, by the name of their part."""
    listed = subprocess.check_output(["bash", root / ".ci/run", "full", "--list"], text=True)
    found = {}
    for line in listed.splitlines():
        part, command = line.split(maxsplit=1)
        found.setdefault(part, []).append(command)
    return found


def arguments_of(beginning, commands):
    """Return all words that follow this beginning in a command."""
    lines = [line for lines in commands.values() for line in lines if line.startswith(beginning)]
    return {word for line in lines for word in line.removeprefix(beginning).split()}


@pytest.mark.parametrize("name", ["plain.txt", "main.txt"])
def test_every_listed_test_exists(name):
    """Otherwise a test that is renamed would leave the gate unnoticed."""
    for file, tests in parts.read_list(name).items():
        defined = re.findall(r"def (test_\w+)", file.read_text())
        named = {test.partition("[")[0] for test in tests if not test.startswith("*")}
        assert named <= set(defined), f"correct tests/{name}"


@pytest.mark.quick
def test_no_two_test_files_share_a_name(root):
    """pytest can't collect both in one run."""
    names = collections.Counter(path.name for path in root.glob("tests/**/test_*.py"))
    assert [name for name, count in names.items() if count > 1] == []


def test_the_runner_explains_its_arguments(root):
    assert ".ci/run full --list" in subprocess.check_output(["bash", root / ".ci/run", "--help"], text=True)


def test_every_file_of_tests_has_a_part():
    files = [*parts.TESTS.rglob("test_*.py"), *parts.TESTS.rglob("*_test.py")]
    assert [file for file in files if not parts.full_part_of(file)] == [], "add its folder to tests/support/parts.py"


def test_the_full_run_has_every_part_of_the_tests(commands):
    assert commands["gate"] == [".ci/run"]
    assert set(parts.FULL) <= arguments_of("scripts/test.sh --part", commands)


def test_the_full_run_has_every_outside_suite(root, commands):
    assert {path.stem for path in root.glob("scripts/suites/*.sh")} == arguments_of("scripts/suites.sh", commands)


def test_the_full_run_has_every_check_of_faults(root, commands):
    assert set(faults.CHECKS) <= arguments_of("scripts/faults.py", commands)
    scripts = {path.name for pattern in ("*_faults.py", "*_rules.py") for path in (root / "scripts").glob(pattern)}
    assert scripts <= {check.script for check in faults.CHECKS.values()}


def test_a_release_needs_the_full_run(root):
    jobs = yaml.safe_load((root / ".github/workflows/wheels.yml").read_text())["jobs"]
    assert "./.github/workflows/full.yml" in {jobs[name].get("uses") for name in jobs["release"]["needs"]}
