"""A starting worker never abandons its saved cache silently, and never takes the cache of another deployment."""

import re
import secrets
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import run_python
from rig.releases import LAST, PRESENT, V0_13, V0_14, since

STORE = "peers.start(); sessions.set('ann', 1); 0"
READ = "peers.start(); sessions.get('ann')"
START = "error_of(lambda: peers.start() and None)"
OBEY_PERMISSIONS = (
    "import ctypes; getattr(ctypes.CDLL(None), 'capset', max)((ctypes.c_uint32 * 2)(0x20080522), bytes(24))"
)


@pytest.fixture
def process(shell, tmp_path):
    """process(**changes) -> a Shell with a home directory, and room for a second deployment's ports."""
    home = {"HOME": tmp_path / "home", "XDG_STATE_HOME": None, "PEER_PORT_RANGE": 4}
    return lambda **changes: shell(**home | changes)


@pytest.fixture
def once(process):
    def run(line, **changes):
        started = process(**changes)
        answer = started(line)
        assert started.exit() == []
        return answer

    return run


@pytest.fixture
def refusal(once, peer_env, tmp_path):
    """refusal(**changes) -> the message that refuses both a worker and a command, and that `doctor` reports too."""

    def find(**changes):
        said = once(START, **changes)
        assert said and once("error_of(lambda: sessions.delete('ann'))", **changes) == said
        env = peer_env(**{"HOME": tmp_path / "home", "XDG_STATE_HOME": None, "PEER_PORT_RANGE": 4} | changes)
        done = run_python("-m", "peerage", "doctor", env=env)
        assert done.returncode == 1 and said.removeprefix("SettingError: ") in " ".join(done.stdout.split())
        return said

    return find


def in_folder(settings, tmp_path):
    return {name: value.format(tmp_path) for name, value in settings.items()}


MOVES = {
    "unset": ({"PEER_STATE_DIR": "{}/a"}, {}),
    "changed": ({"PEER_STATE_DIR": "{}/a"}, {"PEER_STATE_DIR": "{}/b"}),
    "new unit": ({}, {"STATE_DIRECTORY": "{}/a"}),
    "no unit": ({"STATE_DIRECTORY": "{}/a"}, {}),
    "further unit": ({"STATE_DIRECTORY": "{}/b", "HOME": "/dev/null"}, {"STATE_DIRECTORY": "{0}/a:{0}/b"}),
    "other xdg": ({"XDG_STATE_HOME": "{}/a"}, {"XDG_STATE_HOME": "{}/b"}),
    "declined": ({}, {"XDG_STATE_HOME": "/dev/null"}),
    "no journal": ({"PEER_STATE_DIR": "{}/a", "PEER_JOURNAL": "false"}, {}),
}


@pytest.mark.parametrize("move", MOVES)
def test_a_start_in_another_directory_is_refused(once, refusal, tmp_path, move):
    before, after = (in_folder(settings, tmp_path) for settings in MOVES[move])
    once(STORE, **before)
    folder = re.search(r"set PEER_STATE_DIR=(\S+),", refusal(**after))[1]
    assert once(READ, **after | {"PEER_STATE_DIR": folder}) == 1


@pytest.mark.parametrize(("step", "session"), [("mkdir -p {1} && mv {0} {1}", 1), ("rm -r {0}", None)])
def test_moving_or_deleting_the_files_ends_that_refusal(once, tmp_path, step, session):
    once(STORE, PEER_STATE_DIR=tmp_path / "old")
    named = re.search(r"move (\S+) into an empty directory at (\S+)\.", once(START)).groups()
    subprocess.run(step.format(*named), shell=True, check=True)
    assert once(READ) == session


def test_the_link_follows_the_workers_that_stay_when_a_deploy_is_aborted(process, once, tmp_path):
    old = process(PEER_STATE_DIR=tmp_path / "old")
    old(STORE)
    assert once(READ, PEER_STATE_DIR=tmp_path / "new") == 1
    old.exit()
    assert str(tmp_path / "old") in once(START, PEER_STATE_DIR=tmp_path / "new")


def test_each_server_that_a_test_starts_may_have_its_own_temporary_directory(once, tmp_path):
    (temporary := tmp_path / "tmp").mkdir()
    of_test = {"TMPDIR": temporary, "PYTEST_CURRENT_TEST": "test_shop.py::test_login (setup)"}
    once(STORE, PEER_STATE_DIR=temporary / "first", **of_test)
    assert once(READ, PEER_STATE_DIR=temporary / "second", **of_test) is None
    once(STORE, PEER_STATE_DIR=temporary / "third", **of_test | {"PYTEST_CURRENT_TEST": None})
    assert str(temporary / "third") in once(START)


def test_a_rotation_hides_no_directory(once, secret, tmp_path):
    once(STORE, PEER_STATE_DIR=tmp_path / "old")
    assert str(tmp_path / "old") in once(START, PEER_SECRET=f"{secrets.token_hex(32)},{secret}")


@pytest.mark.parametrize("is_running", [False, True])
def test_another_port_does_not_get_the_default_directory(process, once, refusal, base_port, tmp_path, is_running):
    production = process()
    production(STORE)
    if not is_running:
        production.exit()
    staging = {"PEER_PORT": base_port + 8}
    assert f"HOST:{base_port}" in refusal(**staging)
    assert once(READ, PEER_LABEL="staging", **staging) is None
    assert once(READ, PEER_STATE_DIR=tmp_path / "staging", **staging) is None
    assert once(READ) == 1


def test_without_the_journal_another_port_runs_beside_the_directory(process, once, refusal, base_port):
    production = process()
    production(STORE)
    staging = {"PEER_PORT": base_port + 8, "PEER_JOURNAL": "false"}
    beside = process(**staging)
    assert beside(READ) is None
    beside("sessions.set('ann', 2); 0")
    production.exit()
    beside.exit()
    assert f"HOST:{base_port}" in refusal(**staging)
    assert once(READ) == 1


def test_naming_the_old_port_takes_the_cache_over_and_allows_a_rollback(once, base_port):
    once(STORE + "; sessions.set('bob', 2)")
    moved = {"PEER_PORT": base_port + 8}
    assert once("peers.start(); sessions.delete('bob').existed", PEERS=f"127.0.0.1:{base_port}", **moved)
    assert once(READ, **moved) == 1
    assert once("peers.start(); sessions.get_many(['ann', 'bob'])") == {"ann": 1}


def test_of_two_first_starts_one_is_refused(process, base_port):
    both = [process(PEER_PORT=port) for port in (base_port, base_port + 8)]
    for started in both:
        started("0")
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda started: started(START), both))
    (refused,) = filter(None, answers)
    assert "PEER_PORT" in refused


def test_a_directory_without_a_cache_passes_to_the_next_port(once, base_port, tmp_path):
    once(STORE)
    subprocess.run(f"rm -r {tmp_path}/home/.local/state/peerage/*/*", shell=True, check=True)
    once(STORE, PEER_PORT=base_port + 8)
    assert f"HOST:{base_port + 8}" in once(START)


@pytest.mark.parametrize(("mode", "is_of_parent"), [(0o500, False), (0, False), (0, True)])
@pytest.mark.parametrize("is_declared", [False, True])
def test_a_start_beside_a_cache_that_it_cannot_change_is_refused(once, tmp_path, is_declared, mode, is_of_parent):
    settings = {"PEER_STATE_DIR": tmp_path / "volume/state"} if is_declared else {}
    once(STORE, **settings)
    (folder,) = settings.values() or (tmp_path / "home/.local/state/peerage").iterdir()
    changed = folder.parent if is_of_parent else folder
    changed.chmod(mode)
    said = once(f"{OBEY_PERMISSIONS}; {START}", **settings)
    changed.chmod(0o700)
    assert f"can't write to the state directory {folder}" in said
    assert once(f"{OBEY_PERMISSIONS}; {READ}", **settings) == 1


def test_the_default_directory_of_the_last_release_survives_an_upgrade_and_a_rollback(once):
    expected = {}
    for turn, release in enumerate([LAST, PRESENT, LAST, PRESENT]):
        line = (
            f"peers.start(); found = sessions.get_many(list('0123') + ['last']); sessions.set('{turn}', 1); "
            f"sessions.delete('last') if found.get('last') else sessions.set('last', 1); found"
        )
        assert once(line, release=release) == expected | ({"last": 1} if turn % 2 else {})
        expected[str(turn)] = 1


@pytest.mark.parametrize("release", [V0_13, LAST])
def test_an_upgrade_does_not_abandon_the_default_directory(once, tmp_path, release):
    """Release 0.13.0 created no symlinks."""
    once(STORE, release=release)
    assert str(tmp_path / "home") in once(START, STATE_DIRECTORY=tmp_path / "unit")


@pytest.mark.parametrize(("writer", "reader"), [*((release, PRESENT) for release in since(V0_14)), (PRESENT, LAST)])
def test_the_link_of_another_release_leads_to_its_directory(writer, reader, recorded, once, tmp_path, base_port):
    """A symlink's path contains the test's port and folder, so the recording keeps only the rest of that path."""
    home, state = tmp_path / "home", tmp_path / "state"

    def write():
        once(STORE, release=writer, PEER_STATE_DIR=state)
        [link] = [path for path in home.rglob("*") if path.is_symlink()]
        assert link.readlink() == state
        link.unlink()
        return str(link.relative_to(home)).replace(f".{base_port}.", ".{}.")

    link = home / recorded(write).format(base_port)
    link.parent.mkdir(parents=True, exist_ok=True)
    link.symlink_to(state)
    assert f"set PEER_STATE_DIR={state}," in once(START, release=reader)
    assert once(READ, release=reader, PEER_STATE_DIR=state) == 1


@pytest.mark.parametrize(("first", "second"), [(LAST, PRESENT), (PRESENT, LAST)])
def test_blue_and_green_may_run_different_releases(process, once, base_port, first, second):
    both = {"PEERS": f"127.0.0.1:{base_port},127.0.0.1:{base_port + 8}"}
    blue = process(release=first, **both)
    blue(STORE)
    green = process(release=second, PEER_PORT=base_port + 8, **both)
    assert green(READ) == 1
    blue.exit()
    green.exit()
    assert once(READ, PEER_PORT=base_port + 8, **both) == 1


TEST = """
import unittest, peerage

class Test(unittest.TestCase):
    def test_empty(self):
        peerage.get_peers().start()
        self.assertTrue(peerage.cache("sessions", ttl="1h", copies=False).add("ann", "of a test"))
"""


@pytest.mark.parametrize("runner", ["unittest", "pytest"])
@pytest.mark.parametrize("is_declared", [False, True])
def test_a_test_run_leaves_the_saved_cache_alone(once, peer_env, tmp_path, runner, is_declared):
    settings = {"PEER_STATE_DIR": tmp_path / "state"} if is_declared else {}
    once(STORE, **settings)
    (tmp_path / "test_shop.py").write_text(TEST)
    env = peer_env(HOME=tmp_path / "home", XDG_STATE_HOME=None, PYTEST_DISABLE_PLUGIN_AUTOLOAD=1)
    for _ in range(2):
        done = run_python("-m", runner, "test_shop.py", env=env, cwd=tmp_path)
        assert done.returncode == 0, done.stdout + done.stderr
    assert once(READ, **settings) == 1
