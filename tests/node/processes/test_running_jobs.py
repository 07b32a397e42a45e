"""A worker that shuts down lets a scheduled job run for up to its server's graceful timeout."""

import contextlib
import os
import signal
import time

import pytest
from restarting.web_servers import GUNICORN, HOOKS, is_granian_2, serving
from rig import until

from peerage._node.processes._servers import granian

# A run takes SECONDS once the test releases it. The application records the end of its lifespan.
APPLICATION = """
import asyncio, os, time, peerage
SECONDS = float(os.environ["SECONDS"])

def note(word):
    with open("notes", "a") as notes:
        print(word, file=notes)

def work():
    note(os.getpid())
    while not os.path.exists("go"):
        time.sleep(0.05)
    time.sleep(SECONDS)

def job():
    work()
    note("finished")

async def async_job():
    await asyncio.to_thread(work)
    note("finished")

if not os.path.exists("notes") or "AGAIN" in os.environ:
    peerage.every(1, name="job")(async_job if "ASYNC" in os.environ else job)

def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [b"[0, 0]"]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        return await send({"type": "http.response.body", "body": b"[0, 0]"})
    for event in "startup", "shutdown":
        await receive()
        if event == "shutdown":
            note("closed")
        await send({"type": f"lifespan.{event}.complete"})
"""


@pytest.fixture
def running(tmp_path, monkeypatch):
    """running(command, **environment) -> the server, the worker whose run has begun, and a function for the notes."""
    (tmp_path / "jobs.py").write_text(APPLICATION)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")

    def start(command, **settings):
        server = stack.enter_context(serving(command, workers=1, PEER_ARBITER="host", **settings))
        path = server.log.with_name("notes")
        until(lambda: path.exists() and path.read_text(), 60)
        path.with_name("go").touch()
        return server, int(path.read_text().split()[0]), lambda: path.read_text().split()[1:]

    with contextlib.ExitStack() as stack:
        yield start


@pytest.mark.parametrize(
    ("command", "settings", "expected"),
    [
        (GUNICORN + HOOKS + "--max-requests 1 --timeout 6 --graceful-timeout 60 jobs:wsgi", {}, ["finished"]),
        ("{python} -m uvicorn --port {port} --limit-max-requests 1 jobs:asgi", {"ASYNC": "1"}, ["finished", "closed"]),
    ],
    ids=["gunicorn", "uvicorn"],
)
def test_a_run_outlasts_the_recycling_of_its_worker(running, command, settings, expected):
    server, pid, notes = running(command, SECONDS="9", **settings)
    server.get("/")
    until(lambda: not os.path.exists(f"/proc/{pid}/cwd"), 60)
    assert notes() == expected and "was cut" not in server.log.read_text()


GRANIAN = " --interface asgi --host 127.0.0.1 --port {port} jobs:asgi"
SPAWNING = "{python} -c \"import multiprocessing as m; m.set_start_method('spawn'); import granian.__main__\""


@pytest.mark.parametrize(
    "command", [GUNICORN + HOOKS + "-k asgi jobs:asgi", SPAWNING + GRANIAN], ids=["gunicorn", "granian"]
)
def test_the_lifespan_ends_after_a_run(running, command):
    server, _, notes = running(command, SECONDS="3", ASYNC="1")
    server.stop()
    assert notes()[-2:] == ["finished", "closed"]


@pytest.mark.parametrize(
    ("words", "variable", "seconds"),
    [
        ("--workers 2 --workers-kill-timeout 60 a:b", "", 60),
        ("a:b --workers-kill-timeout=" + ("120" if is_granian_2() else "2m"), "9", 120),  # the oldest has no units
        ("a:b", "90", 90),
        ("--help --workers-kill-timeout soon", "", None),
    ],
)
def test_a_spawned_worker_reads_the_kill_timeout_of_granian(monkeypatch, words, variable, seconds):
    monkeypatch.setattr("sys.argv", ["granian", *words.split()])
    monkeypatch.setenv("GRANIAN_WORKERS_KILL_TIMEOUT", variable)
    assert granian._option("workers_kill_timeout") == seconds


def test_a_run_that_outlasts_the_graceful_timeout_is_logged(running):
    server, pid, notes = running(GUNICORN + "--max-requests 1 --graceful-timeout 1 jobs:wsgi", SECONDS="600")
    server.get("/")
    until(lambda: not os.path.exists(f"/proc/{pid}/cwd"), 60)
    assert notes() == [] and server.log.read_text().count("job() was cut") == 1


def test_the_next_run_logs_that_the_last_one_was_killed(running):
    server, pid, notes = running(GUNICORN + HOOKS + "jobs:wsgi", SECONDS="600", AGAIN="1")
    time.sleep(0.5)  # lets the arbiter learn that the job runs
    os.kill(pid, signal.SIGKILL)
    until(notes, 60)
    assert server.log.read_text().count("job() was cut") == 1
