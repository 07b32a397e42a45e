"""Runs the README's application, with its two settings and with sessions added, through an edit and a deploy."""

import re
import secrets
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

from rig import PATIENT_S, Server, changed, clean_environment, output_of, until
from rig.manual import ROOT, blocks

SERVE, *_ = (source for _, source in blocks(ROOT / "README.md", "sh"))
APPLICATION, _ = (source for _, source in blocks(ROOT / "README.md", "python"))
SESSIONS = """
sessions = peerage.cache("sessions", ttl="1d", copies=False)
USERS = [f"user-{number}" for number in range(100)]

@app.get("/login")
def login():
    sessions.set_many(dict.fromkeys(USERS, "logged in"))
    return ""

@app.get("/count")
def count():
    return str(len(sessions.get_many(USERS)))
"""
JOB = """
import pathlib, sys
sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
import app
print(app.report(7), end="")
"""


def test_two_settings_carry_sessions_and_new_code_through_a_deploy(spawn, ports, tmp_path):
    assert re.findall(r"(\w+)=", SERVE) == ["ENABLE_PEERS", "PEER_SECRET"]
    # The other variables only isolate this test from other tests.
    apart = {"PEER_PORT": ports.base, "PEER_LISTEN": "127.0.0.1", "PEER_TIMEOUT": PATIENT_S, "HOME": tmp_path}
    env = changed(
        clean_environment(), ENABLE_PEERS="true", PEER_SECRET=secrets.token_hex(32), XDG_STATE_HOME=None, **apart
    )
    first = tmp_path / "releases/1"
    (first / "jobs").mkdir(parents=True)
    (first / "jobs/nightly.py").write_text(JOB)
    source = APPLICATION.replace('f"report ', 'f"{helper.TITLE} ').replace("time.sleep(1)", "pass")
    (first / "app.py").write_text(f"import helper\n{source}{SESSIONS}")
    (first / "helper.py").write_text("TITLE = 'first'")

    def serve(folder):
        command = f"{SERVE.splitlines()[-1]} -b 127.0.0.1:{{port}}"
        server = spawn(command, Server, port=ports.base + 30, env=env, cwd=folder)
        server.await_page("/count")
        return server

    def report():
        return server.get("/7", attempts=3).text.partition(", served")[0]

    server = serve(first)
    server.get("/login")
    assert report().startswith("first 7")

    (first / "helper.py").write_text("TITLE = 'second'")
    old = set(server.children())
    server.send_signal(signal.SIGHUP)
    until(lambda: old.isdisjoint(server.children()))
    assert report().startswith("second 7") and server.get("/count").text == "100"

    server.shut_down()
    second = shutil.copytree(first, tmp_path / "releases/2")
    shutil.rmtree(first)
    (second / "helper.py").write_text("TITLE = 'the third'")
    server = serve(second)
    assert server.get("/count").text == "100"
    with ThreadPoolExecutor(4) as visitors:
        (made,) = until(lambda: len(seen := set(visitors.map(lambda _: report(), range(8)))) == 1 and seen)
    assert made.startswith("the third 7")
    assert output_of(second / "jobs/nightly.py", env=env, cwd="/") == made
