"""pip replaces the package beneath a running gunicorn, and the server is reloaded."""

import re
import shutil
import subprocess
import sys

import pytest
from restarting.web_servers import GUNICORN, HOOKS, serving
from rig.releases import LAST, PRESENT, ROOT, built

import peerage
from peerage._base import reload_check

pytestmark = pytest.mark.timeout(600)
NEXT = re.sub(r"\d", "9", peerage.__version__)
# Django imports the backend at the first request.
SITE = """
import json, os, sys, django.conf
django.conf.settings.configure(CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}})

def wsgi(environ, start_response):
    import peerage
    from django.core.cache import cache
    cache.add("first", peerage.__version__)
    old = [name for name, module in list(sys.modules.items())
           if name.split(".")[0] == "peerage" and module.__file__.endswith(".py") and "IS_NEXT" not in vars(module)]
    start_response("200 OK", [])
    return [json.dumps([os.getpid(), [cache.get("first"), peerage.__version__, old]]).encode()]
"""
PUBLIC = sorted(
    {*re.findall(r"^## (peerage\.[\w.]+)", (ROOT / "docs/reference/api.md").read_text(), re.M)}
    - {"peerage.testing", "peerage.integrations.gunicorn"}
)


def install(release, folder):
    shutil.rmtree(folder / "peerage", ignore_errors=True)
    return shutil.copytree(built(release) / "python/peerage", folder / "peerage")


def install_next(folder):
    """Install a second build, which differs in each module and in the extension."""
    package = install(PRESENT, folder)
    for path in package.rglob("*.py"):
        path.write_text(path.read_text() + "\nIS_NEXT = True\n")
    for path in package.glob("*.so"):
        path.write_bytes(path.read_bytes().replace(f"{peerage.__version__}\0".encode(), f"{NEXT}\0".encode()))
    check = package / "_base/reload_check.py"
    check.write_text(re.sub(r"(?m)^RELEASE = .*", "RELEASE = {}, {}".format(*NEXT.split(".")), check.read_text()))
    return package


def test_a_reload_takes_the_new_release_and_keeps_the_cache(tmp_path, monkeypatch):
    (tmp_path / "shop.py").write_text(SITE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    install(PRESENT, tmp_path)
    with serving(GUNICORN + HOOKS + "shop:wsgi", workers=1, PEER_TIMEOUT="2") as server:
        assert server.get("/")[1] == peerage.__version__
        install_next(tmp_path)
        server.reload()
        assert server.get("/") == [peerage.__version__, NEXT, ["peerage.integrations.gunicorn"]]


def test_a_reload_upgrades_the_last_release_and_keeps_the_cache(tmp_path, monkeypatch):
    (tmp_path / "shop.py").write_text(SITE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    install(LAST, tmp_path)
    (old,) = re.findall(r'^version = "(.*)"', (built(LAST) / "pyproject.toml").read_text(), re.M)
    with serving(GUNICORN + HOOKS + "shop:wsgi", workers=1, PEER_TIMEOUT="2") as server:
        assert server.get("/")[1] == old != peerage.__version__
        install(PRESENT, tmp_path)
        server.reload()
        assert server.get("/")[:2] == [old, peerage.__version__]


DEFINED = "f = peerage.cache().cached(name='f')(lambda row: 1)"
FIRST_USES = [
    "peerage.cache().cached(name='new')(lambda: 1)()",
    "peerage.cache().cached_many(name='many')(lambda ids: {})([1])",
    "peerage.cache(transactions=True)",
    "peerage.invalidate_tables()",
    "peerage.throttle('new', concurrency=1).pause(1)",
    "peerage.once('login', ttl=60)",
    "peerage.bus('news')",
]
MASTER = """
import importlib, os, shutil, peerage, peerage.integrations.gunicorn
{before}
shutil.rmtree("peerage")
shutil.copytree({installed!r}, "peerage")
importlib.invalidate_caches()
for use in {uses}:
    if not os.fork():
        try:
            exec(use)
            print("works", flush=True)
        except Exception as error:
            print(repr(error), flush=True)
        os._exit(0)
    os.wait()
"""
RESTART = "the server needs a restart"


def outcomes_after_an_upgrade(folder, before, uses, release=LAST, installed=ROOT / "python/peerage"):
    """Run `before` on a release, and install another one. Return what each use then does in a new worker."""
    install(release, folder)
    program = MASTER.format(before=before, installed=str(installed), uses=uses)
    lines = subprocess.check_output([sys.executable, "-c", program], cwd=folder, text=True).splitlines()
    return dict(zip(uses, lines, strict=True))


@pytest.mark.parametrize("before", ["", DEFINED])
def test_in_a_master_of_the_last_release_each_public_module_asks_for_a_restart(tmp_path, before):
    modules = [*PUBLIC, "peerage.testing", "peerage.integrations._gunicorn_hooks"]
    outcomes = outcomes_after_an_upgrade(tmp_path, before, [f"import {name}" for name in modules])
    assert len(outcomes) > 10
    assert {use: said for use, said in outcomes.items() if RESTART not in said} == {}


@pytest.mark.parametrize("before", ["", DEFINED, "peerage.throttle('t', concurrency=1)"])
def test_in_a_master_of_the_last_release_a_first_use_works_or_asks_for_a_restart(tmp_path, before):
    known = re.compile(rf"^works$|{RESTART}")
    outcomes = outcomes_after_an_upgrade(tmp_path, before, FIRST_USES)
    assert {use: said for use, said in outcomes.items() if not known.search(said)} == {}


def test_a_master_that_holds_only_the_extension_asks_for_a_restart_too(tmp_path):
    program = MASTER.format(before="peerage.Error", installed=str(ROOT / "python/peerage"), uses=FIRST_USES)
    install(LAST, tmp_path)
    said = subprocess.check_output([sys.executable, "-c", f"import gunicorn\n{program}"], cwd=tmp_path, text=True)
    assert said.count(RESTART) == len(FIRST_USES)


@pytest.mark.parametrize(("installed", "outcome"), [("next", RESTART), (LAST, RESTART), (PRESENT, "works")])
def test_a_master_of_this_release_lets_its_workers_import_no_module_of_another(tmp_path, installed, outcome):
    folder = tmp_path / "installed"
    package = install_next(folder) if installed == "next" else install(installed, folder)
    uses = ["import peerage.health", "from peerage._base import hints", "peerage.Throttle", FIRST_USES[0]]
    outcomes = outcomes_after_an_upgrade(tmp_path, "", uses, PRESENT, package)
    assert {use: said for use, said in outcomes.items() if outcome not in said} == {}


def test_that_check_knows_the_present_release():
    assert peerage.__version__.startswith("{}.{}.".format(*reload_check.RELEASE))


def test_under_gunicorn_any_module_may_come_first():
    """Under gunicorn, the package imports nothing in advance. Such imports would hide an import cycle."""
    program = f"""
import asyncio, importlib, os, gunicorn, django.http, fastapi, flask, peerage
for name in [*{PUBLIC}, *{{"peerage." + home for home in peerage._HOMES.values()}}]:
    if not os.fork():
        importlib.import_module(name)
        os._exit(0)
    assert os.wait()[1] == 0, name
"""
    subprocess.run([sys.executable, "-c", program], check=True)
