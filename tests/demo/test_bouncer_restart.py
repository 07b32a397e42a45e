"""All workers of the bouncer stop and start, and nobody on IRC notices."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from rig import until

from peerage_demo.bouncer.config import Config

NGIRCD = shutil.which("ngircd", path=f"{os.environ['PATH']}:/usr/sbin")
USERS = int(os.environ.get("BOUNCER_TEST_USERS", "20"))
NOTHING_LOST = {"upstream_reconnects": 0, "quits": 0, "lines_lost": 0, "lines_twice": 0}
CONFIG = """
[Global]
Name = irc.test
Info = test
Listen = 127.0.0.1
MotdPhrase = hello
Ports = {plain}
[Limits]
MaxConnectionsIP = 0
MaxPenaltyTime = 0
PingTimeout = 5
PongTimeout = 30
[Options]
DNS = no
Ident = no
PAM = no
IncludeDir = {folder}/none
[SSL]
CertFile = {folder}/certificate.pem
KeyFile = {folder}/key.pem
DHFile = {folder}/dh.pem
Ports = {port}
"""

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def check(spawn, peer_env, ports):
    def run(*options, **env):
        process = spawn([sys.executable, "-m", "peerage_demo.bouncer", "--port", ports.base + 21, "--users", USERS,
                         "--check-restart", *options], env=peer_env(PEER_ARBITER="host", **env))
        status, said = process.wait(), process.log.read_text()
        assert status == 0 and "Traceback" not in said, said
        return json.loads(re.search(r"^\{.*", said, re.MULTILINE)[0])

    return run


@pytest.fixture
def ngircd(spawn, ports):
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for command in (
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem "
            "-subj /CN=irc -addext subjectAltName=IP:127.0.0.1",
            "genpkey -genparam -algorithm DH -pkeyopt group:ffdhe2048 -out dh.pem",
        ):
            subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
        (folder / "none").mkdir()
        (folder / "conf").write_text(CONFIG.format(folder=folder, plain=ports.base + 18, port=ports.base + 19))
        for path in (folder, *folder.iterdir()):
            path.chmod(0o755)       # started by root, it becomes another user
        server = spawn([NGIRCD, "--nodaemon", "--passive", "--config", folder / "conf"])
        server.address, server.certificate = f"127.0.0.1:{ports.base + 19}", folder / "certificate.pem"
        until(lambda: "ready" in server.log.read_text())
        yield server


def test_a_full_stop_loses_no_connection_and_no_line(check):
    assert check(1).items() >= NOTHING_LOST.items()


@pytest.mark.skipif(NGIRCD is None, reason="no ngircd")
def test_a_client_of_a_real_server_sees_no_quit(check, ngircd):
    found = check("--irc", ngircd.address, "--tls", "--sources", "127.0.0.2,127.0.0.3",
                  SSL_CERT_FILE=ngircd.certificate)
    assert found.items() >= NOTHING_LOST.items()
    sources = re.findall(r'User "user\d+!\S+@(\S+)" registered', ngircd.log.read_text())
    assert len(sources) == USERS and set(sources) == {"127.0.0.2", "127.0.0.3"}


def test_a_user_keeps_the_source_address_when_the_list_grows(monkeypatch):
    def sources(listed):
        for name, value in {"IRC": "irc:1", "USERS": "99", "PASSWORD": "", "SOURCES": listed}.items():
            monkeypatch.setenv(f"BOUNCER_{name}", value)
        config = Config()
        return [config.source_of(name) for name in config.names]

    assert set(zip(sources("a b"), sources("c b a"), strict=True)) == {("a", "a"), ("b", "b"), ("a", "c"), ("b", "c")}
