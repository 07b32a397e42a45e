"""`peerage dashboard`: serves the dashboard, `/metrics` and `/health` for a program that mounts none of them.

Its node is an observer. It owns no key and is not counted, so the workers stop and start as they do without it.
"""

from __future__ import annotations

import argparse
import json
import signal
import sys
from collections.abc import Mapping

from .. import metrics
from .._config.environment import PASSWORD_VARIABLE
from .._native import SettingError
from .._peers.peers import Peers
from ..dashboard.answers import HEADERS, JSON, Answers, Response
from .output import print_json
from .web_server import Server, plain


def listen(options: argparse.Namespace, env: Mapping[str, str]) -> Server:
    """Return a listening server, or raise SettingError or OSError."""
    password = env.get(PASSWORD_VARIABLE, "").strip()
    if options.password_file is not None:
        try:
            with open(options.password_file, encoding="utf-8-sig") as file:
                password = file.read().strip()
        except (OSError, UnicodeError) as error:
            raise SettingError(f"--password-file: {error if isinstance(error, OSError) else 'not UTF-8'}") from None
        if len(password.splitlines()) != 1:
            raise SettingError("--password-file: the file must have one line, which is the password")
    return Server(options.listen, password)


def serve(server: Server, peers: Peers, *, as_json: bool) -> None:
    """Answer requests until a signal ends the process."""
    answers = Answers(peers)

    def respond(method: str, path: str, query: str) -> Response:
        if path == "/health":
            return _health(peers)
        return _metrics(peers) if path == "/metrics" else answers.respond(method, path, query)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    if as_json:
        print_json({"url": server.url})
    else:
        print(f"The dashboard is at {server.url}, with /metrics and /health")
    sys.stdout.flush()
    server.respond = respond
    server.serve_forever()


def _ask_workers(peers: Peers, *, everywhere: bool) -> list[bool]:
    """Return whether each worker answers. Guests are left out."""
    native = peers._node.native
    workers = {member.address for member in native.members() if not (member.guest or member.observer)}
    return [said is not None for address, said in native.inquire("counters", b"", everywhere) if address in workers]


def _health(peers: Peers) -> Response:
    count = sum(_ask_workers(peers, everywhere=True))
    body = json.dumps({"ready": count > 0, "workers": count}).encode()
    return Response(200 if count else 503, (("Content-Type", JSON), *HEADERS), body)


def _metrics(peers: Peers) -> Response:
    """Return the metrics. With no worker the scrape fails, as it would in the application. The alerts rely on that."""
    if not _ask_workers(peers, everywhere=False):
        return plain(503, "No worker runs on this host.")
    return Response(200, (("Content-Type", metrics.CONTENT_TYPE), *HEADERS), metrics.text(peers).encode())
