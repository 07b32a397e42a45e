"""`python -m peerage_demo.bouncer`: a recorded IRC server, and some workers that keep users connected to it. A worker that
dies is replaced. SIGHUP replaces all of them by the present version, one after the other. A holder keeps the
connections to IRC meanwhile.
"""
from __future__ import annotations

import argparse
import asyncio
import contextlib
import ipaddress
import json
import os
import secrets
import signal
import sys
import threading

from .config import Config
from .processes import Holder, Workers, check_free, start, wait_until_open
from .restart_check import check

HELP = """\
{users} users are on IRC, and {workers} workers share them. You can be any user, at any worker's port:
    irssi -c {host} -p {port} -w user7:{password}
    weechat -t -r "/server add bouncer {doors} -password=user7:{password} -autoreconnect_delay=1" -r "/connect bouncer"
You are told which worker has your connection. End it, and see your connection move:
    kill -9 WORKER
Deploy a new version:
    kill -HUP {pid}
The dashboard is at http://{host}:{web}/. Ctrl-C ends everything.
"""


def address(text: str) -> str:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit():
        raise argparse.ArgumentTypeError(f"write the address as HOST:PORT, not {text!r}")
    return text


def addresses(text: str) -> list[str]:
    return [str(ipaddress.ip_address(part.strip())) for part in text.split(",")]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m peerage_demo.bouncer", description=__doc__)
    parser.add_argument("--host", default="127.0.0.1")
    parser.add_argument("--port", type=int, default=6667, help="of the first worker. The others have the next ones")
    parser.add_argument("--workers", type=int, default=3)
    parser.add_argument("--users", type=int, default=200)
    parser.add_argument("--irc", type=address, metavar="HOST:PORT", help="another IRC server, in place of the recorded one")
    parser.add_argument("--web", type=int, default=8000, help="the dashboard's port")
    parser.add_argument("--tls", action="store_true", help="to the server of --irc. SSL_CERT_FILE names other authorities")
    parser.add_argument("--sources", type=addresses, default=[], metavar="ADDRESS,...",
                        help="addresses of this host. Each user always connects from the same one")
    parser.add_argument("--check-restart", type=float, nargs="?", const=10, metavar="SECONDS",
                        help="stop all workers for 10 s, and print as JSON what the users have lost")
    given = parser.parse_args()
    ports = range(given.port, given.port + given.workers)
    if given.tls and not given.irc:
        parser.error("--tls needs --irc")
    check_free(given.host, [*ports, given.web] if given.check_restart is None else [*ports])

    os.environ.setdefault("BOUNCER_PASSWORD", secrets.token_hex(4))
    os.environ["BOUNCER_USERS"] = str(given.users)
    os.environ["BOUNCER_IRC"] = given.irc or f"127.0.0.1:{given.port - 1}"
    os.environ["BOUNCER_TLS"] = "1" if given.tls else ""
    os.environ["BOUNCER_SOURCES"] = " ".join(given.sources)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())

    if not given.irc:
        check_free("127.0.0.1", [given.port - 1])
        start("server", "127.0.0.1", given.port - 1)
        wait_until_open("127.0.0.1", given.port - 1)
    with contextlib.closing(Holder()) as holder:
        if given.check_restart is None:
            supervise(given, ports, holder)
        else:
            check_restart(given, ports)


def check_restart(given: argparse.Namespace, ports: range) -> None:
    try:
        found = asyncio.run(check(Config(), lambda: Workers(given.host, ports), (given.host, given.port), given.check_restart))
    except OSError as error:
        sys.exit(f"--check-restart: {error}")
    print(json.dumps(found))
    sys.exit(any(found[name] for name in ("upstream_reconnects", "quits", "lines_lost", "lines_twice")))


def supervise(given: argparse.Namespace, ports: range, holder: Holder) -> None:
    deploy = threading.Event()
    signal.signal(signal.SIGHUP, lambda *_: deploy.set())
    start("dashboard", given.host, given.web)
    workers = Workers(given.host, ports)
    doors = ",".join(f"{given.host}/{port}" for port in ports)
    print(HELP.format(**vars(given), password=Config().password, doors=doors, pid=os.getpid()), flush=True)
    try:
        while True:
            workers.watch()
            holder.watch()
            if deploy.is_set():
                deploy.clear()
                workers.deploy()
                print("All workers are new.", flush=True)
    except KeyboardInterrupt:
        pass
    finally:
        workers.kill()


if __name__ == "__main__":
    main()
