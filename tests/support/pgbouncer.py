"""Starts a PgBouncer in transaction mode, in front of a test's PostgreSQL."""

import os
import shutil
import tempfile
from pathlib import Path

from rig.processes import Process
from rig.web import await_port

PROGRAM = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")


class PgBouncer:
    def __init__(self, port, server_port, users):
        self.port, self._folder = port, Path(tempfile.mkdtemp(prefix="peerage-pgbouncer-"))
        self._folder.chmod(0o755)
        (self._folder / "users").write_text("".join(f'"{user}" ""\n' for user in ("postgres", *users)))
        (self._folder / "pgbouncer.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={server_port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\npool_mode = transaction\n"
            f"auth_type = trust\nauth_file = {self._folder}/users\nadmin_users = postgres\nserver_login_retry = 1\n"
            "server_round_robin = 1\n"
        )  # so that a client's transactions meet different sessions
        user = {"user": "postgres"} if os.getuid() == 0 else {}  # it refuses to run as root
        self._process = Process([PROGRAM, "pgbouncer.ini"], log=self._folder / "log", cwd=self._folder, **user)
        await_port(port)

    def clients(self, user):
        """Return how many connections it has from this user."""
        import psycopg

        with psycopg.connect(
            f"postgresql://postgres@127.0.0.1:{self.port}/pgbouncer",
            autocommit=True,
            cursor_factory=psycopg.ClientCursor,
        ) as console:
            return sum(row[1] == user for row in console.execute("SHOW CLIENTS"))

    def close(self):
        self._process.close()
        shutil.rmtree(self._folder)
