"""Starts gunicorn with polled_app.py, its PostgreSQL and a PgBouncer, and plays the other programs that write there."""

import contextlib
import json
import tempfile
import threading
import time
from pathlib import Path

import psycopg
from rig import PATIENT_S, Ports, Server, new_fleet, try_fetch, until
from rig.pgbouncer import PgBouncer
from rig.postgres import Postgres

WORKERS = 3
# Each kind of writer has a table of its name. Nobody writes `steady`.
WRITERS = "psql", "busy", "idle", "pooled", "copied", "refreshed", "swapped", "parted", "prepared", "restless"
TABLES = *WRITERS, "steady"
SCHEMA = [
    *(f"CREATE TABLE {table} AS SELECT 0 AS n" for table in TABLES if table not in ("refreshed", "parted")),
    "CREATE TABLE behind AS SELECT 0 AS n",
    "CREATE MATERIALIZED VIEW refreshed AS SELECT n FROM behind",
    "CREATE TABLE parted (n int) PARTITION BY LIST (n)",
    "CREATE TABLE part PARTITION OF parted DEFAULT",
]


class PolledSite:
    """It ends all its processes when `stack` closes. With `is_pooled`, the site connects through PgBouncer."""

    def __init__(self, stack, *, is_pooled):
        self._is_pooled = is_pooled
        base = stack.enter_context(contextlib.closing(Ports())).base
        self.postgres = stack.enter_context(contextlib.closing(Postgres(base + 29)))
        self.postgres.execute("ALTER SYSTEM SET max_prepared_transactions = 2")
        self.postgres.execute("CREATE ROLE site LOGIN; CREATE ROLE other LOGIN; GRANT ALL ON SCHEMA public TO other")
        self.postgres.restart()
        self._once("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO site", *SCHEMA)
        self._bouncer = stack.enter_context(contextlib.closing(PgBouncer(base + 30, base + 29, ["site", "other"])))
        env = new_fleet(
            base,
            PEER_PORT_RANGE=16,
            PEER_TIMEOUT=PATIENT_S,
            TEST_DATABASE_PORT=self._bouncer.port if is_pooled else self.postgres.port,
        )
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.server = stack.enter_context(
            Server(
                f"gunicorn -w {WORKERS} -b 127.0.0.1:{{port}} --no-control-socket polled_app:application",
                base + 31,
                env,
                folder / "log",
                cwd=folder,
                start_new_session=True,
            )
        )
        self.sessions = stack.enter_context(contextlib.ExitStack())  # those that writers have left open

    # -- the site --------------------------------------------------------------------------------------------

    def _get(self, path):
        def answer():
            found = try_fetch(self.server.port, path)
            return found and found.status == 200 and json.loads(found.body)

        return until(answer, what=self.server.log.read_text, pause_s=0.2)

    def results(self, tables=TABLES):
        """Return the cached sum of each table, with the token of its run."""
        return self._get(f"/totals?tables={','.join(tables)}")

    def await_poller(self, since=0.0, gone=()):
        """Wait until the workers are complete without those in `gone`, and a poll has succeeded after `since`. Return
        the process id of the poller."""

        def poller():
            state = self._get("/state")
            [poll], pids = state["polls"], state["pids"]
            is_whole = state["members"] == len(pids) == WORKERS and not (state["joining"] or state["rebalancing"])
            is_new = (poll["succeeded_at"] or 0) > since and {*pids.values()}.isdisjoint(gone)
            return is_whole and is_new and pids.get(poll["poller"])

        return until(poller, 120, self.server.log.read_text, pause_s=0.3)

    def await_hits(self):
        """Wait until the results have outlasted two polls, and return them."""

        def steady():
            before = self.results()
            for _ in range(2):
                self.await_poller(time.time())
            return before == self.results() and before

        return until(steady, 120, "the results are invalidated again and again")

    def connections(self):
        """Return how many connections the site has. Between requests, those are the pollers'."""
        return self._bouncer.clients("site") if self._is_pooled else len(self.backends())

    def backends(self):
        """Return the process ids of the site's sessions in the server."""
        with psycopg.connect(self.postgres.url) as admin:
            return [pid for (pid,) in admin.execute("SELECT pid FROM pg_stat_activity WHERE usename = 'site'")]

    # -- other programs --------------------------------------------------------------------------------------

    def _connect(self, port=None):
        return psycopg.connect(f"postgresql://other@127.0.0.1:{port or self.postgres.port}/postgres", autocommit=True)

    def _once(self, *statements, port=None):
        with self._connect(port) as session:
            for statement in statements:
                session.execute(statement)

    def true_sums(self):
        with self._connect() as session:
            return {name: session.execute(f"SELECT coalesce(sum(n), 0) FROM {name}").fetchone()[0] for name in TABLES}

    def write(self, writer):
        """Raise the sum of the writer's table, and return after the commit."""
        bump = f"UPDATE {writer} SET n = n + 1"
        match writer:
            case "psql":
                self._once(bump)
            case "pooled":  # its session in the pool falls idle
                self._once(bump, port=self._bouncer.port)
            case "idle":
                self._stay(bump)
            case "busy":
                self._go_on(self._stay(bump), "SELECT 1", times=10_000)
            case "restless":  # it stays in its next transaction for a while, and then leaves
                self._go_on(self._stay(f"BEGIN; {bump}; COMMIT; BEGIN"), "SELECT pg_sleep(2)", times=1)
            case "copied":
                with self._connect() as session, session.cursor().copy("COPY copied FROM STDIN") as copy:
                    copy.write_row([1])
            case "refreshed":
                self._once("UPDATE behind SET n = n + 1", "REFRESH MATERIALIZED VIEW refreshed")
            case "swapped":
                self._once(
                    "CREATE TABLE next AS SELECT n + 1 AS n FROM swapped; DROP TABLE swapped; "
                    "ALTER TABLE next RENAME TO swapped"
                )
            case "parted":
                self._once("INSERT INTO part VALUES (1)")
            case "prepared":
                self._once("BEGIN", bump, "PREPARE TRANSACTION 'later'")
                self._once("COMMIT PREPARED 'later'")

    def _stay(self, statement):
        session = self.sessions.enter_context(contextlib.closing(self._connect()))
        session.execute(statement)
        return session

    def _go_on(self, session, statement, times):
        def run():
            with contextlib.suppress(psycopg.Error), contextlib.closing(session):  # the server may restart
                for _ in range(times):
                    session.execute(statement)
                    if ended.wait(0.05):
                        break

        ended = threading.Event()
        (thread := threading.Thread(target=run)).start()
        self.sessions.callback(thread.join)
        self.sessions.callback(ended.set)
