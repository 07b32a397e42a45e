"""A start refuses to abandon a state directory only if it holds the application's own values, or files that may."""

import os
import re
import subprocess
import sys
import time

import pytest
from rig import run_python
from rig.releases import LAST, PRESENT, python

pytestmark = pytest.mark.timeout(600)

START = """
import os, pathlib, peerage
sessions, prices = peerage.cache("sessions", ttl="1h"), peerage.cache("prices", ttl="1h")
paid = peerage.throttle("paid", quota="1/d", wait=0)

@prices.cached(version=1)
def price():
    return pathlib.Path(os.environ["PRICE"]).read_text()

def pays():
    try:
        with paid:
            return True
    except peerage.ThrottledError:
        return False

try:
    peerage.get_peers().start()
except peerage.SettingError as error:
    raise SystemExit(print("refused:", error))
"""
RECORDS = "price(); pays(); peerage.throttle('search').pause('1h'); peerage.counter('visits').add('a')"
ENDS = {"stop": ("", "true"), "crash": ("os._exit(0)", "true"), "snapshot": ("", "false")}
OTHER_USER = 10001


@pytest.fixture
def env(peer_env, tmp_path):
    (tmp_path / "price").write_text("10")
    home = {"HOME": tmp_path / "home", "XDG_STATE_HOME": None, "PEER_PORT_RANGE": 4, "PRICE": tmp_path / "price"}
    return lambda **changes: peer_env(**home | {"PEER_ROLE": "worker", "PEER_STATE_DIR": tmp_path / "old"} | changes)


@pytest.fixture
def once(env):
    """once(code, **changes) -> the output of a worker that runs the code, or the message that refuses the worker."""

    def run(code="", release=PRESENT, **changes):
        done = subprocess.run(python(release, START + code), env=env(**changes), capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    return run


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize(
    ("writes", "is_refused"),
    [
        ("sessions.set('ann', 1); sessions.delete('ann'); prices.set('a', 1); prices.clear()", False),
        ("sessions.set('ann', 1, ttl=None)", True),
        ("peerage.once('mails', ttl='1h').first('ann')", True),
    ],
)
def test_only_a_value_of_the_application_refuses_another_directory(once, tmp_path, end, writes, is_refused):
    last_line, journal = ENDS[end]
    once(f"{RECORDS}; {writes}; {last_line}", PEER_JOURNAL=journal)
    assert ("state directory has changed" in once(PEER_STATE_DIR=tmp_path / "new")) == is_refused


@pytest.mark.parametrize("journal", ["true", "false"])
def test_an_expired_value_refuses_no_start(once, tmp_path, journal):
    once("sessions.set('ann', 1, ttl=1)", PEER_JOURNAL=journal)
    time.sleep(1)
    assert once(PEER_STATE_DIR=tmp_path / "new") == ""


def test_records_do_not_keep_the_default_directory_from_another_port(once, base_port):
    once(RECORDS, PEER_STATE_DIR=None)
    assert once("sessions.set('ann', 1)", PEER_STATE_DIR=None, PEER_PORT=base_port + 8) == ""
    assert f"HOST:{base_port + 8}" in once(PEER_STATE_DIR=None)


@pytest.mark.parametrize("journal", ["true", "false"])
@pytest.mark.parametrize(("role", "back"), [("worker", PRESENT), ("guest", PRESENT), ("worker", LAST)])
def test_a_return_to_the_old_directory_revives_no_result(once, tmp_path, journal, role, back):
    once(RECORDS, PEER_JOURNAL=journal)
    (tmp_path / "price").write_text("20")
    assert once("price.invalidate()", PEER_STATE_DIR=tmp_path / "new", PEER_ROLE=role) == ""
    for path in (tmp_path / "new").glob("*.journal"):  # the last release mistakes any saved record for a session
        path.unlink()
    assert once("print(price())", back) == "20"


def test_a_spent_quota_follows_to_the_new_directory(once, tmp_path):
    assert once("print(pays())") == "True"
    for _ in range(2):
        assert once("print(pays())", PEER_STATE_DIR=tmp_path / "new") == "False"


def test_a_rollback_passes_over_the_file_of_throttles(once, tmp_path):
    once("pays(); sessions.set_many({'ann': 1, 'bob': 2}); sessions.delete('bob')")
    assert list((tmp_path / "old").glob("*.throttles"))
    assert once("print(pays(), sessions.get_many(['ann', 'bob'])); sessions.delete('ann')", LAST) == "False {'ann': 1}"
    assert once("print(pays(), sessions.get_many(['ann', 'bob']))") == "False {}"


def test_a_damaged_file_of_throttles_is_named_and_costs_no_session(once, env, tmp_path):
    once("pays(); sessions.set('ann', 1)")
    (path,) = (tmp_path / "old").glob("*.throttles")
    path.write_bytes(path.read_bytes()[:-1])
    done = run_python("-c", START + "print(sessions.get('ann'))", env=env())
    assert done.stdout == "1\n" and done.stderr.count(str(path)) == 1


# The process stays root, but obeys permissions, so it can't access the files of another user.
OBEY_PERMISSIONS = "import ctypes; ctypes.CDLL(None).capset((ctypes.c_uint32 * 2)(0x20080522), bytes(24))\n"
needs_root = pytest.mark.skipif(os.geteuid() != 0 or sys.platform != "linux", reason="it needs root on Linux")


def run_obediently(env, code):
    return run_python("-c", OBEY_PERMISSIONS + START + code, env=env).stdout.strip()


@needs_root
@pytest.mark.parametrize(
    ("closed", "changes"),
    [
        ("old", {}),
        ("old/*.journals", {}),
        ("old/*.journals/live/current/*", {}),
        ("old/*.journals/live/current/*/*.log", {}),
        ("old/*.snapshot", {"PEER_JOURNAL": "false"}),
        ("xdg/peerage*", {"PEER_STATE_DIR": None, "XDG_STATE_HOME": "{}/xdg"}),
    ],
)
def test_files_of_another_user_refuse_a_start_until_the_named_step(once, env, tmp_path, closed, changes):
    changes = {"HOME": os.devnull} | {name: value and value.format(tmp_path) for name, value in changes.items()}
    once("sessions.set('ann', 1)", **changes)
    for path in tmp_path.glob(closed):
        os.chown(path, OTHER_USER, OTHER_USER)
    said = run_obediently(env(**changes), "sessions.delete('ann')")
    subprocess.run(re.search(r"`(.+)`", said)[1], shell=True, check=True)
    for barrier in re.findall(r"enter (\S+)\. ", said):
        os.chown(barrier, 0, 0)
    assert run_obediently(env(**changes), "print(sessions.get('ann'))") == "1"


@needs_root
def test_a_command_of_another_user_reaches_running_workers(shell, env, tmp_path):
    running = shell(PEER_STATE_DIR=tmp_path / "old", PEER_PORT_RANGE=4)
    running("peers.start(); sessions.set('ann', 1); 0")
    os.chown(tmp_path / "old", OTHER_USER, OTHER_USER)
    assert run_obediently(env(PEER_ROLE="guest"), "print(peerage.get_peers().members()[1:] != [])") == "True"
