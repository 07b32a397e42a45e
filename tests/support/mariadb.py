"""Starts a MariaDB server for a test, with an empty database `shop` that anybody on loopback may use."""

import getpass
import os
import shutil
import subprocess
from pathlib import Path

from rig.processes import until

PROGRAM = shutil.which("mariadbd", path=f"{os.environ['PATH']}:/usr/sbin")


class MariaDB:
    """A running MariaDB server. It has no system tables, which would take seconds to make."""

    def __init__(self, port, folder):
        self.port, self.log = port, Path(folder, "log")
        self.process = subprocess.Popen(
            [PROGRAM, "--no-defaults", f"--user={getpass.getuser()}", f"--datadir={folder}", f"--log-error={self.log}",
             "--bind-address=127.0.0.1", f"--port={port}", "--socket=socket", "--skip-grant-tables",
             "--skip-name-resolve", "--innodb-flush-log-at-trx-commit=0", "--innodb-log-file-size=8M",
             "--innodb-buffer-pool-size=16M", "--innodb-use-native-aio=0"],
            cwd=folder, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            until(self._has_made_database, what="MariaDB does not start")
        except BaseException:
            self.close()
            raise

    def _has_made_database(self):
        import pymysql

        assert self.process.poll() is None, self.log.read_text()
        try:
            with pymysql.connect(host="127.0.0.1", port=self.port, user="root") as connection:
                connection.cursor().execute("CREATE DATABASE IF NOT EXISTS shop")
        except pymysql.OperationalError:
            return False
        return True

    def close(self):
        self.process.kill()
        self.process.wait()
