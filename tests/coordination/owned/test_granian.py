"""granian calls no hook until its last request has ended, and none at all without a lifespan."""

import socket
import sys

import pytest
from rig import DEADLINE_S, until

pytest.importorskip("granian")

APP = """
import asyncio, pathlib, peerage

documents = peerage.owned("documents", ["a"])

@documents.open
async def opened(name, epoch):
    pathlib.Path("opened").touch()
    yield
    await asyncio.sleep(0.2)
    pathlib.Path("saved").touch()

async def site(scope, receive, send):
    if scope["type"] == "http":
        kind = b"text/event-stream" if scope["path"] == "/events" else b"text/plain"
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", kind)]})
        while not pathlib.Path("released").exists():
            await send({"type": "http.response.body", "body": b"data: 1\\n\\n", "more_body": True})
            await asyncio.sleep(0.1)
        await send({"type": "http.response.body", "body": b""})

app = documents.route(site, by=lambda scope: None if scope["path"] == "/unrouted" else "a")
"""
SCRIPT = """
import multiprocessing, sys, granian
if __name__ == "__main__":
    multiprocessing.set_start_method(sys.argv[1])
    granian.Granian("app:app", interface=sys.argv[3], port=int(sys.argv[2])).serve()
"""


@pytest.mark.parametrize(
    ("path", "has_peers"), [("/events", "true"), ("/events", "false"), ("/download", "true"), ("/unrouted", "true")]
)
def test_sigterm_closes_the_names_beside_an_endless_response(serve, ports, tmp_path, path, has_peers):
    (tmp_path / "app.py").write_text(APP)
    port = ports.base + 30
    server = serve("granian --interface asgi --port {port} app:app", port, PEER_ARBITER="host", ENABLE_PEERS=has_peers)
    until((tmp_path / "opened").exists)
    with socket.create_connection(("127.0.0.1", port), DEADLINE_S) as client:
        client.sendall(f"GET {path} HTTP/1.1\r\nHost: shop\r\n\r\n".encode())
        assert client.recv(100).startswith(b"HTTP/1.1 200")
        server.terminate()
        until((tmp_path / "saved").exists, what=server.log.read_text)
        if path == "/unrouted":
            (tmp_path / "released").touch()
        server.wait(DEADLINE_S)


@pytest.mark.parametrize(("method", "interface"), [("fork", "asginl"), ("spawn", "asginl"), ("spawn", "rsgi")])
def test_open_refuses_an_interface_without_a_lifespan(spawn, peer_env, ports, tmp_path, method, interface):
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "main.py").write_text(SCRIPT)
    command = [sys.executable, "main.py", method, str(ports.base + 30), interface]
    server = spawn(command, env=peer_env(PEER_ARBITER="host"), cwd=tmp_path)
    assert server.wait(DEADLINE_S) != 0
    assert server.logged("Use --interface asgi") and not (tmp_path / "opened").exists()
