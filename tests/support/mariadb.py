"""Starts a MariaDB server for a test, with an empty database `shop` that anybody on loopback may use."""

import getpass
import os
import shutil
import subprocess
from pathlib import Path

from rig.processes import until

PROGRAM = shutil.which("mariadbd", path=f"{os.environ['PATH']}:/usr/sbin")
MYSQLD = os.environ.get("PEERAGE_TEST_MYSQLD")  # a server of MySQL 8 that takes MariaDB's place (scripts/mysql.sh)


class MariaDB:
    """A running server. Unless it `has_users`, MariaDB has no system tables, which take seconds to make."""

    def __init__(self, port, folder, has_users=False):
        self.port, self.log = port, Path(folder, "log")
        options = [
            "--no-defaults",
            f"--user={getpass.getuser()}",
            f"--datadir={folder}/data",
            "--innodb-flush-log-at-trx-commit=0",
            "--innodb-buffer-pool-size=16M",
            "--innodb-use-native-aio=0",
        ]
        options.append(f"--tmpdir={folder}")  # a server that starts deletes all temporary tables in that folder
        Path(folder, "data").mkdir()
        if MYSQLD:
            subprocess.run([MYSQLD, *options, "--initialize-insecure"], check=True, capture_output=True)
            options += "--mysqlx=OFF", "--skip-log-bin"
        else:
            options += "--innodb-log-file-size=8M", "--skip-name-resolve"
            if has_users:
                subprocess.run(
                    ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"],
                    check=True,
                    capture_output=True,
                )
            else:
                options.append("--skip-grant-tables")
        self.process = subprocess.Popen(
            [
                MYSQLD or PROGRAM,
                *options,
                f"--log-error={self.log}",
                "--bind-address=127.0.0.1",
                f"--port={port}",
                "--socket=socket",
            ],
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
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
