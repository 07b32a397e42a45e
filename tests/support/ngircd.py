"""Starts ngircd, a real IRC server, with a plain port and the next port for TLS."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from rig.processes import until

PROGRAM = shutil.which("ngircd", path=f"{os.environ['PATH']}:/usr/sbin")
CONFIG = """
[Global]
Name = irc.test
Info = test
Listen = {host}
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


@contextlib.contextmanager
def running(spawn, plain_port, host="127.0.0.1"):
    """Yield the server's process, which has the `address` and the `certificate` for TLS. `spawn` is the fixture."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for command in (
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem "
            f"-subj /CN=irc -addext subjectAltName=IP:{host}",
            "genpkey -genparam -algorithm DH -pkeyopt group:ffdhe2048 -out dh.pem",
        ):
            subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
        (folder / "none").mkdir()
        (folder / "conf").write_text(CONFIG.format(folder=folder, host=host, plain=plain_port, port=plain_port + 1))
        for path in (folder, *folder.iterdir()):
            path.chmod(0o755)  # started by root, it becomes another user
        server = spawn([PROGRAM, "--nodaemon", "--passive", "--config", folder / "conf"])
        server.address, server.certificate = f"{host}:{plain_port + 1}", folder / "certificate.pem"
        until(lambda: "ready" in server.log.read_text())
        yield server
