"""Tests `peerage dashboard` beside a program that never mentions peerage, and who may access the dashboard."""

import base64
import contextlib
import json
import re
import shutil
import signal
import socket
import subprocess
import sys
from urllib.parse import urlencode

import pytest
import yaml
from rig import output_of, run_python, until
from rig.manual import ROOT
from rig.shielded import Upstream
from rig.web import try_fetch

from peerage._cli.web_server import CONNECTIONS_MAX

WELL = "All 2 workers are well"
SESSIONS = """
import sys, peerage
sessions = peerage.cache("sessions", copies=False)
if sys.argv[1] == "set":
    for number in range(50):
        sessions.set(str(number), number, ttl=600)
print(sum(sessions.get(str(number)) == number for number in range(50)))
"""


def basic(password):
    return {"Authorization": "Basic " + base64.b64encode(f"ann:{password}".encode()).decode()}


@pytest.fixture
def state(tmp_path):
    return {"PEER_STATE_DIR": tmp_path / "state"}


@pytest.fixture
def dashboard(serve, state):
    def start(*options, **changes):
        server = serve(["peerage", "dashboard", "--listen", "{port}", *options], **state | changes)
        server.await_log(f"The dashboard is at {server.url}/")
        return server

    return start


@pytest.fixture
def upstream():
    with Upstream(lambda visit: (made.status, {}, visit.number)) as made:
        made.status = 200
        yield made
        made.shutdown()


@pytest.fixture
def program(serve, state, upstream, tmp_path):
    """program() -> gunicorn with two workers of an unedited site."""
    options = 'ttl = {"/feeds/*" = "10m", "/news" = "100ms"}\nstale = "1h"\nthrottle = {failures = 20}'
    (tmp_path / "upstreams.toml").write_text(f'["{upstream.url}"]\n{options}')
    command = f"gunicorn -b 127.0.0.1:{{port}} -w 2 --pythonpath {ROOT}/tests/http unedited_site:wsgi"
    return lambda: serve(command, PEER_UPSTREAMS="upstreams.toml", UPSTREAM=upstream.url, **state)


def await_workers(board, count):
    expected = 200 if count else 503, {"ready": count > 0, "workers": count}
    until(lambda: ((answer := board.get("/health")).status, json.loads(answer.body)) == expected)


def samples(board, name):
    return [float(value) for value in re.findall(rf"(?m)^peerage_{name}\{{.* (\S+)$", board.get("/metrics").text)]


def test_the_page_shows_the_program_and_outlives_it(dashboard, program, upstream, open_page):
    site = program()
    board = dashboard()
    await_workers(board, 2)
    for _ in range(10):
        site.get("/feeds/1")
    with open_page() as page:
        page.goto(board.url)
        until(lambda: page.inner_text("#state").strip() == WELL, what=lambda: page.inner_text("body"))
        until(lambda: upstream.url in page.inner_text("main") and "never called" not in page.inner_text("main"))
        site.shut_down()
        until(lambda: "No worker answers" in page.inner_text("#state"))
        program()
        until(lambda: page.inner_text("#state").strip() == WELL, what=lambda: page.inner_text("body"))
        assert not page.errors


def test_it_is_in_no_count_and_adds_to_none(dashboard, program, upstream):
    site = program()
    board = dashboard()
    await_workers(board, 2)
    for _ in range(10):
        site.get("/feeds/1")
    for path in "/", "/figures", "/history", "/key?key=upstreams%3Da", "/health", "/metrics":
        assert board.get(path).status == 200
    until(lambda: samples(board, "members") == [2, 2] and sum(samples(board, "owned_share")) == pytest.approx(1))
    assert samples(board, "up") == [1, 1]
    assert (sum(samples(board, "function_requests_total")), upstream.count()) == (10, 1)
    assert len(json.loads(board.get("/figures").body)["members"]) == 2
    board.shut_down()
    assert (board.returncode, len(board.log.read_text().splitlines())) == (0, 1)


def test_the_doctor_takes_it_for_no_worker(dashboard, peer_env, state):
    await_workers(dashboard(), 0)
    doctor = run_python("-m", "peerage", "doctor", env=peer_env(**state))
    assert doctor.returncode == 1 and "no worker answers" in doctor.stdout, doctor.stdout


@pytest.mark.parametrize("end", [signal.SIGTERM, signal.SIGKILL])
def test_health_follows_the_workers_and_a_restart_loses_no_session(dashboard, program, peer_env, state, end):
    env = peer_env(**state)
    board = dashboard()
    await_workers(board, 0)
    site = program()
    await_workers(board, 2)
    assert output_of("-c", SESSIONS, "set", env=env).strip() == "50"
    site.shut_down() if end == signal.SIGTERM else site.close()
    await_workers(board, 0)
    until(lambda: board.get("/metrics").status == 503)
    program()
    await_workers(board, 2)
    assert output_of("-c", SESSIONS, "get", env=env).strip() == "50"
    assert not any(samples(board, "sets_emptied_total") + samples(board, "replica_pairs_lost_total"))


def test_a_real_prometheus_scrapes_it_and_its_alerts_fire(dashboard, program, upstream, spawn, ports, tmp_path):
    if shutil.which("prometheus") is None:
        pytest.skip("no prometheus")
    site = program()
    board = dashboard(PEER_DASHBOARD_PASSWORD="open")
    rules = re.sub(r"for: \d+m", "for: 1s", (ROOT / "deploy/prometheus-rules.yaml").read_text())
    (tmp_path / "rules.yaml").write_text(rules)
    job = {"job_name": "shop", "static_configs": [{"targets": [f"127.0.0.1:{board.port}"]}]}
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yaml"],
        "scrape_configs": [job | {"basic_auth": {"username": "prometheus", "password": "open"}}],
    }
    (tmp_path / "prometheus.yml").write_text(yaml.safe_dump(config))
    port = ports.base + 20
    files = "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"
    spawn(["prometheus", *files, f"--web.listen-address=127.0.0.1:{port}"], cwd=tmp_path)

    def query(text):
        answer = try_fetch(port, "/api/v1/query?" + urlencode({"query": text}))
        return json.loads(answer.body)["data"]["result"] if answer and answer.status == 200 else []

    def firing():
        return {row["metric"]["alertname"] for row in query('ALERTS{alertstate="firing"}')}

    site.await_page("/news")
    until(lambda: len(query("count_over_time(peerage_members[1m]) > 3 and peerage_members == 2")) == 2, pause_s=0.5)
    assert not firing()
    upstream.status = 500
    of_outage = {"PeerageUpstreamFails", "PeerageServingStale", "PeerageBreakerOpen"}
    until(lambda: site.get("/news") and of_outage <= firing(), what=lambda: str(firing()), pause_s=0.2)
    site.shut_down()
    until(lambda: "PeerageTargetDown" in firing(), pause_s=0.5)


def test_on_loopback_it_refuses_another_host_and_no_slow_client_blocks_it(dashboard):
    board = dashboard()
    for host in "localhost", "LOCALHOST:8000", "127.0.0.1:1", "[::1]:2":
        assert board.get(headers={"Host": host}).status == 200
    for host in "rebound.test", "localhost.rebound.test", "127.0.0.1.rebound.test:80", "rebound.test@localhost", "":
        assert {board.get(path, headers={"Host": host}).status for path in ("/", "/metrics", "/health")} == {403}
    with contextlib.ExitStack() as stack:
        address = "127.0.0.1", board.port
        slow = [stack.enter_context(socket.create_connection(address, 20)) for _ in range(CONNECTIONS_MAX + 20)]
        for connection in slow[-20:]:
            connection.sendall(b"GET / HTTP/1.1\r\nHost: loc")
        assert board.get(timeout=20).status == 200
        assert slow[0].recv(1) == b""
    assert not board.logged("Traceback")


def test_a_password_guards_each_path(dashboard, tmp_path):
    (tmp_path / "password").write_text("\ufeffs\u00e9same: 1\r\n")
    board = dashboard("--password-file", "password", PEER_DASHBOARD_PASSWORD="replaced")
    for headers in {}, basic(""), basic("replaced"), {"Authorization": "Basic \xe9="}, {"Authorization": "Bearer a"}:
        answers = [board.get(path, headers=headers) for path in ("/", "/figures", "/metrics", "/health")]
        assert {(answer.status, answer.headers["WWW-Authenticate"][:5]) for answer in answers} == {(401, "Basic")}
    assert board.get(headers=basic("s\u00e9same: 1")).status == 200


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("--listen localhost", "--listen: a port, or an address"),
        ("--listen 70000", "--listen: a port, or an address"),
        ("--listen {taken}", "Address already in use"),
        ("--password-file missing", "--password-file: [Errno 2]"),
        ("--password-file /dev/null", "must have one line"),
    ],
)
def test_a_wrong_option_gets_one_line(peer_env, options, cause):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        words = options.format(taken=taken.getsockname()[1]).split()
        done = run_python("-m", "peerage", "dashboard", *words, env=peer_env())
    [line] = done.stderr.splitlines()
    assert done.returncode == 2 and cause in line


ELSEWHERE = """
import os, subprocess, sys
from rig import fetch
subprocess.run("ip link set lo up && ip address add 10.0.0.5/32 dev lo", shell=True, check=True)
command = [sys.executable, "-m", "peerage", "dashboard", "--listen"]
for address in "0.0.0.0:9946", "10.0.0.5:9946", "[::]:9946":
    done = subprocess.run([*command, address], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and "is not loopback" in done.stderr, done
env = os.environ | {"PEER_DASHBOARD_PASSWORD": "open"}
with subprocess.Popen([*command, "0.0.0.0:9946"], env=env, stdout=subprocess.PIPE) as server:
    try:
        server.stdout.readline()
        print(*(fetch(9946, "/", headers, host="10.0.0.5").status for headers in ({}, {"Authorization": sys.argv[1]})))
    finally:
        server.kill()
"""


def test_any_other_address_needs_a_password(spawn, peer_env):
    if subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode:
        pytest.skip("no network namespaces")
    command = ["unshare", "--net", sys.executable, "-c", ELSEWHERE, basic("open")["Authorization"]]
    process = spawn(command, env=peer_env())
    process.wait(120)
    assert process.log.read_text() == "401 200\n"
