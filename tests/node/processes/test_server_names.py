"""If a server lacks a private name that peerage uses, the patch fails.

These tests rename such names in copies of real servers.
"""

import importlib.util
import re
import shutil
from pathlib import Path

import pytest
from restarting.web_servers import KINDS, serving
from rig import DEADLINE_S, run_python, until

from peerage._node.processes._servers import SERVERS

APP = """
import json, os, pathlib, peerage

cache = peerage.cache()

async def site(scope, receive, send):
    if scope["type"] == "http":
        await cache.aset("key", "kept")
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": json.dumps([os.getpid(), await cache.aget("key")]).encode()})

asgi = site
if "HAS_LAST_SAVE" in os.environ:
    documents = peerage.owned("documents", ["a"])
    asgi = documents.route(site, by=lambda scope: "a")

    @documents.open
    async def opened(name, epoch):
        pathlib.Path("opened").touch()
        yield
"""
COMMANDS = {
    **{name: KINDS[name].command for name in ("uvicorn", "hypercorn", "daphne")},
    "gunicorn": KINDS["gunicorn -k uvicorn"].command,
    "granian": "{python} -m granian --port {port} --interface asgi {site}:asgi",
}
# Each entry has the server, the package that is changed, and a pattern for the name.
RENAMES = [
    ("granian", "granian", "wrapped"),  # the function that identifies a worker
    ("granian", "granian", r"_spawn_asgi\w*_lifespan_worker"),  # a function whose name depends on the version
    ("granian", "granian", "workers[-_]kill[-_]timeout"),  # an option
    ("granian", "granian", "_internal"),  # a module
    ("gunicorn", "gunicorn", "spawn_worker"),
    ("gunicorn", "gunicorn", "nr"),  # an attribute that only a stop reads
    ("uvicorn", "uvicorn", "_captured_signals"),
    ("hypercorn", "hypercorn", "shutdown_event"),  # a variable
    ("daphne", "twisted", "_startedBefore"),
]
renames = pytest.mark.parametrize(("server", "package", "name"), RENAMES)


@pytest.fixture
def rename(tmp_path, monkeypatch):
    """rename(package, name) gives this test's processes a copy of the package, in which the name has a suffix."""

    def copy(package, name):
        source = Path(importlib.util.find_spec(package).origin).parent
        shutil.copytree(source, tmp_path / package, ignore=shutil.ignore_patterns("__pycache__", "test"))
        for path in list((tmp_path / package).rglob("*.py")):
            text = re.sub(rf"\b{name}\b", r"\g<0>_2", path.read_text())
            path.unlink()
            path.with_stem(re.sub(rf"^{name}$", r"\g<0>_2", path.stem)).write_text(text)

    (tmp_path / "app.py").write_text(APP)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    return copy


def start(server, **settings):
    command = COMMANDS[server].replace("{site}", "app")
    return serving(command, workers=1, PEER_ARBITER="host", PEER_TIMEOUT="10", **settings)


@renames
def test_the_log_and_the_doctor_name_what_is_missing_and_the_site_serves(rename, server, package, name):
    rename(package, name)
    with start(server) as site:
        assert site.get("/") == "kept"
        until(lambda: re.search(rf"The patch {server}\.names .*{name}", site.log.read_text()), what=site.log.read_text)
        told = run_python("-m", "peerage", "doctor", "--json", env=site.env).stdout
        assert re.search(rf"{server}\.names has failed .*{name}", told), told
        site.stop()
        assert site.log.read_text().count("The patch") == 1


@renames
def test_an_owned_name_with_a_last_save_refuses_to_run(rename, server, package, name):
    rename(package, name)
    with start(server, HAS_LAST_SAVE="1") as site:
        site.process.wait(DEADLINE_S)
        log = site.log.read_text()
        assert re.search(rf"can't run the code after the `yield`.*{name}.*earlier version of {server}", log), log
        assert not site.log.with_name("opened").exists()


def test_an_owned_name_refuses_to_run_if_the_end_of_the_lifespan_cannot_be_patched(rename):
    rename("granian", r"\w*LifespanProtocol")
    with start("granian", HAS_LAST_SAVE="1") as site:
        assert site.process.wait(DEADLINE_S) != 0
        assert re.search("can't run the code after the `yield`.*LifespanProtocol", site.log.read_text())


@pytest.mark.parametrize("server", COMMANDS)
def test_an_unchanged_server_raises_no_alarm(rename, server):
    with start(server, HAS_LAST_SAVE="1") as site:
        assert site.get("/") == "kept"
        site.stop()
        assert "The patch" not in site.log.read_text()


def test_a_server_that_is_only_imported_raises_no_alarm(rename, tmp_path):
    rename("granian", "wrapped")
    (tmp_path / "app.py").write_text("import granian" + APP)
    with start("uvicorn", HAS_LAST_SAVE="1") as site:
        assert site.get("/") == "kept"
        assert "The patch" not in site.log.read_text()


@pytest.mark.parametrize("server", [server for server in SERVERS if server.markers], ids=lambda server: server.package)
def test_the_installed_server_has_all_functions_that_its_adapter_names(server):
    assert server.missing_function() is None
