"""Without PEER_STATE_DIR, set values survive a stop in the user's state directory, and results don't."""

import re
import secrets
import shutil
import subprocess
import sys
import time

import pytest
from queues import application
from restarting.web_servers import GUNICORN, KINDS, serving
from rig import DEADLINE_S, output_of, until
from rig.releases import LAST, PRESENT, built

from peerage._node.processes._state.custody import JOURNAL_WHOLE

STORE = "peers.start(); sessions.set('ann', 1); cache.get_or_load('price', lambda: 10)"
READ = "peers.start(); [sessions.get('ann'), cache.get('price')]"
KEYS = 200


@pytest.fixture
def home(tmp_path):
    return {"HOME": tmp_path / "home", "XDG_STATE_HOME": None}


def once(shell, line, **changes):
    process = shell(**changes)
    answer = process(line)
    assert process.exit() == []
    return answer


@pytest.mark.parametrize("journal", ["true", "false"])
def test_set_values_survive_a_stop_and_results_do_not(shell, home, tmp_path, journal):
    once(shell, STORE, PEER_JOURNAL=journal, **home)
    assert not list(tmp_path.rglob("*.results"))
    assert once(shell, READ, PEER_JOURNAL=journal, **home) == [1, None]
    (folder,) = (tmp_path / "home/.local/state/peerage").iterdir()
    assert folder.stat().st_mode & 0o777 == 0o700


def test_they_survive_a_kill(shell, home):
    killed = shell(**home)
    killed(STORE)
    killed.kill()
    assert shell(**home)(READ) == [1, None]


def test_the_directory_of_systemd_comes_first(shell, tmp_path):
    once(
        shell,
        STORE,
        STATE_DIRECTORY=f"{tmp_path}/unit:{tmp_path}/second",
        XDG_STATE_HOME=tmp_path / "xdg",
        HOME=tmp_path,
    )
    assert [path.parent.name for path in tmp_path.glob("*/peerage")] == ["unit"]


def test_a_mistyped_secret_leaves_the_set_values_alone(shell, home):
    once(shell, STORE, **home)
    assert once(shell, READ, PEER_SECRET=secrets.token_hex(32), **home) == [None, None]
    assert once(shell, READ, **home) == [1, None]


@pytest.mark.parametrize("was_tried_alone", [False, True])
def test_they_survive_a_rotation(shell, home, secret, was_tried_alone):
    new = secrets.token_hex(32)
    once(shell, STORE, **home)
    if was_tried_alone:
        once(shell, READ, PEER_SECRET=new, **home)
    for listed in f"{secret},{new}", f"{new},{secret}":
        worker = shell(PEER_SECRET=listed, **home)
        assert worker(READ) == [1, None]
        worker("time.sleep(3)")  # the journal is rewritten in the background
        worker.exit()
    assert once(shell, READ, PEER_SECRET=new, **home) == [1, None]


def test_a_command_makes_no_directory(shell, home, tmp_path):
    shell(**home)("sessions.set('bob', 1)")
    assert not (tmp_path / "home").exists()


def test_a_logout_between_stop_and_start_holds(shell, home, peer_env):
    once(shell, STORE + "; sessions.set('bob', 2)", **home)
    assert once(shell, "sessions.delete('ann').existed", **home)
    assert "bob" in output_of("-m", "peerage", "keys", "sessions", env=peer_env(**home))
    assert once(shell, "peers.start(); sessions.get_many(['ann', 'bob'])", **home) == {"bob": 2}


OTHER_ADDRESS = {"PEER_LISTEN": "127.0.0.2", "PEER_ADVERTISE_ADDR": "127.0.0.2", "PEER_UNIX_SOCKETS": "false"}


def test_a_fleet_at_another_address_stays_separate(shell, home):
    first = shell(**home)
    first(STORE)
    second = shell(**home, **OTHER_ADDRESS)
    assert second(READ) == [None, None]
    second("sessions.set('ann', 2)")
    assert "another address or PEER_PORT" in second.exit()[0]
    assert first.exit() == []
    assert once(shell, READ, **home) == [1, None]


def blue_and_green(home, base_port):
    """Return the settings of two groups of workers that form one fleet on two ports."""
    ports = base_port, base_port + 8
    both = home | {"PEERS": ",".join(f"127.0.0.1:{port}" for port in ports), "PEER_PORT_RANGE": 4}
    return [both | {"PEER_PORT": port} for port in ports]


@pytest.mark.parametrize("journal", ["true", pytest.param("false", marks=pytest.mark.slow)])
def test_set_values_survive_blue_green_deploys_on_two_ports(shell, home, base_port, journal):
    blue, green = blue_and_green(home | {"PEER_JOURNAL": journal}, base_port)
    old = shell(**blue)
    old(STORE + "; sessions.set('bob', 2)")
    for settings in green, blue, green:
        new = shell(**settings)
        assert new(READ)[0] == 1
        old.exit()
        old = new
    old("sessions.delete('bob')")
    old.exit()
    assert once(shell, "peers.start(); sessions.get_many(['ann', 'bob'])", **green) == {"ann": 1}


def test_blue_and_green_keep_one_journal(shell, home, base_port):
    blue, green = (shell(**settings) for settings in blue_and_green(home, base_port))
    blue(STORE)
    assert green(READ)[0] == 1
    until(lambda: [one("peers.stats()['journal_state']") for one in (blue, green)] == [JOURNAL_WHOLE] * 2)
    green("sessions.set('bob', 2)")
    blue.kill()
    green.kill()
    found = shell(PEER_PORT=base_port + 8, **home)("peers.start(); sessions.get_many(['ann', 'bob'])")
    assert found == {"ann": 1, "bob": 2}


@pytest.mark.slow
@pytest.mark.parametrize("is_reloaded", [False, True])
@pytest.mark.parametrize("kind", ["gunicorn", "uvicorn"])
def test_a_server_takes_the_directory_over_from_the_one_that_it_replaces(
    kind, is_reloaded, tmp_path, base_port, secret
):
    common = {"XDG_STATE_HOME": tmp_path, "PEER_SECRET": secret, "PEER_LABEL": "shop", "PEER_TIMEOUT": 2}
    of_blue, of_green = ({name: str(value) for name, value in one.items()} for one in blue_and_green(common, base_port))
    with serving(KINDS[kind].command, **of_blue) as blue:
        blue.fill(KEYS)
        with serving(KINDS[kind].command, **of_green) as green:
            assert green.check(KEYS) == (0, 0)
            blue.stop()
            if is_reloaded:
                green.reload()
            time.sleep(2)  # each worker looks at the directory once a second
            green.stop()
            green.start()
            assert green.check(KEYS) == (0, 0)


@pytest.mark.slow
@pytest.mark.parametrize("journal", ["true", "false"])
def test_a_separate_fleet_leaves_a_saved_cache_alone(shell, home, journal):
    home = home | {"PEER_PORT_RANGE": 4, "PEER_JOURNAL": journal}
    first = shell(**home)
    first(STORE)
    second = shell(**home, **OTHER_ADDRESS)
    second("peers.start(); sessions.set('ann', 2)")
    first.exit()
    second.exit()
    assert once(shell, READ, **home) == [1, None]


@pytest.mark.slow
@pytest.mark.parametrize("journal", ["true", "false"])
def test_running_workers_hand_their_set_values_to_those_without_a_declared_directory(shell, home, tmp_path, journal):
    default = home | {"PEER_JOURNAL": journal}
    old = shell(PEER_STATE_DIR=tmp_path / "old", **default)
    old(STORE)
    new = shell(**default)
    assert new(READ)[0] == 1
    old.exit()
    new.exit()
    assert once(shell, READ, **default)[0] == 1


@pytest.mark.parametrize("journal", ["true", "false"])
@pytest.mark.parametrize("way_out", ["mv {files} {new}", "rm -r {files}"])
def test_a_declared_directory_is_refused_until_the_default_one_is_empty(shell, home, tmp_path, journal, way_out):
    default = home | {"PEER_JOURNAL": journal}
    declared = default | {"PEER_STATE_DIR": tmp_path / "new", "STATE_DIRECTORY": tmp_path / "new"}
    (tmp_path / "new").mkdir()
    once(shell, STORE, **default)
    refusal = once(shell, "error_of(peers.start)", **declared)
    assert once(shell, "error_of(lambda: sessions.delete('ann'))", **declared) == refusal
    files = re.search(r"move (\S+) into", refusal)[1]
    subprocess.run(way_out.format(files=files, new=tmp_path / "new"), shell=True, check=True)
    assert once(shell, READ, **declared)[0] == (1 if way_out.startswith("mv") else None)
    once(shell, STORE, **declared)
    assert str(tmp_path / "new") in once(shell, "error_of(peers.start)", **default)


def test_a_copy_is_refused_because_the_original_would_undo_a_logout(shell, home, tmp_path):
    once(shell, STORE, **home)
    (folder,) = (tmp_path / "home/.local/state/peerage").iterdir()
    shutil.copytree(folder, tmp_path / "new")
    assert str(folder) in once(shell, "error_of(peers.start)", PEER_STATE_DIR=tmp_path / "new", **home)
    assert once(shell, READ, PEER_STATE_DIR=folder, **home)[0] == 1


@pytest.mark.parametrize("other", [{"PEER_SECRET": "ab" * 32}, {"PEER_LABEL": "other"}], ids=["secret", "label"])
def test_the_default_directory_of_another_application_is_no_obstacle(shell, home, tmp_path, other):
    once(shell, STORE, **home)
    assert once(shell, READ, PEER_STATE_DIR=tmp_path / "new", **home, **other) == [None, None]


@pytest.mark.parametrize("journal", ["true", "false"])
def test_running_workers_hand_their_set_values_to_those_with_a_declared_directory(shell, home, tmp_path, journal):
    default = home | {"PEER_JOURNAL": journal}
    old = shell(**default)
    old(STORE)
    new = shell(PEER_STATE_DIR=tmp_path / "new", **default)
    assert new(READ)[0] == 1
    old.exit()
    new.exit()
    assert once(shell, READ, PEER_STATE_DIR=tmp_path / "new", **default)[0] == 1
    assert str(tmp_path / "new") in once(shell, "error_of(peers.start)", **default)


def test_a_running_server_is_not_halted_by_what_another_has_saved(shell, home, tmp_path, base_port):
    declared = home | {"PEER_STATE_DIR": tmp_path / "new", "PEER_PORT_RANGE": 4}
    shell(**declared)(STORE)
    once(shell, STORE, PEER_PORT=base_port + 8, PEER_PORT_RANGE=4, **home)
    assert shell(**declared)(READ)[0] == 1


def test_without_a_home_the_log_says_what_a_stop_loses(shell, tmp_path):
    (tmp_path / "file").touch()
    worker = shell(HOME=tmp_path / "file", XDG_STATE_HOME=None)
    assert worker(STORE) == 10
    assert "A stop of the server will lose its set values" in worker.log.read_text()


def test_a_fleet_of_a_test_saves_nothing(peer_env, home, tmp_path):
    program = "import peerage.testing\nwith peerage.testing.fleet(1) as (one,): one.cache().set('k', 1)"
    output_of("-c", program, env=peer_env(**home))
    assert not (tmp_path / "home").exists()


@pytest.mark.parametrize("kind", ["gunicorn", "gunicorn --preload, hooks", "uvicorn", "uWSGI", "granian"])
def test_a_server_keeps_its_set_values_through_a_reload_and_a_stop(kind, tmp_path):
    with serving(KINDS[kind].command, workers=3, XDG_STATE_HOME=str(tmp_path), PEER_TIMEOUT="2") as server:
        server.fill(KEYS)
        server.reload()
        server.stop()
        server.start()
        assert server.check(KEYS) == (0, 0)


def test_a_server_that_has_begun_with_the_last_release_rolls_forth_and_back(tmp_path, monkeypatch):
    def install(release):
        shutil.rmtree(tmp_path / "code", ignore_errors=True)
        shutil.copytree(built(release) / "python/peerage", tmp_path / "code/peerage")

    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "code"))
    install(LAST)
    settings = {"XDG_STATE_HOME": str(tmp_path / "state"), "PEER_TIMEOUT": "2", "PEER_RELEASE": ""}
    with serving(GUNICORN + "{site}:wsgi", workers=4, **settings) as server:
        server.fill(KEYS)
        for release in PRESENT, LAST, PRESENT:
            install(release)
            server.pids = set(server.workers())
            server.reload()
            assert server.check(KEYS) == (0, 0)
        server.stop()
        server.start()
        assert server.check(KEYS) == (0, 0)


TASKS = """
import peerage, queues
app = queues.application(".")

@app.task(name="count")
def count():
    return peerage.cache("counts", ttl="1h").incr("runs", initial=0)
"""


def test_the_set_values_of_celery_survive_its_stop(spawn, peer_env, home, tmp_path):
    (tmp_path / "tasks.py").write_text(TASKS)
    for expected in 1, 2:
        worker = spawn(
            [sys.executable, "-m", "celery", "-A", "tasks", "worker", "-c2"], env=peer_env(**home), cwd=tmp_path
        )
        assert application(tmp_path).send_task("count").get(DEADLINE_S) == expected
        worker.shut_down()
