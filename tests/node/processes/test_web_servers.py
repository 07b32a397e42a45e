"""Tests real servers without any hook in their configuration. scripts/restarts.py does more of this, under load."""

import signal

import pytest
from restarting.web_servers import KINDS, serving
from rig import PATIENT_S, until

import peerage

KEYS = 200
SETTINGS = {"PEER_TIMEOUT": str(PATIENT_S), "PEER_ARBITER": "host"}
# This code starts a thread that always wants the GIL, so that every unguarded fork would hang.
BUSY_IMPORT = """
import threading
CACHES[0].set("2", 2)
with peerage.lease("migrate").hold():
    threading.Thread(target=lambda: any(False for _ in range(20_000_000)), daemon=True).start()
"""


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("gunicorn -k gevent", marks=pytest.mark.gevent),
        "uvicorn",
        "uWSGI",
        "uWSGI --gevent",
        "granian",
        "hypercorn",
    ],
)
def test_a_reload_keeps_the_cache(name):
    with serving(KINDS[name].command, workers=2 if name == "uvicorn" else 1, **SETTINGS) as server:
        assert server.get("/role") == "worker"
        server.fill(KEYS)
        server.reload()
        assert server.check(KEYS) == (0, 0)


def test_a_worker_that_is_replaced_after_each_request_keeps_the_cache_until_the_server_stops():
    with serving(KINDS["gunicorn"].command + " --max-requests 1", workers=1, **SETTINGS) as server:
        server.fill(KEYS)
        assert server.get("/child") == "guest"
        assert server.check(KEYS) == (0, 0)
        assert len(server.pids) == 3
        server.stop()
        server.start()
        assert server.check(KEYS) == (KEYS * 0.9, 0)


@pytest.mark.parametrize(
    "name,more",
    [
        ("gunicorn", ""),
        ("gunicorn", " --preload"),
        ("gunicorn -k gevent", ""),
        ("uvicorn", ""),
        ("uWSGI --lazy-apps", ""),
    ],
)
def test_idle_workers_join_and_keep_what_a_command_sets(name, more):
    with serving(KINDS[name].command + more, **SETTINGS) as server:
        with peerage.Peers.from_env(server.env, role="guest") as command:
            until(lambda: sum(member.owns and not member.guest for member in command.members()) == 2)
            command.cache("pages").set("2", 2)
        assert server.get("/check/2/3") == [0, 0]


def test_a_development_server_starts_empty():
    with serving(KINDS["gunicorn"].command + " --reload", workers=1, PEER_STATE_DIR="state", **SETTINGS) as server:
        server.fill(KEYS)
        server.reload()
        assert server.check(KEYS) == (KEYS * 0.9, 0)


@pytest.mark.parametrize("name", ["uWSGI", "gunicorn --preload, hooks", "daphne"])
def test_the_cache_and_a_lease_may_be_used_at_import(name):
    with serving(KINDS[name].command, AT_IMPORT=BUSY_IMPORT, **SETTINGS) as server:
        assert server.get("/role") == "worker"
        assert server.get("/check/2/3") == [0, 0]


PATCHED_IMPORT = """
from gevent import monkey
monkey.patch_all()
peerage.every("1d", name="job")(lambda: None)
with peerage.lease("migrate").hold():
    CACHES[0].set("2", 2)
"""


@pytest.mark.parametrize(
    "name,more",
    [
        ("gunicorn -k gevent", ""),
        ("gunicorn -k gevent", " --preload"),
        ("gunicorn --preload, hooks", " -k gevent"),
        ("uWSGI --gevent", ""),
    ],
)
def test_an_application_may_patch_for_gevent_and_use_everything_at_import(name, more):
    with serving(KINDS[name].command + more, AT_IMPORT=PATCHED_IMPORT, **SETTINGS) as server:
        assert server.get("/role") == "worker"
        assert server.get("/check/2/3") == [0, 0]
        server.stop()
        assert "Traceback" not in (log := server.log.read_text()) and "libev" not in log


def test_uwsgi_may_patch_for_gevent_after_the_fork():
    with serving(KINDS["uWSGI --gevent"].command + " --gevent-monkey-patch", **SETTINGS) as server:
        assert server.get("/role") == "worker"
        server.stop()
        assert "Traceback" not in server.log.read_text()


STOP_MASTER = """
import os, time
def stop_master():
    while "master-start" not in open("log").read():
        time.sleep(0.05)
    time.sleep(0.5)
    os.kill(os.getppid(), int(os.environ["STOP_SIGNAL"]))
    time.sleep(5)
    return []
"""
MOMENTS = {
    "joining": "peerage._node.node._starting = stop_master",
    "in fork hooks": "os.register_at_fork(after_in_child=stop_master)",
}


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("moment", MOMENTS)
def test_uwsgi_stops_while_its_workers_are_starting(stop, moment):
    at_import = STOP_MASTER + MOMENTS[moment]
    with serving(KINDS["uWSGI"].command, 1, AT_IMPORT=at_import, STOP_SIGNAL=f"{stop:d}", **SETTINGS) as server:
        server.process.wait(50)
        assert "Traceback" not in (log := server.log.read_text()) and "NO MERCY" not in log


RELOAD_ONCE = """
import os, time
def stop_master():
    if not os.path.exists("reloaded"):
        open("reloaded", "w").close()
        while "master-start" not in open("log").read():
            time.sleep(0.05)
        time.sleep(0.5)
        os.kill(os.getppid(), int(os.environ["RELOAD_SIGNAL"]))
        time.sleep(5)
    return []
"""
# The master passes SIGHUP on to its workers. At a brutal reload, it sends them SIGTERM.
RELOADS = {"graceful": signal.SIGHUP, "brutal": signal.SIGUSR2}


@pytest.mark.parametrize("reload", RELOADS)
@pytest.mark.parametrize("moment", MOMENTS)
def test_uwsgi_reloads_while_its_workers_are_starting(reload, moment):
    command = KINDS["uWSGI"].command + f" --hook-master-start 'unix_signal:{signal.SIGUSR2:d} reap_them_all'"
    settings = {"AT_IMPORT": RELOAD_ONCE + MOMENTS[moment], "RELOAD_SIGNAL": f"{RELOADS[reload]:d}"}
    with serving(command, 1, **settings, **SETTINGS) as server:
        until(lambda: server.log.read_text().count("spawned uWSGI worker") == 2)
        assert server.get("/role") == "worker"
        assert "Traceback" not in (log := server.log.read_text()) and "NO MERCY" not in log
