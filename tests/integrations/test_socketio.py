"""The client managers for python-socketio. scripts/suites.sh runs its own tests for managers that connect several
servers."""

import os
import signal

import pytest
from rig import until

import peerage.testing

pytest.importorskip("socketio")

import socketio  # noqa: E402

from peerage.integrations.socketio import AsyncPeerageManager, PeerageManager  # noqa: E402

SERVERS = {
    "asgi": "uvicorn socketio_site:asgi --port {port}",
    "threading": "gunicorn socketio_site:wsgi -k gthread --threads 20 -b 127.0.0.1:{port}",
    "gevent": "gunicorn socketio_site:wsgi -k gevent -b 127.0.0.1:{port}",
}


@pytest.fixture
def start(serve, stack):
    """start(kind) -> the server, and a client of it."""

    def start(kind):
        server = serve(SERVERS[kind], TEST_SERVER=kind)
        until(lambda: server.logged("running on") or server.logged("Booting worker"))
        client = socketio.SimpleClient(reconnection=False)
        until(lambda: connect(client, server.port), what="no connection")
        stack.callback(disconnect, client.client.eio)
        return server, client

    return start


def disconnect(client):
    """Disconnect, and end the client's writer, which can miss its signal to stop and then logs an error much later."""
    writer, queue = client.write_loop_task, client.queue
    client.disconnect(abort=True)
    queue.put(None)
    if writer is not None:
        writer.join()


def connect(client, port):
    try:
        client.connect(f"http://127.0.0.1:{port}", transports=["polling"], wait_timeout=30)
        return True
    except socketio.exceptions.ConnectionError:
        return False


def hears(client, *expected, seconds=10):
    """Does this event come in time? Others may come before it."""
    try:
        while tuple(client.receive(timeout=seconds)) != expected:
            pass
        return True
    except socketio.exceptions.TimeoutError:
        return False


@pytest.mark.parametrize("kind", ["asgi", "threading", pytest.param("gevent", marks=pytest.mark.gevent)])
def test_events_reach_the_clients_of_all_workers_or_they_hear_of_the_loss(start, kind):
    (first, one), (_, two) = start(kind), start(kind)

    def both_hear():
        one.emit("say", "hello")
        return hears(one, "said", "hello") and hears(two, "said", "hello", seconds=1)

    until(both_hear, what="the workers don't hear each other")       # they begin to listen with their first client
    two.call("join", "kitchen")
    one.call("join", "cellar")
    two.emit("say_in", ("cellar", "who is there?"))
    assert hears(one, "said", "who is there?")
    os.killpg(first.pid, signal.SIGKILL)
    assert hears(two, "resync")


@pytest.mark.parametrize("manager", [PeerageManager, AsyncPeerageManager])
def test_wrong_settings_say_what_they_take(manager):
    peerage.testing.clean()
    with pytest.raises(TypeError, match="the event for lost events has a name, a str, not int"):
        manager(lost=1)
