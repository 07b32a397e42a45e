"""Tests each combination of server, stop signal, signal target and worker activity. No session may be lost.

The journal is off, as with several hosts. The servers' timeouts are a third of their defaults. Each combination (a
cell) starts its server only once: this process saves the sessions before, and reads the state directory afterwards.
"""

import contextlib
import fnmatch
import itertools
import os
import shlex
import signal
import socket
import subprocess
import sys
import sysconfig
import time
from pathlib import Path
from typing import NamedTuple

import pytest
from restarting.web_servers import is_granian_2
from rig import until
from rig.hosts import why_not
from rig.processes import DEADLINE_S, ROOT

import peerage

SESSIONS = {f"user-{number}": number for number in range(200)}
KILL_S = 30  # the manual asks a service manager to wait this long before it kills


class Row(NamedTuple):
    command: str
    workers: int = 2
    boot: str | None = "import"  # where a booting worker reads the cache; None if it is a guest until it serves
    codes: tuple[int, int] = 0, 0  # an idle server's exit codes at SIGTERM and at SIGINT


GUNICORN = "{python} -m gunicorn -b 127.0.0.1:{port} -w 2 -t 10 --graceful-timeout 10"
UVICORN = "{python} -m uvicorn --port {port} stopped_site:asgi"
GRANIAN = "{python} -m granian --port {port} --workers 2"
GRANIAN_PROCESSES = 1 if sysconfig.get_config_var("Py_GIL_DISABLED") else 2
UWSGI = (
    "{prefix}/bin/uwsgi --master -p 2 -H {prefix} --http-socket 127.0.0.1:{port} --worker-reload-mercy 20 "
    "--hook-master-start 'unix_signal:15 gracefully_kill_them_all' -w stopped_site:wsgi"
)
CELERY = "{python} -m celery -A stopped_site worker -c 2"
ROWS = {
    "gunicorn": Row(f"{GUNICORN} stopped_site:wsgi"),
    "gunicorn_gthread": Row(f"{GUNICORN} --threads 2 stopped_site:wsgi"),
    "gunicorn_gevent": Row(f"{GUNICORN} -k gevent stopped_site:wsgi"),
    "gunicorn_asgi": Row(f"{GUNICORN} -k asgi stopped_site:asgi"),
    "gunicorn_uvicorn": Row(f"{GUNICORN} -k uvicorn_worker.UvicornWorker stopped_site:asgi"),
    "uvicorn": Row(f"{UVICORN} --workers 2"),
    "uvicorn_alone": Row(UVICORN, 1, "startup", (-signal.SIGTERM, 0)),
    "hypercorn": Row("{python} -m hypercorn -b 127.0.0.1:{port} -w 2 --graceful-timeout 1 stopped_site:asgi"),
    "hypercorn_serve": Row("{python} -c 'import hypercorn, stopped_site as s; s.run_hypercorn({port})'", 1, "startup"),
    "granian_asgi": Row(f"{GRANIAN} --interface asgi stopped_site:asgi", GRANIAN_PROCESSES),
    "granian_wsgi": Row(f"{GRANIAN} --interface wsgi stopped_site:wsgi", GRANIAN_PROCESSES),
    "granian_gevent": Row(f"{GRANIAN} --interface wsgi --py-runtime gevent stopped_site:wsgi", GRANIAN_PROCESSES),
    "uwsgi": Row(f"{UWSGI} --lazy-apps"),
    "uwsgi_gevent": Row(f"{UWSGI} --gevent 10 --gevent-monkey-patch", boot=None),
    "daphne": Row("{python} -m daphne -p {port} stopped_site:asgi", 1),
    "aiohttp": Row("{python} -c 'import aiohttp.web, stopped_site as s; s.run_aiohttp({port})'", 1, "startup"),
    "waitress": Row("{python} -m waitress --listen 127.0.0.1:{port} stopped_site:wsgi", 1, None, (-signal.SIGTERM, 0)),
    "celery": Row(CELERY, 2, "startup", (0, 1)),
    "celery_threads": Row(f"{CELERY} -P threads", 1, None, (0, 1)),
}
UWSGI_LIMIT = "uWSGI gives its busy and booting workers no time at SIGINT, or if all its processes get the signal"
# The cells that may lose sessions, each with the words of the manual that say so.
LIMITS = {
    "gunicorn_uvicorn-SIGINT-*-booting": "SIGINT and SIGQUIT kill gunicorn's uvicorn worker at once while it boots",
    "uwsgi*-SIGINT-*-booting": UWSGI_LIMIT,
    "uwsgi*-SIGINT-*-busy": UWSGI_LIMIT,
    "uwsgi*-SIGTERM-group-busy": UWSGI_LIMIT,
}
# These servers can hang at this stop, also without peerage.
HANGING = "celery-SIGTERM-group-idle", "granian_wsgi-SIGINT-group-idle"


def cells():
    """Yield the names of the cells. A single-process server has no process group to signal."""
    for server, row in ROWS.items():
        targets = ["master", "group"] if row.workers > 1 else ["master"]
        states = ["booting", "idle", "busy"] if row.boot else ["idle", "busy"]
        for parts in itertools.product([server], ["SIGTERM", "SIGINT"], targets, states):
            yield "-".join(parts)


class Site:
    """Runs a server whose workers have moved the sessions from the state directory into memory."""

    def __init__(self, spawn, env, port, folder, stack):
        self._spawn = spawn
        self._env = env
        self._port = port
        self._folder = folder
        self._stack = stack

    def start(self, row, *, is_booting=False):
        with peerage.Peers.from_env(self._env) as peers:
            peers.cache("sessions", ttl="1h", copies=False).set_many(SESSIONS)
        assert self.has_snapshot()
        command = shlex.split(row.command.format(python=sys.executable, prefix=sys.prefix, port=self._port))
        env = self._env | {"BOOT": row.boot if is_booting else ""}
        self.server = self._spawn(["env", "--default-signal=INT,QUIT", *command], env=env, cwd=self._folder)
        until(lambda: not self.has_snapshot(), what=self.server.log.read_text)
        with peerage.Peers.from_env(self._env, role="guest") as guest:
            until(lambda: sum(member.owns and not member.guest for member in guest.members()) == row.workers)

    def open_request(self, path="/export"):
        if "celery" in self.server.args:
            import queues

            queues.application(self._folder).send_task("export")
        else:
            client = self._stack.enter_context(socket.create_connection(("127.0.0.1", self._port)))
            client.sendall(f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n".encode())
        until((self._folder / "busy").exists, what=self.server.log.read_text)

    def end_boot(self):
        time.sleep(1)  # the master passes the signal on meanwhile
        (self._folder / "booted").touch()

    def has_snapshot(self):
        return any(self._folder.glob("state/*.snapshot"))

    def assert_sessions_outlive_a_kill(self):
        """Kill all processes once there is a snapshot. Both workers have all sessions, so one snapshot suffices."""
        until(lambda: self.has_snapshot() or self.server.poll() is not None, KILL_S, self.server.log.read_text)
        self.server.close()
        until(lambda: not runs_in_group(self.server.pid))
        with peerage.Peers.from_env(self._env) as peers:
            found = peers.cache("sessions", ttl="1h", copies=False).get_many(SESSIONS)
        assert found == SESSIONS, self.server.log.read_text()


def runs_in_group(group):
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _, its_group = stat.read_text().rpartition(")")[2].split()[:3]
            if int(its_group) == group and state != "Z":
                return True
    return False


@pytest.fixture
def site(spawn, peer_env, base_port, tmp_path, stack):
    env = peer_env(PEER_JOURNAL="false", PEER_STATE_DIR=tmp_path / "state", HOME=tmp_path)
    return Site(spawn, env, base_port + 20, tmp_path, stack)


@pytest.mark.parametrize("cell", list(cells()))
def test_a_stop_keeps_all_sessions(site, cell):
    for pattern, words in LIMITS.items():
        if fnmatch.fnmatch(cell, pattern):
            assert words in " ".join((ROOT / "docs/operate/restarts.md").read_text().split())
            return
    server, name, target, state = cell.split("-")
    if server == "granian_gevent" and is_granian_2():
        pytest.skip("this granian has no worker for gevent")
    site.start(ROWS[server], is_booting=state == "booting")
    if state == "busy":
        site.open_request()
    send = os.killpg if target == "group" else os.kill
    send(site.server.pid, signal.Signals[name])
    if state == "booting":
        site.end_boot()
    elif cell in HANGING:
        with contextlib.suppress(subprocess.TimeoutExpired):
            site.server.wait(8)
    elif state == "idle":
        assert site.server.wait(DEADLINE_S) == ROWS[server].codes[name == "SIGINT"]
    site.assert_sessions_outlive_a_kill()


# The workers of these servers remove their signal handlers before they exit.
WITHOUT_HANDLERS = {
    "uvicorn": ROWS["uvicorn"].command,
    "gunicorn_asgi": ROWS["gunicorn_asgi"].command,
    "gunicorn_post_fork": f"{GUNICORN} -k asgi -c python:reading_hooks stopped_site:asgi",
    "gunicorn_aiohttp": f"{GUNICORN} -k aiohttp.GunicornWebWorker stopped_site:aiohttp_app",
}


@pytest.mark.parametrize(
    ("server", "stop", "passed_on"),
    [
        ("uvicorn", "SIGINT", "SIGTERM"),
        ("gunicorn_asgi", "SIGTERM", "SIGTERM"),
        ("gunicorn_asgi", "SIGINT", "SIGQUIT"),
        ("gunicorn_post_fork", "SIGINT", "SIGQUIT"),
        ("gunicorn_aiohttp", "SIGTERM", "SIGTERM"),
        ("gunicorn_aiohttp", "SIGINT", "SIGQUIT"),
    ],
)
def test_a_master_passes_a_stop_on_to_workers_that_already_exit(site, server, stop, passed_on):
    site.start(Row(f"env LATE_SIGNAL={passed_on} {WITHOUT_HANDLERS[server]}"))
    site.server.send_signal(signal.SIGSTOP)  # each worker gets the master's signal in an exit hook instead
    os.killpg(site.server.pid, signal.Signals[stop])
    site.assert_sessions_outlive_a_kill()


UVLOOP = Path(sys.prefix, "uvloop")
UVLOOP_ASGI = "-k asgi --asgi-loop uvloop"
WITH_UVLOOP = {
    "asgi": f"{UVLOOP_ASGI} stopped_site:asgi",
    "reuse_port": f"{UVLOOP_ASGI} --reuse-port stopped_site:asgi",
    "post_fork": f"{UVLOOP_ASGI} -c python:reading_hooks stopped_site:asgi",
    "loop_at_import": f"{UVLOOP_ASGI} -e BOOT_RUNS_LOOP=1 stopped_site:asgi",
    "aiohttp": "-k aiohttp.GunicornUVLoopWebWorker stopped_site:aiohttp_app",
}


@pytest.mark.skipif(not UVLOOP.exists(), reason="scripts/test.sh --prepare installs uvloop")
@pytest.mark.parametrize("stop", ["SIGTERM", "SIGINT"])
@pytest.mark.parametrize("worker", WITH_UVLOOP)
def test_a_worker_obeys_a_stop_that_arrived_before_its_uvloop_ran(site, tmp_path, worker, stop):
    site.start(Row(f"{GUNICORN} --pythonpath {UVLOOP} {WITH_UVLOOP[worker]}"), is_booting=True)
    until(lambda: len(list(tmp_path.glob("booting-*"))) == 2)
    site.server.send_signal(signal.Signals[stop])
    site.end_boot()
    site.server.wait(DEADLINE_S)
    site.assert_sessions_outlive_a_kill()
    log = site.server.log.read_text()
    assert log.count("Worker exiting") == 2
    assert "WORKER TIMEOUT" not in log
    assert "uvloop not available" not in log


@pytest.mark.parametrize("server", ["aiohttp", "daphne", "hypercorn_serve"])
def test_a_worker_notices_sigterm_while_a_request_blocks_its_event_loop(site, server):
    site.start(ROWS[server])
    site.open_request("/blocking")
    site.server.terminate()
    site.assert_sessions_outlive_a_kill()


def test_an_older_uvicorn_skips_its_shutdown_after_a_sigterm_during_its_startup(site):
    program = (
        "import asyncio, uvicorn; server = uvicorn.Server(uvicorn.Config('stopped_site:asgi', port={port})); "
        "server.shutdown = lambda sockets: asyncio.sleep(0); server.run()"
    )
    site.start(Row(f'{{python}} -c "{program}"', 1, "startup"), is_booting=True)
    site.server.terminate()
    site.end_boot()
    assert site.server.wait(DEADLINE_S) == -signal.SIGTERM
    site.assert_sessions_outlive_a_kill()


@pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")
def test_the_first_process_of_a_container_saves_at_a_sigterm_that_does_not_end_it(site):
    row = ROWS["waitress"]
    site.start(row._replace(command=f"unshare --pid --fork --mount-proc {row.command}"))
    os.kill(site.server.children()[0], signal.SIGTERM)
    until(site.has_snapshot)
    site.open_request()
    site.assert_sessions_outlive_a_kill()


def test_a_worker_that_holds_the_gil_still_dies_of_sigterm(site):
    site.start(ROWS["waitress"])
    site.open_request("/computing")
    site.server.terminate()
    assert site.server.wait(DEADLINE_S) == -signal.SIGTERM
