"""Starts the caches in front of an upstream. Each gets the same limits, as far as it has options for them."""

from __future__ import annotations

import getpass
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from rig import Process, await_port, new_fleet

from ..rivals import Missing
from .scenarios import CONCURRENCY, FAILURES, FETCH_TIMEOUT_S, REST_S, WORKERS, Scenario


def _program(name: str) -> str:
    found = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    if not found:
        raise Missing(f"{name} is not installed")
    return found


class Front:
    """A contender. It has a range of ports from `base` on, and a folder."""

    def __init__(self, scenario: Scenario, base: int, folder: Path) -> None:
        self.scenario = scenario
        self.folder = folder
        self.port = base
        self.upstream_port = base + 1
        self.inner_port = base + 2  # the first one for its own purposes
        log = folder / "log"
        self.process = Process(self.command(), self.environment(), log, cwd=folder, start_new_session=True)

    def command(self) -> list[object]:
        """Write the configuration, and return the command that starts the server."""
        raise NotImplementedError

    def environment(self) -> dict[str, str]:
        return dict(os.environ)

    def await_start(self) -> None:
        await_port(self.port)

    def reload(self) -> None:
        self.process.send_signal(signal.SIGHUP)

    def memory_bytes(self) -> int:
        """Return the proportional set size of all its processes."""
        pids = self.process.pid, *self.process.children()
        summaries = "".join(Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in pids)
        return 1024 * sum(map(int, re.findall(r"^Pss: +(\d+)", summaries, re.MULTILINE)))

    def close(self) -> None:
        self.process.close()


class Peerage(Front):
    def command(self) -> list[object]:
        options = f"--workers {WORKERS} --worker-class uvicorn_worker.UvicornWorker --bind 127.0.0.1:{self.port}"
        hooks = "--preload", "--config", "python:peerage.integrations.gunicorn"
        return [sys.executable, "-m", "gunicorn", *options.split(), *hooks, "benching.shielding.site:app"]

    def environment(self) -> dict[str, str]:
        quota = self.scenario.quota_per_s
        return new_fleet(
            self.inner_port,
            PEER_PORT_RANGE=4 * WORKERS,
            HOME=self.folder,
            UPSTREAM=f"http://127.0.0.1:{self.upstream_port}",
            TTL=self.scenario.ttl_s,
            RATE=f"{quota}/s" if quota else None,
        )

    def await_start(self) -> None:
        self.process.await_log("Application startup complete", WORKERS)


class Nginx(Front):
    def command(self) -> list[object]:
        # nginx never marks the only server of a group as failed, so the upstream is listed twice, with half the limits.
        limits = f"max_conns={CONCURRENCY // 2} max_fails={FAILURES // 2} fail_timeout={REST_S}s"
        servers = f"server 127.0.0.1:{self.upstream_port} {limits};" * 2
        paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        target = "origin"
        pacer = ""
        if quota := self.scenario.quota_per_s:  # limit_req comes before the cache, so only a second server spares hits
            target = f"127.0.0.1:{self.inner_port}"
            pacer = f"""
                limit_req_zone $server_addr zone=pace:64k rate={quota}r/s;
                server {{
                    listen {target};
                    limit_req zone=pace burst={quota};
                    location / {{ proxy_pass http://origin; }}
                }}"""
        (self.folder / "nginx.conf").write_text(f"""
            user {getpass.getuser()};
            daemon off;
            pid pid;
            worker_processes {WORKERS};
            events {{}}
            http {{
                {paths}
                access_log off;
                upstream origin {{ zone limits 128k; {servers} }}
                proxy_http_version 1.1;
                proxy_read_timeout {FETCH_TIMEOUT_S}s;
                proxy_next_upstream error timeout http_429 http_500;  # these count towards max_fails
                proxy_next_upstream_tries 2;
                proxy_cache_path pages keys_zone=pages:1m inactive=1h;
                {pacer}
                server {{
                    listen 127.0.0.1:{self.port};
                    proxy_cache pages;
                    proxy_cache_valid {self.scenario.ttl_s}s;
                    proxy_cache_lock on;
                    proxy_cache_revalidate on;
                    proxy_cache_background_update on;
                    proxy_cache_use_stale error timeout updating http_429 http_500 http_503;
                    location / {{ proxy_pass http://{target}; }}
                }}
            }}""")
        return [_program("nginx"), "-p", self.folder, "-c", "nginx.conf", "-e", "stderr"]


class Varnish(Front):
    def command(self) -> list[object]:
        (self.folder / "front.vcl").write_text(f"""vcl 4.1;
            probe health {{ .url = "/health"; .interval = 0.5s; .window = 2; .threshold = 1; .initial = 2; }}
            backend origin {{
                .host = "127.0.0.1:{self.upstream_port}";
                .probe = health;
                .max_connections = {CONCURRENCY};
                .first_byte_timeout = {FETCH_TIMEOUT_S}s;
            }}
            sub vcl_backend_response {{
                if (beresp.status != 200) {{ return (abandon); }}  # a stale page stays
                set beresp.ttl = {self.scenario.ttl_s}s;
                set beresp.grace = 1h;
            }}
            sub vcl_backend_error {{ return (abandon); }}""")
        options = f"-F -j none -a 127.0.0.1:{self.port} -T 127.0.0.1:{self.inner_port} -s malloc,64m"
        return [_program("varnishd"), *options.split(), "-n", self.folder / "state", "-f", self.folder / "front.vcl"]

    def reload(self) -> None:
        admin = _program("varnishadm"), "-n", str(self.folder / "state")
        for command in ["vcl.load", "reloaded", str(self.folder / "front.vcl")], ["vcl.use", "reloaded"]:
            subprocess.run([*admin, *command], check=True, capture_output=True)


FRONTS = {"ours": Peerage, "nginx": Nginx, "Varnish": Varnish}
