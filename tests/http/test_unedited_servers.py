"""PEER_UPSTREAMS shields and observes an application that never names peerage, under each server."""

import itertools
import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from rig import await_port, fetch, run_python, until
from rig.shielded import Upstream

GUNICORN = "{bin}/gunicorn -b 127.0.0.1:{port} -w 2 unedited_site:wsgi"
UVICORN = "{bin}/uvicorn --port {port} --workers 2 unedited_site:asgi"
UWSGI = "{bin}/uwsgi -H {prefix} --http-socket 127.0.0.1:{port} --master -p 2 -T -L -w unedited_site:wsgi"
TRACED = "{bin}/opentelemetry-instrument "
SERVERS = {
    "gunicorn": GUNICORN,
    "gunicorn threads": GUNICORN + " --threads 4",
    "gunicorn gevent": GUNICORN + " -k gevent",
    "gunicorn preload": GUNICORN + " --preload",
    "gunicorn isolated": "{bin}/python -I " + GUNICORN + " --pythonpath {here}",
    "gunicorn traced": TRACED + GUNICORN,
    "uvicorn": UVICORN,
    "uvicorn traced": TRACED + UVICORN,
    "granian": "{bin}/granian --interface asgi --port {port} --workers 2 unedited_site:asgi",
    "uWSGI": UWSGI,
    "uWSGI lazy": UWSGI + " --lazy-apps",
    "uWSGI traced": TRACED + UWSGI,
    "uWSGI traced lazy": TRACED + UWSGI + " --lazy-apps",
    "Tornado": "{bin}/python -m unedited_site tornado {port}",
    "waitress imported last": "{bin}/python -m unedited_site waitress {port}",
}
RELOADING = "gunicorn", "gunicorn preload", "uvicorn", "granian", "uWSGI"


class Program:
    """A server, its file, and its upstream, whose answers are numbered."""

    def __init__(self, spawn, env, port, folder, upstream):
        self.spawn = spawn
        self.env = env
        self.port = port
        self.file = folder / "upstreams.toml"
        self.upstream = upstream
        self.workers = set()

    def write(self, options):
        self.file.write_text(f'["{self.upstream.url}"]\n{options}\n')

    def run(self, command, source="upstreams.toml", **changes):
        places = {"bin": Path(sys.executable).parent, "prefix": sys.prefix, "here": Path(__file__).parent}
        env = self.env | {"PEER_UPSTREAMS": source, "UPSTREAM": self.upstream.url} | changes
        words = command.format(port=self.port, **places).split()
        self.server = self.spawn(words, env=env, cwd=self.file.parent)

    def start(self, kind, source="upstreams.toml", **changes):
        self.run(SERVERS[kind], source, **changes)
        self.count = 1 if "waitress" in kind else 2
        self.await_new_workers()

    def command(self, *words):
        return json.loads(run_python("-m", "peerage", *words, "--json", env=self.env).stdout)

    def await_new_workers(self):
        def find():
            assert self.server.poll() is None, self.server.log.read_text()
            members = self.command("status").get("members", ())
            found = {each.get("node_id") for each in members if each.get("role") == "worker"}
            is_ready = all(each.get("state") == "ready" for each in members)
            return is_ready and len(found) == self.count and found.isdisjoint(self.workers) and found

        self.workers = until(find, 60, what=self.server.log.read_text)
        await_port(self.port)

    def reload(self):
        self.server.send_signal(signal.SIGHUP)
        self.await_new_workers()

    def get(self, path):
        """Return the upstream's answer, as the application has got it."""
        return json.loads(fetch(self.port, path).body)[2]

    def get_from_all(self, path):
        """Ask until each worker has answered. Return the different answers, and the number of requests."""
        told = []

        def ask():
            told.extend(pool.map(lambda _: json.loads(fetch(self.port, path).body), range(4)))
            return len({pid for pid, *_ in told}) == self.count

        with ThreadPoolExecutor(4) as pool:
            until(ask)
        return {text for _, _, text, _ in told}, len(told)


@pytest.fixture
def program(spawn, peer_env, ports, tmp_path):
    with Upstream(lambda visit: (200, {}, visit.number)) as upstream:
        exporters = {f"OTEL_{kind}_EXPORTER": "none" for kind in ("TRACES", "METRICS", "LOGS")}
        yield Program(spawn, peer_env(**exporters), ports.base + 30, tmp_path, upstream)
        upstream.shutdown()


@pytest.mark.parametrize("kind", SERVERS)
def test_workers_join_before_their_first_request_and_share_one_fetch(program, kind):
    program.write('ttl = {"/feeds/*" = "10m"}')
    program.start(kind)
    assert program.get_from_all("/feeds/1")[0] == {"1"}
    assert [program.get("/other"), program.get("/other")] == ["2", "3"]
    assert not program.server.logged("Traceback") and not program.server.logged("does not fit")


@pytest.mark.parametrize("kind", ["gunicorn preload", "Tornado", "waitress imported last"])
def test_workers_join_also_after_an_early_import_of_an_uncovered_client(program, kind):
    program.start(kind, "observe", UNCOVERED="tornado.simple_httpclient")
    until(lambda: program.command("upstreams")["uncovered_clients"] == ["Tornado"])
    assert not program.server.logged("Traceback")


def test_the_doctor_sees_the_workers_beside_a_sitecustomize(program, tmp_path):
    (tmp_path / "sitecustomize.py").write_text("import requests; open('customized', 'w').close()")
    program.write('ttl = "10m"')
    program.start("gunicorn", PYTHONPATH=str(tmp_path))
    findings = program.command("doctor")
    assert findings["well"] and "2 workers" in str(findings), findings
    assert program.get_from_all("/feeds/1")[0] == {"1"} and (tmp_path / "customized").exists()


def test_the_tasks_of_celery_share_one_fetch_and_are_observed(program, redis):
    import celery

    program.file.write_text(f'observe = true\n["{program.upstream.url}"]\nttl = "10m"')
    program.run("{bin}/celery -A unedited_site:tasks worker -c 2", BROKER=redis.url)
    with celery.Celery(broker=redis.url) as tasks:
        for _ in range(12):
            tasks.send_task("fetch", ["/feeds/1"])
    until(lambda: program.server.logged("fetched") == 12, 90, what=program.server.log.read_text)
    assert program.upstream.count() == 1
    until(lambda: [(row["requests"], row["repeats"]) for row in program.command("upstreams")["routes"]] == [(12, 11)])


@pytest.mark.parametrize("kind", RELOADING)
def test_a_reload_applies_an_edit_and_keeps_the_responses_and_a_wrong_edit_stops_nothing(program, kind):
    program.write('ttl = {"/feeds/*" = "10m"}')
    program.start(kind)
    assert program.get("/feeds/1") == "1"

    program.write('ttl = {"/feeds/*" = "20m", "/news" = "10m"}')
    program.reload()
    assert (program.get_from_all("/feeds/1")[0], program.get_from_all("/news")[0]) == ({"1"}, {"2"})

    program.write('ttl = "10m"\nstael = "1h"')
    program.reload()
    assert program.server.logged(f"This process uses {program.file} as it was")
    assert program.server.logged(f"[\"{program.upstream.url}\"]: unknown option 'stael'")
    assert (program.get("/feeds/1"), program.get("/news"), program.get("/news")) == ("1", "3", "4")


@pytest.mark.parametrize("kind", ["gunicorn", "uvicorn", "granian", "uWSGI", "Tornado"])
def test_a_wrong_file_stops_the_server_before_it_starts(program, kind):
    program.write('stael = "1h"')
    program.run(SERVERS[kind])
    assert program.server.wait(60) == 2
    assert program.server.logged("peerage: ") == program.server.logged("did you mean 'stale'?") == 1


@pytest.mark.parametrize("kind", ["gunicorn preload", "uWSGI", "Tornado"])
def test_a_request_before_the_fork_is_counted_once(program, kind):
    program.start(kind, "observe", AT_IMPORT="/keys")
    _, sent = program.get_from_all("/feeds/1")
    expected = {"/keys": 1, "/feeds/*": sent}
    until(lambda: {row["path"]: row["requests"] for row in program.command("upstreams")["routes"]} == expected, 20)
    assert not program.server.logged("Traceback")


@pytest.mark.parametrize("kind", [*RELOADING, "gunicorn gevent"])
def test_the_counts_are_exact_across_workers_and_a_reload(program, kind):
    program.start(kind, "observe")
    numbers = itertools.count()
    sent = 0
    for is_reloaded in False, True:
        if is_reloaded:
            program.reload()
        answers, count = program.get_from_all("/feeds/1")
        assert len(answers) == count
        sent += count
        for _ in range(5):
            program.get(f"/users/{next(numbers)}")
    rows = {row["path"]: (row["requests"], row["repeats"]) for row in program.command("upstreams")["routes"]}
    assert rows == {"/feeds/*": (sent, sent - 1), "/users/*": (10, 0)}
    assert program.upstream.count() == sent + 10
