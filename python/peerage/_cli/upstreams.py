"""`peerage upstreams`: shows what the program calls, as a table or as the draft of a file for PEER_UPSTREAMS."""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from typing import Any

from .._node.node import Node
from ..http._routes import fleet_table
from ..http._routes.table import OTHER_ORIGINS
from .output import print_json, print_table, say

HEADS = "ORIGIN", "METHOD", "PATH", "REQUESTS", "REPEATS", "FAILURES", "SECONDS", "IN_REPEATS", "OBSTACLES"
NOTHING = (
    "No request has been observed. Start the program with PEER_UPSTREAMS=observe, or put `observe = true` at the top "
    "of its file"
)
INVISIBLE = "Only Python's HTTP libraries are observed. The requests of C libraries, such as GDAL, are invisible"
NOTHING_YET = f"The workers are observing, but have seen no request. {INVISIBLE}"
IF_ENDED = (
    ". If your program is no server and has ended, export PEER_STATE_DIR, and run it and this command again. "
    f"{INVISIBLE}"
)
PREAMBLE = """\
## This file changes nothing until you remove the first # from a table, and add options below that table.
## A repeat does not prove that a response may be reused: polls, tokens, nonces and alerts repeat too.
## So give a lifetime only to paths that never write, and whose responses may be that old.
## In a pattern, * also matches a slash. docs/shield/unedited-programs.md explains the options."""

Route = dict[str, Any]


def show(node: Node, options: argparse.Namespace) -> None:
    table = fleet_table.read(node)
    routes = [
        {"origin": origin, "method": method, "path": path, **row.described()}
        for origin, method, path, row in table.routes()
    ]
    routes.sort(key=lambda route: (-route["repeat_seconds"], -route["seconds"]))
    clients = sorted(table.uncovered_clients)
    notes = [] if routes else [NOTHING_YET if table.is_observed else NOTHING]
    if clients:
        notes.append(f"peerage neither sees nor shields these clients, which the program imports: {', '.join(clients)}")
    draft = "\n".join(_draft(routes, notes))
    if options.json:
        print_json({"routes": routes, "uncovered_clients": clients} | ({"draft": draft} if options.draft else {}))
    elif options.draft:
        print(draft)
    else:
        if routes:
            print_table(HEADS, list(map(_cells, routes)))
        for note in notes:
            say(note)


def _cells(route: Route) -> list[str]:
    counts = [str(route[name]) for name in ("origin", "method", "path", "requests", "repeats", "failures")]
    return [*counts, f"{route['seconds']:.2f}", f"{route['repeat_seconds']:.2f}", ", ".join(route["obstacles"])]


def _draft(routes: list[Route], notes: list[str]) -> Iterator[str]:
    """Yield the lines of a draft file for PEER_UPSTREAMS.

    A table's head begins with a single #, and notes with two. So removing one # leaves the notes as comments.
    """
    yield PREAMBLE
    yield from (f"## {note}." for note in notes)
    yield "\n# observe = true"
    for origin in dict.fromkeys(route["origin"] for route in routes):
        yield "\n## Other origins and routes" if origin == OTHER_ORIGINS else f'\n# ["{origin}"]'
        for route in routes:
            if route["origin"] == origin:
                counts = ", ".join(f"{name} {route[name]}" for name in ("requests", "repeats", "failures"))
                obstacles = "".join(f"; {obstacle}" for obstacle in route["obstacles"])
                yield f"## {route['method']} {route['path']}: {counts}{obstacles}"
