"""Defines the options of `peerage hold`, and runs that command."""

from __future__ import annotations

import argparse
import asyncio
from collections.abc import Callable, Mapping
from typing import Any

from ...._config import settings
from .connection import Budget
from .holder import hold


def options() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(add_help=False)

    def add(flag: str, metavar: str, read: Callable[[str], object], about: str, **more: Any) -> None:
        def checked(text: str) -> object:
            try:
                return read(text)
            except settings.Wrong as wrong:
                raise argparse.ArgumentTypeError(f"got {text!r}, takes {wrong}") from None

        parser.add_argument(flag, metavar=metavar, type=checked, help=about, **more)

    add("--socket", "PATH", settings.socket_path, "where it listens; the workers' PEER_HOLDER", required=True)
    add("--serve-user", "USER", settings.user_id, "the only user whose workers it admits, by name or id (its own user)")
    add("--buffer", "SIZE", settings.size, "for one connection without a worker (%(default)s)", default="4MiB")
    add("--total-buffer", "SIZE", settings.size, "for all of them (%(default)s)", default="256MiB")
    add("--detached", "TIME", settings.seconds, "how long a connection waits for a worker (%(default)s)", default="5m")
    parser.set_defaults(verbose=True)
    return parser


def run(given: argparse.Namespace, _env: Mapping[str, str]) -> int:
    asyncio.run(hold(given.socket, Budget(given.buffer, given.total_buffer, given.detached), given.serve_user))
    return 0
