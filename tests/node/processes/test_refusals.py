"""Settings that would give a private cache by accident, or overwrite saved state, are refused."""

import itertools
import re
import secrets
import shlex
import signal
import sys
import time
from pathlib import Path

import pytest
from queues import application
from rig import DEADLINE_S, run_python, try_fetch, until
from rig.web import listens

import peerage
import peerage.testing

SITE = """
import peerage, queues
cache = peerage.cache(ttl="1h")
tasks = queues.application(".")

@tasks.task(name="read")
def read():
    return cache.get("key")

def wsgi(environ, start_response):
    body = str(cache.get("key")).encode()
    start_response("200 OK", [])
    return [body]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": str(await cache.aget("key")).encode()})
"""
# This site imports peerage at its first request, as Django imports a cache backend.
LAZY_SITE = """
def wsgi(environ, start_response):
    if environ["PATH_INFO"] == "/health":
        start_response("200 OK", [])
        return [b"ok"]
    import shop
    return shop.wsgi(environ, start_response)

async def asgi(scope, receive, send):
    if scope.get("path") == "/health":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"ok"})
    elif scope["type"] == "http":
        import shop
        await shop.asgi(scope, receive, send)
"""
GUNICORN = "{python} -m gunicorn -b 127.0.0.1:{port} -w {workers} "
UWSGI = "{bin}/uwsgi -H {prefix} --http-socket 127.0.0.1:{port} -p {workers} -L -w {site}:wsgi "
SERVERS = {
    "gunicorn": GUNICORN + "{site}:wsgi",
    "gunicorn-preload": GUNICORN + "--preload {site}:wsgi",
    "gunicorn-hooks": GUNICORN + "-c python:peerage.integrations.gunicorn {site}:wsgi",
    "gunicorn-threads": GUNICORN + "--threads 2 {site}:wsgi",
    "gunicorn-gevent": GUNICORN + "-k gevent {site}:wsgi",
    "gunicorn-uvicorn": GUNICORN + "-k uvicorn_worker.UvicornWorker {site}:asgi",
    "uvicorn": "{python} -m uvicorn --port {port} --workers {workers} {site}:asgi",
    "hypercorn": "{python} -m hypercorn -b 127.0.0.1:{port} -w {workers} {site}:asgi",
    "granian": "{python} -m granian --port {port} --workers {workers} --interface wsgi {site}:wsgi",
    "uwsgi": UWSGI + "--master",
    "uwsgi-lazy": UWSGI + "--master --lazy-apps",
    "uwsgi-alone": UWSGI,
    "celery": "{python} -m celery -A {site}:tasks worker -c {workers} -l info",
}
UNSET = {"ENABLE_PEERS": None}
NOTHING = {"ENABLE_PEERS": None, "PEER_SECRET": None}


@pytest.fixture
def run(spawn, peer_env, ports, tmp_path):
    """run(server, workers, site, **changes to the environment) -> Process, with its `port`."""
    (tmp_path / "shop.py").write_text(SITE)
    (tmp_path / "lazy.py").write_text(LAZY_SITE)
    free = itertools.count(ports.base + 30, -1)

    def start(server, workers=2, site="shop", **changes):
        names = {"python": sys.executable, "bin": Path(sys.executable).parent, "prefix": sys.prefix, "port": next(free)}
        command = shlex.split(SERVERS[server].format(workers=workers, site=site, **names))
        process = spawn(command, env=peer_env(HOME=tmp_path, PYTHONPATH=tmp_path, **changes), cwd=tmp_path)
        process.port = names["port"]
        return process

    return start


def assert_refused(server, text):
    until(lambda: server.poll() is not None, what=server.log.read_text)
    assert server.returncode != 0, server.log.read_text()
    until(lambda: not listens(server.port), what="a worker has outlived its server")
    said = re.findall(r"peerage\.SettingError: .*", server.log.read_text())
    assert len(said) in (1, 2) and len(set(said)) == 1 and text in said[0], server.log.read_text()


def save(shell, folder, **changes):
    saver = shell(PEER_STATE_DIR=folder, **changes)
    saver("peers.start(); sessions.set('ann', 1)")
    saver.exit()
    return contents(folder)


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize("server", SERVERS)
def test_several_workers_without_settings_halt_their_server(run, server):
    assert_refused(run(server, **NOTHING), "ENABLE_PEERS is not set, but the server has 2 workers")


def test_several_workers_without_settings_halt_a_granian_that_a_script_has_started(run, monkeypatch):
    program = 'import granian; granian.Granian("shop:wsgi", port={port}, interface="wsgi", workers=2).serve()'
    monkeypatch.setitem(SERVERS, "script", f"{{python}} -c '{program}'")
    assert_refused(run("script", **NOTHING), "ENABLE_PEERS is not set, but the server has 2 workers")


@pytest.mark.parametrize("server", SERVERS)
def test_a_secret_alone_halts_a_server_with_one_worker(run, server):
    assert_refused(run(server, 1, **UNSET), "ENABLE_PEERS is not set, but there is a secret")


@pytest.mark.parametrize("server", SERVERS)
def test_a_wrong_secret_halts_a_server(run, shell, tmp_path, server):
    saved = save(shell, tmp_path / "state")
    assert_refused(run(server, PEER_STATE_DIR="state", PEER_SECRET=secrets.token_hex(32)), "PEER_SECRET does not open")
    assert contents(tmp_path / "state") == saved


@pytest.mark.parametrize("server", ["gunicorn", "uvicorn", "granian", "uwsgi", "uwsgi-lazy", "celery"])
def test_a_truncated_secret_halts_a_server(run, secret, server):
    process = run(server, PEER_SECRET=secret[:-1])
    assert_refused(process, "got 63")
    assert not process.logged("peerage/_peers/peers.py"), "there is a traceback"


@pytest.mark.parametrize(
    ("line", "changes", "text"),
    [
        ("", {"PEER_SECRET": None}, "PEER_SECRET: got nothing"),
        ("", {"PEER_LISTEN": "10.255.254.253"}, "PEER_LISTEN"),
        ("peerage.configure(cache_bytes='much')", {}, "PEER_CACHE_BYTES"),
        ("peerage.configure(secret='abc')", {}, "PEER_SECRET"),
        ("peerage.Peers(port='none')", {}, "PEER_PORT"),
        ("peerage.Peers(enable_peers=True)", {}, "PEER_SECRET"),
        ("peerage.every('1m')(lambda: None)", {}, "PEER_ARBITER"),
        ("peerage.owned('rooms', ['a'])", {}, "PEER_ARBITER"),
    ],
)
def test_any_other_wrong_setting_halts_a_server(run, tmp_path, line, changes, text):
    (tmp_path / "shop.py").write_text(SITE + line)
    assert_refused(run("uwsgi", **changes), text)


LATE_SERVERS = [
    "gunicorn",
    "gunicorn-threads",
    "gunicorn-gevent",
    "gunicorn-uvicorn",
    "uvicorn",
    "hypercorn",
    "granian",
    "uwsgi",
]


@pytest.mark.parametrize(
    ("server", "first_line", "changes"),
    [
        *[(server, "", NOTHING) for server in LATE_SERVERS],
        ("gunicorn", "import peerage", NOTHING),
        ("gunicorn", "", {"PEER_SECRET": "short"}),
        ("uvicorn", "", {"PEER_LISTEN": "10.255.254.253"}),
    ],
)
def test_a_refusal_in_a_request_fails_only_the_requests_that_use_peerage(run, tmp_path, server, first_line, changes):
    (tmp_path / "lazy.py").write_text(first_line + LAZY_SITE)
    process = run(server, site="lazy", **changes)
    until(lambda: try_fetch(process.port, "/health"), what=process.log.read_text)
    for _ in range(8):  # these requests outlast the start of an idle worker
        answer = try_fetch(process.port)
        assert answer is None or answer.status >= 500
        time.sleep(0.25)
    assert try_fetch(process.port, "/health").status == 200
    assert process.poll() is None and process.logged("SettingError")


def test_a_request_that_overtakes_the_start_of_a_refused_worker_gets_no_error_page(run):
    process = run("gunicorn", 1, **UNSET)
    until(lambda: listens(process.port) or process.poll() is not None)
    assert try_fetch(process.port) is None
    assert_refused(process, "ENABLE_PEERS is not set")


def test_a_message_is_not_published_to_one_worker_alone_after_a_late_refusal(run, tmp_path):
    (tmp_path / "shop.py").write_text(SITE.replace('cache.get("key")', 'peerage.bus("news").publish("topic", 1)'))
    process = run("gunicorn", site="lazy", **NOTHING)
    assert until(lambda: try_fetch(process.port), what=process.log.read_text).status == 500
    assert process.logged("ENABLE_PEERS is not set")


@pytest.mark.parametrize("server", ["gunicorn", "uvicorn", "granian", "uwsgi", "celery"])
@pytest.mark.parametrize(("workers", "changes"), [(1, NOTHING), (2, {"ENABLE_PEERS": "false"})], ids=["one", "off"])
def test_a_private_cache_that_is_meant_is_served(run, server, workers, changes):
    process = run(server, workers, **changes)
    if server == "celery":
        process.await_log("ready.")
    else:
        assert until(lambda: try_fetch(process.port), what=process.log.read_text).text == "None"
    if server == "granian":  # granian never stops a worker that got the signal while it was still starting
        process.await_log("Started worker", workers)
    assert process.poll() is None and not process.logged("SettingError")
    process.send_signal(signal.SIGINT)
    process.wait(DEADLINE_S)


def test_a_wrong_argument_in_a_request_halts_no_server(run, tmp_path):
    catching = """
def wsgi(environ, start_response):
    start_response("200 OK", [])
    try:
        peerage.Peers(port="none")
    except peerage.SettingError:
        return [b"caught"]
"""
    (tmp_path / "shop.py").write_text(SITE + catching)
    process = run("gunicorn")
    assert until(lambda: try_fetch(process.port), what=process.log.read_text).text == "caught"


def test_gunicorn_keeps_its_status_if_workers_refuse_while_it_stops(run, tmp_path):
    """A service manager knows by that status that a restart would not help."""
    all_but_the_first_are_slow = "import os, time\ntry: os.mkdir('first')\nexcept OSError: time.sleep(3)\n"
    (tmp_path / "shop.py").write_text(all_but_the_first_are_slow + SITE)
    process = run("gunicorn-hooks", **UNSET)
    assert_refused(process, "ENABLE_PEERS is not set")
    assert process.returncode == 4, process.log.read_text()


def test_an_application_may_configure_the_switch_after_it_has_declared_its_caches(run, tmp_path):
    (tmp_path / "shop.py").write_text(SITE + "peerage.configure(enable_peers=False)\n")
    process = run("gunicorn", **UNSET)
    assert until(lambda: try_fetch(process.port), what=process.log.read_text).text == "None"


@pytest.mark.quick
@pytest.mark.parametrize(
    "use",
    [
        lambda peers: peers.cache().get("key"),
        lambda peers: peers.cache().set("key", 1),
        lambda peers: peers.cache().delete("key"),
        lambda peers: peers.cache().clear(),
        lambda peers: peers.cache().invalidate_tag("tag"),
        lambda peers: peers.cache().cached(name="f")(lambda: 1)(),
        lambda peers: peers.cache().cached(name="f")(lambda: 1).invalidate(),
        lambda peers: peers.counter("visits").total("key"),
        lambda peers: peers.once("codes", ttl=60).first("key"),
        lambda peers: peers.throttle("origin", concurrency=1).__enter__(),
        lambda peers: peers.bus("news").publish("topic", 1),
        lambda peers: peers.lease("job").hold().__enter__(),
    ],
)
def test_a_job_with_only_a_secret_is_refused_at_its_first_use(secret, use):
    with pytest.raises(peerage.SettingError, match=r"ENABLE_PEERS=true.*ENABLE_PEERS=false"):
        use(peerage.Peers.from_env({"PEER_SECRET": secret}))


@pytest.mark.quick
def test_an_object_that_ignores_the_environment_names_its_keyword(secret):
    with pytest.raises(peerage.SettingError, match=r"enable_peers=True.*enable_peers=False"):
        peerage.Peers(secret=secret).start()


def test_a_clean_test_needs_no_switch(peer_env):
    program = "import peerage.testing as t, peerage; c = peerage.cache(); t.clean(); peerage.configure(); c.set('k', 1)"
    done = run_python("-c", program, env=peer_env(**UNSET))
    assert (done.returncode, done.stderr) == (0, "")


def secret_with_the_same_id(saved, tmp_path, settings):
    """Return another secret with the same id as the saved one. The id is one byte, so one typo in 256 keeps it."""
    (path,) = [path for path in saved if path.suffix in (".snapshot", ".log")]
    wanted = saved[path][5 if path.suffix == ".snapshot" else 4]
    with (tmp_path / "probe").open("w+b") as probe:
        while True:
            secret = secrets.token_hex(32)
            probe.seek(0)
            peerage.Peers(enable_peers=True, secret=secret, **settings)._node.native.save(probe.fileno())
            probe.seek(5)
            if probe.read(1)[0] == wanted:
                return secret


@pytest.mark.parametrize("journal", ["true", "false"])
@pytest.mark.parametrize("has_same_id", [False, True])
@pytest.mark.parametrize("use", ["peers.start", "lambda: sessions.delete('ann')"], ids=["worker", "guest"])
def test_a_wrong_secret_changes_no_file(shell, secret, label, tmp_path, journal, has_same_id, use):
    state = {"PEER_STATE_DIR": tmp_path / "state", "PEER_JOURNAL": journal}
    saved = save(shell, tmp_path / "state", PEER_JOURNAL=journal)
    wrong = secret_with_the_same_id(saved, tmp_path, {"label": label}) if has_same_id else secrets.token_hex(32)
    intruder = shell(PEER_SECRET=wrong, **state)
    assert "PEER_SECRET does not open" in intruder(f"error_of({use})")
    intruder.exit()
    assert contents(tmp_path / "state") == saved
    assert shell(PEER_SECRET=f"{wrong},{secret}", **state)("peers.start(); sessions.get('ann')") == 1


@pytest.mark.parametrize("sockets", ["true", "false"])
@pytest.mark.parametrize(
    ("variable", "value"),
    [("PEER_SECRET", "ab" * 32), ("PEER_LABEL", "other"), ("PEER_ENCRYPTION", "false")],
    ids=lambda text: text[:15],
)
def test_a_command_that_the_workers_refuse_is_warned_once(shell, variable, value, sockets):
    of_workers = {"PEER_UNIX_SOCKETS": sockets, "PEER_ENCRYPTION": "true"}
    worker = shell(**of_workers)
    worker("peers.start(); sessions.set('ann', 1)")
    command = shell(**of_workers | {variable: value})
    assert not command("sessions.delete('ann'); sessions.delete('ann').existed")
    (warning,) = [line for line in command.exit() if "not reach its workers" in line]
    assert variable in warning
    right = shell(**of_workers)
    assert right("sessions.delete('ann').existed")
    assert right.exit() == []


def test_deleting_the_files_that_it_names_ends_the_refusal(shell, tmp_path):
    save(shell, tmp_path / "state")
    other = shell(PEER_STATE_DIR=tmp_path / "state", PEER_SECRET=secrets.token_hex(32))
    pattern = other("error_of(peers.start)").rpartition("delete ")[2]
    assert other(f"os.system('rm -r {pattern}'); peers.start(); sessions.get('ann')") is None


def test_the_doctor_finds_the_same_causes(shell, peer_env, tmp_path):
    save(shell, tmp_path / "state")
    for changes in UNSET, {"PEER_STATE_DIR": tmp_path / "state", "PEER_SECRET": secrets.token_hex(32)}:
        refusal = shell(**changes)("error_of(peers.start)").removeprefix("SettingError: ")
        done = run_python("-m", "peerage", "doctor", env=peer_env(**changes))
        assert done.returncode == 1 and refusal in " ".join(done.stdout.split())


@pytest.mark.parametrize(("journal", "suffix"), [("true", ".log"), ("false", ".snapshot")])
def test_the_files_of_a_later_release_stay(shell, tmp_path, journal, suffix):
    saved = save(shell, tmp_path / "state", PEER_JOURNAL=journal)
    (path,) = [path for path in saved if path.suffix == suffix]
    path.write_bytes(saved[path][:3] + b"\x63" + saved[path][4:])
    assert "A later release" in shell(PEER_STATE_DIR=tmp_path / "state")("error_of(peers.start)")
    assert path.exists()


def test_celery_shuts_down_if_a_task_is_the_first_to_import_peerage(run, tmp_path):
    task = "@tasks.task(name='read')\ndef read():\n    import peerage\n    return peerage.cache().get('key')"
    (tmp_path / "lazy.py").write_text(f"import queues\ntasks = queues.application('.')\n{task}")
    worker = run("celery", site="lazy", **UNSET)
    application(tmp_path).send_task("read")
    until(lambda: worker.poll() is not None, what=worker.log.read_text)
    assert worker.logged("ENABLE_PEERS is not set") and worker.logged("Warm shutdown")
