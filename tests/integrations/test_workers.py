"""Workers of gunicorn, uvicorn and Celery join before their first request or task, and leave in order."""

import ast
import asyncio
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import try_fetch, until

import peerage
from peerage.integrations.asgi import Lifespan

pytest.importorskip("gunicorn")
pytest.importorskip("uvicorn_worker")

JOINED = {"joining", "ready"}       # the node knows the others


def ask(port):
    """The process that answered, and the state of its node when the request came. None: no answer."""
    if answer := try_fetch(port, "/page"):      # gunicorn resets what an ending worker has not read
        pid, state = answer.text.split()
        return int(pid), state


def first_answer(port):
    return until(lambda: ask(port), what="the server does not answer")


@pytest.mark.parametrize("kind,application", [
    ("gthread", "wsgi"), ("uvicorn_worker.UvicornWorker", "asgi"), ("lifespan_off.Worker", "asgi")])  # fmt: skip
def test_a_worker_of_gunicorn_joins_before_its_first_request_and_leaves_when_it_is_recycled(
    gunicorn, kind, application
):
    master = gunicorn(f"web_app:{application}", kind, 3, "--threads", 2)
    answers = {first_answer(master.port)}
    until(lambda: master.logged("Peer layer on") == 3)
    with ThreadPoolExecutor(8) as clients:
        def ask_often():
            answers.update(filter(None, clients.map(ask, [master.port] * 40)))
            return {pid for pid, _ in answers}

        until(lambda: len(ask_often()) == 3)
        os.kill(min(ask_often()), signal.SIGTERM)
        until(lambda: len(ask_often()) == 4, what="no new worker answers")
    assert {state for _, state in answers} <= JOINED
    until(lambda: " left" in master.log.read_text(), what="nobody has heard it leave")
    assert " is down" not in master.log.read_text()


def test_the_main_process_of_gunicorn_leaves_if_it_has_used_a_cache(gunicorn):
    master = gunicorn("web_app:warmed()", "gthread", 2, "--threads", 2, "--preload")
    first = first_answer(master.port)
    until(lambda: len(os.listdir(f"/proc/{master.pid}/task")) == 1, what="it stays")      # a node has threads
    os.kill(first[0], signal.SIGTERM)
    until(lambda: master.logged("Peer layer on") == 4, what="no new worker joins")
    assert {first[1], first_answer(master.port)[1]} <= JOINED


def test_workers_of_uvicorn_join_before_their_first_request_and_leave(serve):
    server = serve("uvicorn web_app:served --port {port} --workers 2")
    assert first_answer(server.port)[1] in JOINED
    until(lambda: server.logged("Peer layer on") == 2)
    server.terminate()
    assert server.wait(20) in (0, -signal.SIGTERM)
    log = server.log.read_text()
    assert " left" in log and " is down" not in log


@pytest.mark.parametrize("enable_peers", [False, True])
def test_the_next_server_of_a_process_can_use_its_caches(enable_peers, secret, ports):
    """Each test client of a framework is a server with a lifespan and an event loop of its own."""

    async def serve(value):
        async with Lifespan(None):
            await cache.aset("k", value)
            return await cache.aget("k")

    peers = peerage.Peers(enable_peers=enable_peers, secret=secret, listen="127.0.0.1", port=ports.base)
    cache = peers.cache("of two servers")
    assert [asyncio.run(serve(value)) for value in (1, 2)] == [1, 2]
    peers.close()
    with pytest.raises(peerage.ClosedError):        # closed by its owner, not by a server
        asyncio.run(serve(3))


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_celery_joins_before_the_first_task_and_leaves_in_order(spawn, peer_env, root, tmp_path, pool):
    """Each process of the prefork pool is replaced after five tasks."""
    pytest.importorskip("celery")
    env = peer_env(PYTHONPATH=root / "tests/support", TEST_FOLDER=tmp_path)
    worker = spawn([sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-P", pool, "-c", "2",
                    "--max-tasks-per-child", "5", "-l", "INFO"], env=env, cwd=tmp_path)  # fmt: skip
    program = "from celery_app import ask; print([r.get(30) for r in [ask.delay(i % 7) for i in range(20)]])"
    done = subprocess.run([sys.executable, "-c", program], env=env | {"ENABLE_PEERS": "false"}, cwd=tmp_path, text=True,
                          capture_output=True, timeout=60)  # fmt: skip
    assert done.returncode == 0, done.stderr + worker.log.read_text()
    answers = ast.literal_eval(done.stdout)
    assert len({pid for pid, _ in answers}) >= (4 if pool == "prefork" else 1)
    assert {state for _, state in answers} <= JOINED
    worker.terminate()
    assert worker.wait(30) == 0
    log = worker.log.read_text()
    assert "Peer layer on" in log and " is down" not in log
    assert (" left" in log) == (pool == "prefork")
