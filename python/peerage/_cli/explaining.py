"""`peerage explain`: says where a key is, or reports on a function, view, origin or cache."""

from __future__ import annotations

import argparse
import difflib
from typing import Any, NamedTuple

from .._adapters.http.urls import target_of
from .._monitoring import known
from .._monitoring.diagnosis import inquiry
from .._monitoring.diagnosis.rows import OTHER_ORIGINS, is_origin
from .._monitoring.explain import Place, Worker
from .._monitoring.typed_keys import NEAR, Unknown
from .._node.node import Node
from .._peers.peers import Peers
from . import patterns, usage_report
from .output import print_table, say, span


class Explanation(NamedTuple):
    """Holds the location of a key, or the report on a name, or both for a function that needs no arguments."""

    place: Place | None
    report: usage_report.UsageReport | None

    def described(self) -> dict[str, Any]:
        """Return what `--json` prints."""
        described = self.place.described() if self.place else {}
        if self.report:
            described |= {"name": self.report.name, "usage": self.report.rows, "without_usage": self.report.silent}
        return described

    def show(self) -> None:
        """Print the explanation."""
        if self.place and self.place.key:
            say(str(self.place.key))
            say(self.place.would)
            print()
            print_table(("WORKER", "ROLE", "VALUE", "AGE", "EXPIRES IN"), list(map(_cells, self.place.workers)))
        elif self.place:  # there is no key, only the reason why the function or view is not cached
            say(self.place.would)
        if self.place and self.report:
            print()
        if self.report:
            self.report.show()


def _cells(worker: Worker) -> list[str]:
    """Return a worker's row in the table of a key's holders."""
    value = ["none", "", ""]
    if worker.has:
        value = [f"{worker.bytes} bytes", span(worker.age_s), "never" if worker.ttl_s is None else span(worker.ttl_s)]
    return [worker.address, worker.role or "copy", *value]


def ask(peers: Peers, options: argparse.Namespace) -> Explanation:
    """Ask the workers about the command's arguments. Raise Unknown if they name no key, function, view or cache."""
    node = peers._node
    name = options.key
    if is_origin(name) and not options.arguments:
        return Explanation(None, _ask_about_origin(node, name))
    try:
        place = patterns.find(peers, options)[0]
    except Unknown as error:
        if options.arguments:
            raise
        report = usage_report.ask(node, name)
        if report.rows or _is_declared(node, name):
            return Explanation(None, report)
        raise Unknown(f"{error}{_similar(node, name, 'view')}") from None
    is_whole_key = bool(place.key) and any(sign in name for sign in ":=")
    return Explanation(place, None if options.arguments or is_whole_key else usage_report.ask(node, name))


def _ask_about_origin(node: Node, url: str) -> usage_report.UsageReport:
    """Return the report on the origin of a URL, or raise Unknown."""
    name = url if url == OTHER_ORIGINS else target_of(url).origin
    report = usage_report.ask(node, name)
    if report.rows or report.silent:
        return report
    raise Unknown(f"no shielded client with a cache has called {name}{_similar(node, name, 'origin')}")


def _is_declared(node: Node, name: str) -> bool:
    """Return whether a worker has a function or a cache of this name, even if it has never been used."""
    found = known.ask(node, name, "")
    return bool(found.functions or found.versions)


def _similar(node: Node, name: str, kind: str) -> str:
    """Return a suffix for an error message that suggests views or origins with a similar name, or ""."""
    names = {row["name"] for row in inquiry.ask_fleet(node) if row["kind"] == kind}
    near = difflib.get_close_matches(name, names, NEAR)
    return f"; among the {kind}s there is {', '.join(near)}" if near else ""
