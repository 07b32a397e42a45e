"""Runs the README's quick start and docs/start/install.md verbatim in bash, in a new virtual environment.

Only the surroundings differ from a user's: pip's index is a local folder, the ports are free ones, the compiler does
not optimize, and `sudo` records its arguments. scripts/clean_room.sh runs the two scripts on a bare system.
"""

import importlib.metadata
import os
import re
import shutil
import signal
import subprocess
import sys
import zipfile

import pytest
from packaging.requirements import Requirement
from rig import PATIENT_S, until
from rig.manual import ROOT, blocks

pytestmark = pytest.mark.timeout(900)

SERVE, ASK, _, INSTALL = (source for _, source in blocks(ROOT / "README.md", "sh"))
APPLICATION, _ = (source for _, source in blocks(ROOT / "README.md", "python"))
_, FROM_GIT, FROM_WHEEL = (source for _, source in blocks(ROOT / "docs/start/install.md", "sh"))
NEW_PROJECT = "python3 -m venv venv && . venv/bin/activate\npip install flask gunicorn\n"


def bash(commands, folder, env):
    done = subprocess.run(["bash", "-ec", commands], cwd=folder, env=env, text=True, capture_output=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def repack(name, index):
    """Make wheels of an installed package and of all that it requires."""
    package = importlib.metadata.distribution(name)
    with zipfile.ZipFile(index / f"{name.replace('-', '_')}-{package.version}-py3-none-any.whl", "w") as wheel:
        for file in package.files:
            if file.parts[0] != ".." and file.suffix != ".pyc":
                wheel.writestr(str(file), file.read_binary())
    for needed in map(Requirement, package.requires or ()):
        if not needed.marker or needed.marker.evaluate({"extra": ""}):
            repack(needed.name, index)


@pytest.fixture
def env(tmp_path, ports):
    index, programs = tmp_path / "index", tmp_path / "bin"
    index.mkdir()
    for name in "setuptools", "flask", "gunicorn":
        repack(name, index)
    programs.mkdir()
    (programs / "python3").symlink_to(os.path.realpath(sys.executable))
    (programs / "sudo").write_text('#!/bin/sh\necho "$@" >"$HOME/sudo"\n')
    (programs / "sudo").chmod(0o755)
    address = f"127.0.0.1:{ports.base + ports.count - 1}"
    (tmp_path / ".curlrc").write_text(f"connect-to = localhost:8000:{address}\n")
    return {
        "HOME": str(tmp_path),
        "PATH": f"{programs}:/usr/bin:/bin",
        "CFLAGS": "-O0",
        "PIP_CONFIG_FILE": os.devnull,
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": str(index),
        "PIP_COMPILE": "0",
        "GUNICORN_CMD_ARGS": f"--bind {address}",
        "PEER_LISTEN": "127.0.0.1",
        "PEER_PORT": str(ports.base),
        "PEER_TIMEOUT": str(PATIENT_S),
    }


@pytest.fixture
def clone(tmp_path, env):
    made = shutil.ignore_patterns(".*", "venv", "build", "dist", "*.egg-info", "__pycache__", "*.so")
    folder = shutil.copytree(ROOT, tmp_path / "peerage", ignore=made)
    bash("git init && git add . && git -c user.name=test -c user.email=test@localhost commit -m all", folder, env)
    return folder


@pytest.fixture
def project(tmp_path):
    (tmp_path / "project").mkdir()
    return tmp_path / "project"


def see_two_workers_share(folder, env):
    (folder / "app.py").write_text(APPLICATION)
    makers = {}

    def share():
        said = subprocess.run(["bash", "-c", ASK], env=env, text=True, capture_output=True).stdout
        makers.update((by, maker) for maker, by in re.findall(r"report 7, made by (\d+), served by (\d+)", said))
        return len(makers) == 2

    with subprocess.Popen(
        ["bash", "-ec", f". venv/bin/activate\n{SERVE}"], cwd=folder, env=env, start_new_session=True
    ) as server:
        try:
            until(share, 120, "two workers do not answer")
        finally:
            os.killpg(server.pid, signal.SIGKILL)
    assert len(set(makers.values())) == 1, makers


def test_the_first_screen_runs_in_a_clone_and_from_its_wheel(clone, project, env, tmp_path):
    """Both cases share one test, so that the engine is compiled only once."""
    bash(INSTALL, tmp_path, env | {"URL": str(clone.rename(tmp_path / "origin"))})
    program, verb, *packages = (tmp_path / "sudo").read_text().split()
    assert (program, verb) == ("apt-get", "install")
    assert set(re.findall(r"lib\w+-dev", (ROOT / "native/Makefile").read_text())) - {"libcmocka-dev"} <= set(packages)
    see_two_workers_share(clone, env)

    bash(NEW_PROJECT + FROM_WHEEL, project, env)
    shutil.rmtree(clone)
    see_two_workers_share(project, env)


def test_the_first_screen_runs_from_a_git_url(clone, project, env):
    bash(NEW_PROJECT + FROM_GIT, project, env)
    shutil.rmtree(clone)
    see_two_workers_share(project, env)
