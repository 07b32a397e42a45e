"""granian's worker for gevent runs requests in greenlets, and leaves monkey-patching to the application."""

import concurrent.futures

import pytest
from restarting.web_servers import is_granian_2, serving
from rig import until

pytestmark = [pytest.mark.gevent, pytest.mark.skipif(is_granian_2(), reason="this granian has no worker for gevent")]

COMMAND = "{python} -m granian --port {port} --interface wsgi --py-runtime gevent app:wsgi"
PATCHING = "from gevent import monkey; monkey.patch_all()"
APP = """
import json, os, pathlib, gevent, peerage

cache, callers, loads = peerage.cache(), [], []
peerage.every(1, name="job")(lambda: pathlib.Path("ran").touch())

def load():
    loads.append(1)
    while len(callers) < 3:
        gevent.sleep(0.01)
    return len(loads)

def wsgi(environ, start_response):
    callers.append(1)
    start_response("200 OK", [])
    return [json.dumps([os.getpid(), cache.get_or_load("key", load)]).encode()]
"""


@pytest.mark.parametrize("patching", [PATCHING, ""], ids=["patched", "unpatched"])
def test_a_schedule_begins_without_a_request(tmp_path, patching):
    (tmp_path / "app.py").write_text(patching + APP)
    with serving(COMMAND, PYTHONPATH=str(tmp_path), PEER_ARBITER="host") as server:
        until(server.log.with_name("ran").exists, what=server.log.read_text)
        server.stop()
        assert not {"Traceback", "patch"} & set(server.log.read_text().split())


def test_greenlets_share_one_load_and_a_reload_keeps_its_value(tmp_path):
    (tmp_path / "app.py").write_text(PATCHING + APP)
    with serving(COMMAND, PYTHONPATH=str(tmp_path), PEER_ARBITER="host") as server:
        with concurrent.futures.ThreadPoolExecutor(3) as clients:
            assert list(clients.map(server.get, ["/"] * 3)) == [1, 1, 1]
        server.reload()
        assert server.get("/") == 1  # a new load would wait for two more callers
