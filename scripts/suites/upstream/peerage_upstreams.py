"""A pytest plugin that names each loopback server of a library's tests with `upstream`. compare.py loads it.

A port is named as soon as a test binds it, with both schemes and under each name of the loopback interface. Each test
begins with empty caches and reset throttles. Without `--upstream`, the plugin only records outcomes, and peerage is not
imported.
"""

from __future__ import annotations

import itertools
import json
import socket
import subprocess
import threading
from collections.abc import Generator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from peerage.http import Upstream

SCHEMES = ("http", "https")
HOSTS = ("localhost", "127.0.0.1", "[::1]")
TCP_LISTEN = "0A"  # a state in /proc/net/tcp


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--upstream", type=json.loads, help="the options of peerage.http.upstream, as JSON")
    parser.addoption("--outcomes", type=Path, help="the file for the outcome of each test")
    parser.addoption("--only", type=Path, help="a file with the ids of the tests to run, as JSON")


def pytest_load_initial_conftests() -> None:
    """Refuse to run where a test could reach anything but its own servers. Some tests name outside addresses."""
    links = json.loads(subprocess.check_output(["ip", "-json", "link", "show"]))
    if any("UP" in link["flags"] and link["ifname"] != "lo" for link in links) or listening_ports():
        raise pytest.UsageError(
            "these tests run only in a new network namespace with only loopback; use scripts/suites.sh"
        )


def pytest_configure(config: pytest.Config) -> None:
    options = config.getoption("upstream")
    origins = None if options is None else Origins(options)
    if origins is not None:
        config.pluginmanager.register(origins)
    config.pluginmanager.register(Recorder(config.getoption("outcomes"), origins))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if path := config.getoption("only"):
        chosen = set(json.loads(path.read_text()))
        items[:] = [item for item in items if item.nodeid in chosen]


def listening_ports() -> set[int]:
    ports = set()
    for table in Path("/proc/net").glob("tcp*"):
        for line in table.read_text().splitlines():
            _, address, _, state, *_ = line.split()
            if state == TCP_LISTEN:
                ports.add(int(address.rpartition(":")[2], 16))
    return ports


class Origins:
    """Keeps each port of the tests named with `upstream`, for as long as its server listens."""

    def __init__(self, options: dict[str, Any]) -> None:
        import peerage.http
        import peerage.testing

        self._clean = peerage.testing.clean
        self._upstream = peerage.http.upstream
        self._options = options
        self._by_port: dict[int, list[Upstream]] = {}
        self._lock = threading.RLock()  # servers bind on their own threads
        self._clean()
        self._name(80)  # installs the hooks before any test's mocks, as the start of an application does

    def is_any_called(self) -> bool:
        """Return whether a hook has seen a request to a named origin during the present test."""
        with self._lock:
            return any(upstream._record.is_called for named in self._by_port.values() for upstream in named)

    def pytest_collection_finish(self) -> None:
        """Watch `bind` from now on. urllib3 also calls it while it is being imported, to probe for IPv6."""
        unwatched = socket.socket.bind

        def bind(sock: socket.socket, address: Any) -> None:
            unwatched(sock, address)
            if sock.family in (socket.AF_INET, socket.AF_INET6):
                self._name(sock.getsockname()[1])

        pytest.MonkeyPatch().setattr(socket.socket, "bind", bind)

    def pytest_runtest_logstart(self) -> None:
        with self._lock:
            listening = listening_ports()
            for port in self._by_port.keys() - listening:
                for upstream in self._by_port.pop(port):
                    upstream.close()
            for port in listening:  # a server may be another process
                self._name(port)
        self._clean()

    def _name(self, port: int) -> None:
        with self._lock:
            if port not in self._by_port:
                self._by_port[port] = [
                    self._upstream(f"{scheme}://{host}:{port}", **self._options)
                    for scheme, host in itertools.product(SCHEMES, HOSTS)
                ]


class Recorder:
    """Writes a file with the fields of compare.py's `Outcome` for each test."""

    def __init__(self, path: Path, origins: Origins | None) -> None:
        self._path = path
        self._origins = origins
        self._outcomes: dict[str, dict[str, Any]] = {}

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Keep the first of a test's setup, call and teardown that did not pass."""
        report = yield
        outcome = self._outcomes.setdefault(item.nodeid, {"has_passed": True, "error": ""})
        if outcome["has_passed"] and not report.passed:
            error = call.excinfo.exconly() if call.excinfo else report.longreprtext
            outcome.update(has_passed=False, error=error.partition("\n")[0])
        outcome["calls_upstream"] = self._origins is not None and self._origins.is_any_called()
        return report

    def pytest_sessionfinish(self) -> None:
        self._path.write_text(json.dumps(self._outcomes))
