"""An owned name saves its state at a graceful stop, although the application refuses the lifespan, as Django does."""

import pytest
from rig import DEADLINE_S, until

SERVERS = {
    "daphne": "daphne -v 0 -p {port} app:app",
    "granian": "granian --interface asgi --port {port} app:app",
    "hypercorn": "hypercorn --bind 127.0.0.1:{port} app:app",
    "uvicorn": "uvicorn --log-level warning --port {port} app:app",
}
APP = """
import asyncio, pathlib, peerage

documents = peerage.owned("documents", ["a"])

@documents.open
async def opened(name, epoch):
    pathlib.Path("opened").touch()
    try:
        yield
    finally:
        await asyncio.sleep(0.2)
        await asyncio.to_thread(pathlib.Path("saved").touch)

async def app(scope, receive, send):
    if scope["type"] != "http":
        raise ValueError("only HTTP")
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b""})
"""


@pytest.mark.parametrize("kind", SERVERS)
def test_the_last_save_runs(kind, serve, ports, tmp_path):
    pytest.importorskip(kind)
    (tmp_path / "app.py").write_text(APP)
    server = serve(SERVERS[kind], ports.base + 30, PEER_ARBITER="host")
    until((tmp_path / "opened").exists)
    server.terminate()
    server.wait(DEADLINE_S)
    assert (tmp_path / "saved").exists()
