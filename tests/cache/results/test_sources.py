"""Without PEER_RELEASE, a digest of the application's sources and templates takes its place."""

import contextlib
import json
import os
import shutil
import signal
import sys
import time
from subprocess import PIPE

import pytest
from restarting.web_servers import GUNICORN, KINDS, serving
from rig import output_of, try_fetch, until

from peerage._node.processes._source_files import Origin, digest_of, root_of

PROJECT = "manage.py", "shop/__init__.py", "shop/views.py"


def write(root, *names, text="one"):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("files", "module", "root"),
    [
        ("app.py", "app", ""),
        ("shop/views.py shop/__init__.py", "shop.views", ""),
        ("shop/views.py shop/__init__.py", "__main__", ""),
        ("shop/__init__.py", "shop", ""),
        ("shop/api/views.py", "shop.api.views", ""),
        ("src/shop/views.py src/shop/__init__.py", "shop.views", ""),
        ("apps/shop/views.py apps/shop/__init__.py manage.py", "shop.views", ""),
        ("jobs/nightly.py pyproject.toml", "__main__", ""),
        ("web/app.py web/requirements.txt .git/HEAD", "app", "web"),
        ("site-packages/shop/views.py site-packages/shop/__init__.py .git/HEAD", "shop.views", "site-packages/shop"),
    ],
)
def test_the_root_follows_from_a_module(tmp_path, files, module, root):
    write(tmp_path, *files.split())
    assert root_of(Origin(str(tmp_path / files.split()[0]), module)) == str(tmp_path / root)


@pytest.mark.quick
@pytest.mark.parametrize("folder", ["/src", "/usr/src", "/usr/local/src", "/opt/src", "/home/ann/src"])
def test_a_src_in_a_common_folder_is_its_own_root(folder):
    assert root_of(Origin(f"{folder}/app.py", "app")) == folder


@pytest.mark.quick
@pytest.mark.parametrize(
    ("name", "counts"),
    [
        ("shop/never_imported.py", True),
        ("helpers/taxes.py", True),
        ("templates/mail.txt", True),
        ("shop/templates/uploads/form.html", True),
        ("views/page.html", True),
        ("mails/welcome.j2", True),
        ("uploads/__init__.py", True),
        ("db.sqlite3", False),
        ("site.log", False),
        ("media/page.html", False),
        ("uploads/script.py", False),
        ("templates/.page.html.swp", False),
        ("shop/__pycache__/views.pyc", False),
        ("node_modules/tool/index.html", False),
        ("env/lib/python3/module.py", False),
        (".git/hooks/check.py", False),
    ],
)
def test_which_files_count(tmp_path, name, counts):
    write(tmp_path, *PROJECT, "env/pyvenv.cfg")
    digests = [digest_of(str(tmp_path))]
    for text in "one", "two":
        write(tmp_path, name, text=text)
        digests.append(digest_of(str(tmp_path)))
    assert len(set(digests)) == (3 if counts else 1)


@pytest.mark.quick
def test_neither_the_folder_nor_times_nor_odd_files_count(tmp_path):
    write(tmp_path / "a", *PROJECT)
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    os.utime(tmp_path / "b/manage.py", (1, 1))
    os.mkfifo(tmp_path / "b/pipe.py")
    (tmp_path / "b/gone.py").symlink_to("nowhere")
    (tmp_path / "b/everything").symlink_to("/")
    assert digest_of(str(tmp_path / "a")) == digest_of(str(tmp_path / "b"))


FUNCTIONS = """
import peerage
cache = peerage.cache()
def body(): ...
functions = [cache.cached(body), peerage.cache("b").cached(version=1)(body), peerage.cache("c").cached(name="f")(body)]
"""
PRINT = "print([f.key().definition for f in functions])"


def test_functions_with_a_version_or_a_name_are_exempt_and_a_release_replaces_the_digest(peer_env, tmp_path):
    def definitions(**changes):
        return json.loads(output_of(tmp_path / "app.py", env=peer_env(**changes)))

    write(tmp_path, "app.py", text=FUNCTIONS + PRINT)
    before, with_release = definitions(PEER_RELEASE=None), definitions()
    write(tmp_path, "helper.py")
    assert [a == b for a, b in zip(before, definitions(PEER_RELEASE=None), strict=True)] == [False, True, True]
    assert definitions() == with_release


def test_a_module_that_is_imported_after_a_deploy_has_the_digest_of_the_start(peer_env, tmp_path):
    write(tmp_path, "late.py", text=FUNCTIONS)
    start = "import os, peerage; peerage.cache(); open('helper.py', 'w').write(os.environ['NEXT'])"
    write(tmp_path, "app.py", text=f"{start}\nfrom late import *\n{PRINT}")
    write(tmp_path, "helper.py", text="old")
    seen = [
        output_of("app.py", cwd=tmp_path, env=peer_env(PEER_RELEASE=None, NEXT=text)) for text in ("old", "new", "new")
    ]
    assert seen[0] == seen[1] != seen[2]


DJANGO = """
import os, secrets, django.core.wsgi, django.urls
from django.shortcuts import render
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
app = django.core.wsgi.get_wsgi_application()
"""
SETTINGS = """
SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = "key", ["*"], "urls"
CACHES = {"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}}
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": ["templates"]}]
"""
URLS = """
import secrets, django.shortcuts, django.urls
from peerage.integrations.django import cache_page
view = lambda request: django.shortcuts.render(request, "page.html", {"run": secrets.token_hex(4)})
urlpatterns = [django.urls.path("", cache_page(600)(view))]
"""
FASTAPI = """
import pathlib, secrets, fastapi
from peerage.integrations.responses import ResponseCache
app = fastapi.FastAPI()
app.add_middleware(ResponseCache)

@app.get("/")
def page():
    text = pathlib.Path("templates/page.html").read_text().replace("{{ run }}", secrets.token_hex(4))
    return fastapi.Response(text, headers={"Cache-Control": "max-age=600"})
"""


def reload(server):
    old = set(server.children())
    server.send_signal(signal.SIGHUP)
    until(lambda: server.children() and old.isdisjoint(server.children()))


@pytest.mark.parametrize(
    ("source", "options"),
    [(DJANGO, ""), (DJANGO + "import urls", "--preload"), (FASTAPI, "-k uvicorn_worker.UvicornWorker")],
    ids=["django", "preloaded", "fastapi"],
)
def test_a_page_lasts_until_its_template_is_edited(serve, tmp_path, source, options):
    for name, text in ("app.py", source), ("settings.py", SETTINGS), ("urls.py", URLS):
        write(tmp_path, name, text=text)
    write(tmp_path, "templates/page.html", text="old {{ run }}")
    server = serve(f"gunicorn -b 127.0.0.1:{{port}} {options} app:app", PEER_RELEASE=None, HOME=tmp_path)
    server.await_page()
    page = until(lambda: (first := server.get().text) == server.get().text and first)
    reload(server)
    assert server.get().text == page
    write(tmp_path, "templates/page.html", text="new {{ run }}")
    reload(server)
    assert server.get().text.startswith("new")


UP = 'urlpatterns += [django.urls.path("up", cache_page(600)(lambda request: django.http.HttpResponse()))]'
RENDERING = """
import pathlib, secrets, peerage

@peerage.cache(ttl="1h").cached
def render():
    return pathlib.Path("templates/page.html").read_text().replace("{{ run }}", secrets.token_hex(4))

def app(environ, start_response):
    start_response("200 OK", [])
    return [render().encode() if environ["PATH_INFO"] == "/" else b""]
"""


@pytest.mark.parametrize("is_deployed", [False, True], ids=["undone", "deployed"])
@pytest.mark.parametrize(
    ("source", "options"),
    [(DJANGO, ""), (FASTAPI, "-k uvicorn_worker.UvicornWorker"), (RENDERING, "")],
    ids=["django", "fastapi", "function"],
)
def test_what_was_made_of_an_edited_template_ends_with_its_rollback(serve, tmp_path, source, options, is_deployed):
    for name, text in ("app.py", source), ("settings.py", SETTINGS), ("urls.py", URLS + UP):
        write(tmp_path, name, text=text)
    write(tmp_path, "templates/page.html", text="good {{ run }}")
    server = serve(f"gunicorn -b 127.0.0.1:{{port}} {options} app:app", PEER_RELEASE=None, HOME=tmp_path)
    until(lambda: try_fetch(server.port, "/up"))
    write(tmp_path, "templates/page.html", text="bad {{ run }}")
    assert until(lambda: (first := server.get().text) == server.get().text and first).startswith("bad")
    if is_deployed:  # its workers serve no cached page
        reload(server)
        until(lambda: try_fetch(server.port, "/missing"))
    write(tmp_path, "templates/page.html", text="good {{ run }}")
    reload(server)
    assert server.get().text.startswith("good")


WITH_VERSION = """
import secrets, peerage
cache = peerage.cache(ttl="1h")

@cache.cached
def price():
    import late
    return [late.PRICE, secrets.token_hex(4)]

@cache.cached(version=1)
def report():
    return secrets.token_hex(4)
"""


@pytest.mark.parametrize("touched", ["late.py", "shop.py", "unused.py"])
def test_only_a_file_that_a_worker_may_have_loaded_late_ends_its_results(spawn, peer_env, tmp_path, touched):
    def start():
        program = "import sys, shop, peerage; peerage.get_peers().start()\nfor line in sys.stdin: print(eval(line))"
        command = [sys.executable, "-u", "-c", program]
        return spawn(command, env=peer_env(PEER_RELEASE=None), cwd=tmp_path, text=True, stdin=PIPE, stdout=PIPE)

    def results(worker):
        print("shop.price()\nshop.report()", file=worker.stdin, flush=True)
        return [worker.stdout.readline() for _ in range(2)]

    write(tmp_path, "shop.py", text=WITH_VERSION)
    write(tmp_path, "late.py", "unused.py", text="PRICE = 1")
    old = start()
    before = results(old)
    (tmp_path / touched).touch()
    new = start()
    assert results(new) == before
    old.communicate()
    assert [a == b for a, b in zip(results(new), before, strict=True)] == [touched != "late.py", True]


LATE = """
import helper

def app(environ, start_response):
    start_response("200 OK", [])
    if environ["PATH_INFO"] == "/up":
        return [b""]
    import views
    return [views.price().encode()]
"""


def test_an_old_worker_that_first_meets_peerage_after_a_deploy_stores_nothing_for_the_new_code(serve, tmp_path):
    write(tmp_path, "app.py", text=LATE)
    write(tmp_path, "helper.py", text="PRICE = 'old'")
    write(
        tmp_path, "views.py", text="import helper, peerage\n@peerage.cache().cached\ndef price(): return helper.PRICE"
    )
    server = serve("gunicorn -b 127.0.0.1:{port} app:app", PEER_RELEASE=None, HOME=tmp_path)
    until(lambda: try_fetch(server.port, "/up"))
    time.sleep(0.1)  # the times of processes and files are coarse
    write(tmp_path, "helper.py", text="PRICE = 'newer'")
    assert server.get().text == "old"
    reload(server)
    assert server.get().text == "newer"


PRELOADED = """
import json, os, helper

def wsgi(environ, start_response):
    start_response("200 OK", [])
    if environ["PATH_INFO"] == "/role":
        return [json.dumps([os.getpid(), None]).encode()]
    import views
    return [json.dumps([os.getpid(), views.price()]).encode()]
"""
VIEWS = """
import secrets, helper, peerage

@peerage.cache(ttl="1h").cached
def price():
    return [helper.PRICE, secrets.token_hex(4)]
"""


@contextlib.contextmanager
def lazy_shop(folder, command):
    """A server with one worker, which first imports peerage at a request."""
    write(folder, "shop.py", text=PRELOADED)
    write(folder, "views.py", text=VIEWS)
    write(folder, "helper.py", text="PRICE = 'old'")
    command = command.replace("{site}", "shop")
    with serving(command, workers=1, PYTHONPATH=str(folder), PEER_RELEASE="", PEER_TIMEOUT="2") as server:
        server.get("/role")
        time.sleep(0.1)  # the times of processes and files are coarse
        yield server


def price_of_job(server):
    return json.loads(output_of("-c", "import json, views; print(json.dumps(views.price()))", env=server.env, cwd="/"))


@pytest.mark.parametrize(
    "command",
    [
        GUNICORN + "--preload {site}:wsgi",
        GUNICORN + "-c python:helper {site}:wsgi",
        KINDS["uWSGI"].command,
        "{python} -c 'import granian, helper; "
        'granian.Granian("shop:wsgi", port={port}, interface="wsgi", respawn_failed_workers=True).serve()\'',
    ],
    ids=["gunicorn", "gunicorn-config", "uWSGI", "granian-script"],
)
def test_a_worker_that_inherits_an_edited_module_stores_nothing_for_the_new_code(tmp_path, command):
    with lazy_shop(tmp_path, command) as server:
        write(tmp_path, "helper.py", text="PRICE = 'newer'")
        old = set(server.pids)
        for pid in old:
            os.kill(pid, signal.SIGKILL)
        server.await_successors(old)
        if server.get("/")[0] != "old":
            pytest.skip("this Python spawns the workers")
        assert price_of_job(server)[0] == "newer"


@pytest.mark.parametrize(
    "hook",
    [
        "def on_starting(server): import helper",
        "def when_ready(server): importlib.import_module('helper')",
        "def pre_fork(server, worker): warm_up()\ndef warm_up(): import helper",
    ],
    ids=["on_starting", "when_ready", "pre_fork"],
)
@pytest.mark.parametrize("application", ["shop", "eager"])
def test_a_module_that_a_hook_has_imported_stores_nothing_for_the_new_code(tmp_path, hook, application):
    write(tmp_path, "hooks.py", text=f"import importlib\n{hook}")
    write(tmp_path, "eager.py", text="import views\nfrom shop import wsgi")
    with lazy_shop(tmp_path, GUNICORN + f"-c {tmp_path}/hooks.py {application}:wsgi") as server:
        write(tmp_path, "helper.py", text="PRICE = 'newer'")
        server.reload()
        assert server.get("/")[0] == "old"
        assert price_of_job(server)[0] == "newer"
        assert "Restart the server" in server.log.read_text()


@pytest.mark.parametrize(
    ("hook", "application"),
    [
        ("def on_starting(server): import colorsys", "eager"),
        ("def when_ready(server): server.log.info('ready')", "shop"),
        ("from peerage.integrations.gunicorn import when_ready, worker_exit", "shop"),
    ],
    ids=["library", "log", "peerage"],
)
def test_a_server_with_harmless_hooks_shares_with_a_job_after_a_reload(tmp_path, hook, application):
    write(tmp_path, "hooks.py", text=hook)
    write(tmp_path, "eager.py", text="import helper, views\nfrom shop import wsgi")
    with lazy_shop(tmp_path, GUNICORN + f"-c {tmp_path}/hooks.py {application}:wsgi") as server:
        write(tmp_path, "helper.py", text="PRICE = 'newer'")
        (tmp_path / "eager.py").touch()
        time.sleep(0.1)
        server.reload()
        price = server.get("/")
        assert price[0] == "newer" and price_of_job(server) == price


def test_a_server_without_a_master_stores_nothing_for_code_that_it_lacks(tmp_path):
    with lazy_shop(tmp_path, "{python} -m uvicorn --interface wsgi --port {port} {site}:wsgi") as server:
        write(tmp_path, "helper.py", text="PRICE = 'newer'")
        assert server.get("/")[0] == "old"
        assert price_of_job(server)[0] == "newer"


@pytest.mark.parametrize("kind", ["gunicorn", "granian", "uWSGI", "uWSGI --lazy-apps"])
def test_a_worker_that_imports_peerage_late_shares_with_a_job_after_a_reload(kind, tmp_path):
    config = f"import sys; sys.path.append('{tmp_path}/site-packages'); import library\n"
    write(tmp_path, "gunicorn.conf.py", text=config)
    write(tmp_path, "site-packages/library.py", text="")
    options = f" -c {tmp_path}/gunicorn.conf.py" if kind == "gunicorn" else ""
    with lazy_shop(tmp_path, KINDS[kind].command + options) as server:
        write(tmp_path, "helper.py", text="PRICE = 'newer'")
        write(tmp_path, "gunicorn.conf.py", text=config + "timeout = 40")
        write(tmp_path, "site-packages/library.py", text="VERSION = 2")
        time.sleep(1)  # uWSGI tells its start in whole seconds
        server.reload()
        price = server.get("/")
        assert price[0] == "newer" and price_of_job(server) == price


def test_a_server_that_the_deploying_script_has_become_shares_with_a_job(tmp_path):
    script = f"sleep 0.2; touch {tmp_path}/helper.py; exec {GUNICORN} --preload shop:wsgi"
    with lazy_shop(tmp_path, f"sh -c '{script}'") as server:
        assert server.get("/") == price_of_job(server)


SHOP = """
import json, os, secrets, peerage, taxes

@peerage.cache(ttl="1h").cached
def price():
    return [taxes.RATE, secrets.token_hex(4)]

def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [json.dumps([os.getpid(), price()]).encode()]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": json.dumps([os.getpid(), price()]).encode()})
"""


@pytest.mark.parametrize("kind", ["uvicorn", "granian", "uWSGI", "uWSGI --lazy-apps", "gunicorn -k gevent"])
def test_a_reload_runs_an_edited_helper_and_a_job_shares_its_results(kind, tmp_path):
    write(tmp_path, "shop.py", text=SHOP)
    write(tmp_path, "taxes.py", text="RATE = 7")
    command = KINDS[kind].command.replace("{site}", "shop")
    with serving(command, workers=2, PYTHONPATH=str(tmp_path), PEER_RELEASE="", PEER_TIMEOUT="2") as server:
        assert server.get("/")[0] == 7
        write(tmp_path, "taxes.py", text="RATE = 19")
        server.pids = set(server.workers())
        server.reload()
        of_job = output_of("-c", "import shop; print(shop.price())", env=server.env, cwd="/")
        assert of_job.startswith("[19,")
        until(lambda: f"{server.get('/')}\n" == of_job)
