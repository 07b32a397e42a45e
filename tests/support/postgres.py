"""Starts a PostgreSQL server for a test, with an empty database `postgres`."""

import os
import pwd
import shutil
import subprocess
import tempfile
from pathlib import Path

FOLDERS = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda folder: int(folder.parent.name))
PROGRAM = shutil.which("pg_ctl") or next((str(f / "pg_ctl") for f in reversed(FOLDERS)), None)


def quick_place():
    """Return a folder in memory if that has plenty of room, or None. A disk may take seconds to delete a cluster."""
    return "/dev/shm" if os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 8 << 30 else None


class Postgres:
    def __init__(self, port, env=None):
        self.port, self.env = port, env or {}
        self.folder = tempfile.mkdtemp(prefix="peerage-postgres-", dir=quick_place())
        self.user = None
        if os.getuid() == 0:                # it refuses to run as root
            self.user = pwd.getpwnam("postgres")
            os.chown(self.folder, self.user.pw_uid, self.user.pw_gid)
        try:
            self.control("initdb", "-o", "--no-sync --no-locale -E UTF8 -A trust -U postgres")
            self.start()
        except BaseException:
            self.close()
            raise

    @property
    def url(self):
        return f"postgresql://postgres@127.0.0.1:{self.port}/postgres"

    def start(self):
        options = (f"-p {self.port} -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off "
                   "-c max_prepared_transactions=4")
        self.control("start", "-l", f"{self.folder}/log", "-o", options)

    def execute(self, statement):
        import psycopg

        with psycopg.connect(self.url, autocommit=True) as connection:
            connection.execute(statement)

    def control(self, *words):
        """Run pg_ctl."""
        user = {} if self.user is None else {
            "user": self.user.pw_uid, "group": self.user.pw_gid, "extra_groups": []}
        subprocess.run([os.path.realpath(PROGRAM), "-D", f"{self.folder}/data", "-w", *words],
                       check=True, cwd=self.folder, env=os.environ | self.env, stdin=subprocess.DEVNULL,
                       stdout=subprocess.DEVNULL, **user)  # fmt: skip

    def restart(self):
        """It breaks all connections."""
        self.control("restart", "-m", "fast")

    def close(self):
        if os.path.exists(f"{self.folder}/data/postmaster.pid"):
            self.control("stop", "-m", "immediate")
        shutil.rmtree(self.folder)
