"""Provides earlier releases, taken from git history and kept under build/releases.

Run as a program, this file builds the last release.
"""

import contextlib
import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
FOLDER = ROOT / "build" / "releases"

# tests/recordings has what each release has stored. Only LAST runs in the gate, or in a fleet with the current code.
FIRST = "12028b4"
PROTOCOL_1 = "f43e0bc"
V0_2 = "588afd2"  # 0.2.0: protocol 2, snapshots and journals of version 1
V0_3 = "4ef9f70c"  # 0.3.0: journals of version 2, values in pieces, Redis values guarded against eviction
V0_4 = "d424e01b"  # 0.4.0: code fingerprints of results, endpoint files in the state directory, the key exchange
V0_5 = "75810a49"  # 0.5.0: frozendicts, signposts of pages, folders of sites
V0_6 = "f3ff4747"  # 0.6.0: keys of rows, shared-memory mirrors (windows)
V0_7 = "4515dbfb"  # 0.7.0: dependent results, the invalidation log, shared-memory mirrors of version 2
V0_8 = "d13e32fe"  # 0.8.0: names of row dependencies, the values of the poller
V0_9 = "c89b84e9"  # 0.9.0: files of hosts and of spilled values, widened results
V0_10 = "2feecdc9"  # 0.10.0: `*.listed` files
V0_11 = "0c6abba3"  # 0.11.0: saved throttles, version 2 of the SYNC annex, the partition record's extension
V0_12 = "042fd99f"  # 0.12.0: revision 2 of the throttles' records, saved pauses, the entries of shielded clients
V0_13 = "eea922d2"  # 0.13.0: revision 3 of those records, saved causes, HTTP keys 2, the default state directory
V0_14 = "381aca17"  # 0.14.0: revision 4 of those records, HTTP keys 3 and entries 2, routes, rows 3, links, boards
RELEASES = (FIRST, PROTOCOL_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, V0_9, V0_10, V0_11, V0_12, V0_13, V0_14)
BY_VERSION = {f"0.{minor}.0": release for minor, release in enumerate(RELEASES[1:], 1)}
VERSIONS = {FIRST: "0.1.0-early"} | {release: version for version, release in BY_VERSION.items()}
LAST = RELEASES[-1]
PRESENT = "present"
IN_GATE = "PEERAGE_TEST_GATE"  # the variable that is set while a part of the gate runs


def since(release):
    """Return this release and all later ones, so that a test of a format covers each new release."""
    return RELEASES[RELEASES.index(release) :]


@contextlib.contextmanager
def _locked(release):
    """Hold a release's lock file during the `with` block, because under pytest -n several processes may build it."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    with open(FOLDER / f"{release}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def source(release):
    """Return the folder with the files of a release. Skip the test if git does not have them."""
    if release == PRESENT:
        return ROOT
    tree = FOLDER / release
    with _locked(release):
        if not tree.exists():
            archive = shutil.which("git") and subprocess.run(
                ["git", "-C", ROOT, "archive", release], capture_output=True, check=False
            )
            if not archive or archive.returncode:
                pytest.skip(f"{release} is built from git history, which this tree lacks (git fetch --unshallow)")
            partial = tree.with_suffix(".partial")
            partial.mkdir(exist_ok=True)
            subprocess.run(["tar", "-x", "-C", partial], input=archive.stdout, check=True)
            partial.rename(tree)
    return tree


def built(release):
    """Return the folder of a release, with its extension built for this Python, unoptimized to save time."""
    if release == PRESENT:
        return ROOT
    assert release == LAST or IN_GATE not in os.environ, f"the gate builds no {VERSIONS[release]}: use a recording"
    tree = source(release)
    done = tree / f"built-{sys.implementation.cache_tag}"
    with _locked(release):
        if not done.exists():
            env = {name: value for name, value in os.environ.items() if not name.startswith("PEERAGE_")}
            made = subprocess.run(
                [sys.executable, "setup.py", "-q", "build_ext", "--inplace"],
                cwd=tree,
                check=False,
                env=env | {"CFLAGS": "-O0 -g0"},
                capture_output=True,
                text=True,
            )
            assert made.returncode == 0, made.stderr[-4000:]
            done.touch()
    return tree


def python(release, code):
    """Return the command that runs `code` with the peerage of a release."""
    if release == PRESENT:
        return [sys.executable, "-c", code]
    path = str(built(release) / "python")
    prelude = f"import sys; sys.path.insert(0, {path!r}); import peerage; assert peerage.__file__.startswith({path!r})"
    return [sys.executable, "-c", f"{prelude}\n{code}"]


if __name__ == "__main__":
    with contextlib.suppress(pytest.skip.Exception):  # the release's tests say why they are skipped
        built(LAST)
