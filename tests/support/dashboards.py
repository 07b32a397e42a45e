"""Serves a dashboard from the test's own process."""

import contextlib
import threading

import pytest
from rig import until

from peerage.dashboard import Dashboard


@contextlib.contextmanager
def dashboard_of(peers, port):
    """Serve the dashboard of this node in a thread, and yield its address."""
    uvicorn = pytest.importorskip("uvicorn")
    app = Dashboard(allow=lambda scope: True, peers=peers)
    server = uvicorn.Server(uvicorn.Config(app, port=port, log_level="error", lifespan="off"))
    thread = threading.Thread(target=server.run)
    thread.start()
    try:
        until(lambda: server.started)
        yield f"http://127.0.0.1:{port}/"
    finally:
        server.should_exit = True
        thread.join()
