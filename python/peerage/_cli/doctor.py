"""Finds out why two nodes do not find each other, and says how to mend it.

A node does not answer one that it refuses. So with a wrong secret, a closed firewall or a wrong clock, a node
just seems to be alone. The doctor tries one step after the other, and each step can fail for few reasons:

  read the settings and try the ports      settings, ports or PEER_ALLOW_CIDR of this host
  start an observer                        the address that this host gives to others
  open TCP to every port of every peer     a firewall, no worker, or another program there
  wait for the peer's first bytes          its PEER_ALLOW_CIDR, if it closes the connection at once
  read them                                another label, or encryption on one side only
  send our first frame                     its clock, if it accepts the frame with another time in it;
                                           otherwise the secret
  read its answer                          an incompatible release
  join it as an observer                   UDP in either direction, or TCP from it to this host

An observer owns nothing, and it leaves when the doctor is done.
"""

from __future__ import annotations

import errno
import ipaddress
import json
import logging.handlers
import os
import shlex
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from .. import _native
from .._node import told_stats
from .._config import settings
from .._monitoring import replica_health, snapshot
from .._monitoring.fleet import Fleet
from .._config import environment
from .._native import Error, SettingError
from .._monitoring import patch_reports as reports
from .._peers.plugins import whole_catalog
from .._peers.peers import Member, Peers
from .._node.processes import _unknown_server, _unreachable
from .._node.processes._private_cache import why_undecided
from .._node.processes._probes import (
    FOREIGN, MUTE, OTHER_LABEL, OTHER_MODE, OTHER_RELEASE, PROBE_MS, PROVEN, REFUSED, SHUT, UNREACHED, Probed,
    join_address, probe, split_address,
)
from .._node.processes._state import default_directory
from .._node.processes._state.journal_folder import why_unwritable
from .._node.processes._state.locked_state import why_locked
from .._node.processes._state.roster import Roster, find_mixed_workers
from ..health import REDIS
from .output import span

SLOW_S = 2 / 3          # longest round trip with which nodes can join: they need three within 2 s
JOIN_S = 4.0
SKEW_NEAR_S = 10        # a clock that is so far off is reported, although 30 s are allowed
REFUSAL_S = 0.5         # in this time a host answers that a UDP port is closed
UNEVEN = 3              # times as many workers on one host as on all others
THREADS = 32
PROBLEMS_SHOWN = 10     # about throttles, and so on
PROBED = ("nobody", "silent", "unreachable", "role")        # the kinds of problems that it finds itself, with their causes
JUDGED = ("workers", "functions", "schedules", "throttles", "upstreams")     # what the others are about
HINTS = ("loses-time", "never-called")      # the kinds that need no attention during an incident
OWN_PORTS = "give each a PEER_PORT of its own, so that their ranges do not overlap"
log = logging.getLogger("peerage")


class Finding(NamedTuple):
    level: str      # ok, note, fault
    about: str      # settings, ports, patches, polls, one of JUDGED, or the address of a peer
    kind: str       # one word for programs: secret, clock, udp-out...
    said: str
    fix: str = ""


def round_trip(address: str) -> float:
    """Seconds that it takes to open a TCP connection: the best of three, because a packet may be lost."""
    host, port = split_address(address)
    times = []
    for _ in range(3):
        begun = time.monotonic()
        with socket.create_connection((host, port), PROBE_MS / 1000):
            times.append(time.monotonic() - begun)
    return min(times)


def probe_all(given: Mapping[str, Any], addresses: Sequence[str]) -> list[tuple[str, Probed]]:
    """Probe the addresses concurrently, and return each with its outcome."""
    with ThreadPoolExecutor(THREADS) as pool:
        return list(pool.map(lambda address: (address, probe(given, address)), addresses))


def is_loopback(host: str) -> bool:
    return ipaddress.ip_address(host).is_loopback


def is_free(host: str, port: int) -> bool:
    """Is the port free for both UDP and TCP?"""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(family, kind) as sock:
            if kind == socket.SOCK_STREAM:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                sock.bind((host, port))
            except OSError:
                return False
    return True


def refuses_datagrams(address: str) -> bool:
    """Does the host answer that its UDP port is closed? A node has its port for both UDP and TCP."""
    host, port = split_address(address)
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.settimeout(REFUSAL_S)
        try:
            sock.connect((host, port))
            sock.send(b"\0")
            sock.recv(1)
        except ConnectionRefusedError:
            return True
        except OSError:
            pass
    return False


def proves(stats: Mapping[str, int]) -> bool:
    """Has the peer reached us over UDP and over TCP? It is not enough that it lists us as a member: it may
    have heard that from us."""
    return stats["joins_challenged"] > 0 and stats["connections_accepted"] > 0


def uneven_hosts(members: Iterable[Member]) -> str | None:
    """Backups are on another host than their owners, so a few workers may have to back up many."""
    hosts = Counter(m.zone or split_address(m.address)[0] for m in members if not (m.guest or m.observer))
    most = max(hosts.values(), default=0)
    rest = hosts.total() - most
    if not rest or most < UNEVEN * rest:
        return None
    return f"one host or zone has {most} workers, and all their backups must fit into the other {rest}"


class Doctor:
    """Adds to `findings`, and calls `tell` with each finding at once."""

    def __init__(self, env: Mapping[str, str], tell: Callable[[Finding], Any] = lambda found: None) -> None:
        self.env = env
        self.tell = tell
        self.findings: list[Finding] = []
        self.met: set[int] = set()      # ids of the nodes that were examined
        self.members: list[Member] = []
        self.mixed: str | None = None   # the workers that lack the others' PEER_STATE_DIR
        self.patches: dict[str, bytes | None] = {}      # each worker's list of its patches, by its address
        self.polls: dict[str, bytes | None] = {}        # what each knows of the polling of databases
        self.surveys: list[snapshot.Survey] = []        # the figures of the workers that each observer has reached
        self.unreachable: dict[str, bytes | None] = {}  # the live members that it does not reach
        self.roles: dict[str, bytes | None] = {}        # whether it should be a worker
        self.given: dict[str, Any] = {}
        self.port, self.count, self.own_port = 7946, 16, 7946

    def find(self, level: str, about: str, kind: str, said: str, fix: str = "") -> None:
        found = Finding(level, about, kind, said, fix)
        self.findings.append(found)
        self.tell(found)

    @property
    def faults(self) -> int:
        return sum(found.level == "fault" for found in self.findings)

    @property
    def concerns(self) -> int:
        """The number of notes that need attention, although the nodes reach each other."""
        return sum(found.kind == "role" or (found.about in JUDGED and found.kind not in HINTS) for found in self.findings)

    def examine(self) -> None:
        if self.settings():
            self._fleet()
        fleet = snapshot.take(snapshot.combine(self.surveys)) if self.surveys else {"problems": [], "usage": []}
        self._report_problems(fleet["problems"])
        if "holder" in self.given:
            from .._coordination.owned._upstream.checkup import finding

            level, said, fix = finding(self.given["holder"], self.given.get("holder_user"))
            self.find(level, "holder", "holder", said, fix)
        for level, kind, said, fix in reports.findings(self.patches.values(), whole_catalog()):
            self.find(level, "patches", kind, said, fix)
        if any(self.polls.values()):
            from .._databases.polling import status

            for level, kind, said, fix in status.findings(self.polls.values()):
                self.find(level, "polls", kind, said, fix)
        for row in fleet["usage"]:
            if row["loss"]:
                name = row["name"] or row["cache"]
                self.find("note", "functions", "loses-time", f"{name}: {row['loss'].removesuffix('.')}",
                          f"For details, run: peerage explain {shlex.quote(name)}")

    def _report_problems(self, problems: list[dict[str, str]]) -> None:
        """Report what the dashboard would find wrong with the running fleet."""
        for about in JUDGED:
            found = [problem for problem in problems if problem["about"] == about and problem["kind"] not in PROBED]
            for problem in found[:PROBLEMS_SHOWN]:
                self.find("note", about, problem["kind"], problem["said"], problem["fix"])
            if more := found[PROBLEMS_SHOWN:]:
                self.find("note", about, more[0]["kind"], f"Further problems of {about}: {len(more):,}",
                          f"To list them, run: peerage {'throttle' if about == 'throttles' else 'top --json'}")

    def _fleet(self) -> None:
        self._own_ports()
        self._state_dir()
        targets = self.targets()
        if any(not is_loopback(host) for _, host, _ in targets[1:]):
            self._own_address()
        for name, host, ports in targets:
            self._host(name, host, ports)
        self._containers()
        self._report_members()
        if self.mixed:
            self.find("fault", "peers", "state-dir", f"only some workers have PEER_STATE_DIR: {self.mixed}",
                      "Give all workers of a machine the same directory")
        if not self.met and not self.faults:
            self.find("fault", "peers", "nobody", "no worker answers",
                      "Start a worker, or give the workers' PEER_PORT, or set PEERS to an address where one runs")
        if said := uneven_hosts(self.members):
            self.find("note", "peers", "uneven", said,
                      "Run about as many workers on each host, or raise PEER_CACHE_BYTES on the smaller ones")
        if settings.show(self.given.get("redis_url")):
            self._redis()

    def _report_members(self) -> None:
        """Report what the members have found out by themselves."""
        senders: dict[_unreachable.Unreachable, list[str]] = {}
        for address, said in sorted(self.unreachable.items()):
            for member in _unreachable.decode(said):
                senders.setdefault(member, []).append(address)
        for member, addresses in senders.items():
            self.find("fault", member.address, "unreachable", f"{member.finding} (seen by {', '.join(addresses)})",
                      member.cause.fix)
        for address, said in sorted(self.roles.items()):
            if said and json.loads(said)["unknown_server"]:
                self.find("note", address, "role", f"it {_unknown_server.FINDING}", _unknown_server.FIX)

    def _redis(self) -> None:
        """Connect as a worker does. Its warning says what is wrong."""
        logged = logging.handlers.BufferingHandler(100)
        log.addHandler(logged)
        try:
            with Peers.from_env(self.env, observer=True, enable_peers=False) as peers:
                state = REDIS[int(peers.start().stats()["redis_state"])]
                if state == "there":
                    peers.cache("peerage-doctor").set("probe", b"", ttl=1)
        finally:
            log.removeHandler(logged)
        lines = [line for record in logged.buffer if "redis" in (line := record.getMessage()).lower()]
        if full := [line for line in lines if "is full" in line]:
            self.find("fault", "redis", "redis-full", full[0], "Raise its maxmemory, or let it evict (docs/operate/hosts-and-redis.md)")
        elif state == "there":
            self.find("ok", "redis", "redis", "it is a primary, and takes writes")
        else:
            self.find("fault", "redis", "redis", lines[-1] if lines else f"Redis is {state}",
                      "Set PEER_REDIS_URL to a primary or its Sentinels (docs/operate/hosts-and-redis.md), or to off")

    # -- this host ---------------------------------------------------------------------------------

    def settings(self) -> bool:
        try:
            self.given = environment.checked(self.env, lambda said: self.find("note", "settings", "ignored", said))
            Peers.from_env(self.env, enable_peers=True)     # also runs the checks of the native part
        except (SettingError, TypeError) as error:
            kind = "secret" if str(error).startswith("PEER_SECRET") else "settings"
            self.find("fault", "settings", kind, str(error), "Correct it on every node")
            if kind == "secret" and "ENABLE_PEERS" not in environment.variables(self.env):
                self.find("note", "settings", "off", "ENABLE_PEERS is not set, so a server with several workers refuses "
                          "to start", "Set ENABLE_PEERS=true to share one cache, or ENABLE_PEERS=false for one in each process")
            return False
        self.port = self.given.get("port", self.port)
        self.count = self.given.get("port_range", self.count)
        label = self.given.get("label", "default")
        modes = {False: "authenticated", "prefer": "encrypted where the other end can", True: "encrypted"}
        mode = modes[self.given["encryption"]]
        self.find("ok", "settings", "settings", f'label "{label}", {mode}, ports {self.range()}')
        if "ENABLE_PEERS" not in environment.variables(self.env):
            self.find("fault", "settings", "off", why_undecided(has_secret=True, workers=0) or "",
                      "Set ENABLE_PEERS for all workers, commands and cron jobs")
        elif not self.given["enable_peers"]:
            self.find("note", "settings", "off", "ENABLE_PEERS is not true: workers with this "
                      "environment run without the peer layer", "Set ENABLE_PEERS=true")
        return True

    def _state_dir(self) -> None:
        if "state_dir" in self.given and (problem := why_unwritable(self.given["state_dir"])):
            self.find("fault", "settings", "state-dir", f"PEER_STATE_DIR {self.given['state_dir']} can't be written "
                      f"({problem}), so a stop or a crash loses the cache",
                      "Give the workers' user a directory with free space, and run the doctor as that user")
        if not self.given["enable_peers"]:
            return
        if locked := why_locked(Peers.from_env(self.env)._node.native, self.given):
            self.find("fault", "settings", "saved-state", locked, "Until then, no process starts with these settings")
        if "state_dir" in self.given or default_directory.is_declined():
            return
        if problem := default_directory.why_unusable(self.given):
            self.find("note", "settings", "state-dir", f"a stop loses the set values of this user's workers ({problem})",
                      "Set PEER_STATE_DIR to a local directory that they can write")
        elif folder := default_directory.find(self.given):
            self.find("ok", "settings", "state-dir", f"set values are saved in {folder}")

    def _containers(self) -> None:
        """The other processes of this PEER_STATE_DIR, at any address."""
        for card in Roster(self.given).cards():
            if card.is_apart:
                self.find("fault", card.address, "apart", "it can't join the workers that use its PEER_STATE_DIR",
                          "Give both one network and one PEER_SECRET, and each an address of its own (docs/operate/deploy.md)")
            elif card.address and not card.is_guest and card.node_id not in self.met:
                host, port = split_address(card.address)
                self._host(card.address, host, [port or self.port])

    def range(self) -> str:
        return f"{self.port}-{self.port + self.count - 1}"

    def _own_ports(self) -> None:
        """Also picks the port from which to join: the last free one, because workers take the first."""
        listen = self.given.get("listen", "0.0.0.0")
        free = [p for p in range(self.port, self.port + self.count) if is_free(listen, p)]
        self.own_port = free[-1] if free else self.port + self.count - 1
        said = f"{len(free)} of the {self.count} ports {self.range()} are free here"
        if free:
            self.find("ok", "ports", "ports", said)
        else:
            self.find("fault", "ports", "ports", f"all ports {self.range()} of this host are taken: another "
                      "worker would take a port that a firewall may block",
                      "Set PEER_PORT_RANGE to the number of workers plus one, and open these ports in the firewall")

    def _own_address(self) -> None:
        """Which address would a worker give to others? It depends on all of PEERS."""
        peers = self._observer(self.given["peers"])
        try:
            host, _ = split_address(peers.start().address)
        except (Error, OSError):
            return          # joining each peer reports it
        finally:
            peers.close(0)
        if is_loopback(host):
            self.find("fault", "this host", "address", f"its workers give others the address {host}, which nobody "
                      "reaches from another host", "Set PEER_ADVERTISE_ADDR to this host's address in the network of its "
                      "peers. PEER_ALLOW_CIDR must contain it")

    def targets(self) -> list[tuple[str, str, Iterable[int]]]:
        """(name, numeric address, ports) of each host to examine, this one first."""
        everywhere = range(self.port, self.port + self.count)
        listen = self.given.get("listen", "0.0.0.0")
        own = self.given.get("advertise_addr") or listen
        if own in ("0.0.0.0", "::"):
            own = "127.0.0.1"
        found: list[tuple[str, str, Iterable[int]]] = [("this host", own, everywhere)]
        for entry in filter(None, map(str.strip, (self.given.get("peers") or "").split(","))):
            name, port = split_address(entry)
            try:
                resolved = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
            except OSError as error:
                self.find("fault", entry, "name", f"the name does not resolve: {error}",
                          "Check the name in PEERS, and DNS on this host")
                continue
            for host in sorted({str(info[4][0]) for info in resolved}):
                called = host if host == name else f"{host} ({name})"
                found.append((called, host, everywhere if port is None else [port]))
        return found

    # -- one of the others -------------------------------------------------------------------------

    def _host(self, name: str, host: str, ports: Iterable[int]) -> None:
        addresses = [join_address(host, port) for port in ports]
        probed = probe_all(self.given, addresses)
        there = [(a, p) for a, p in probed if p.stage != UNREACHED]
        if not there:
            if name != "this host":
                self._unreached(name, {p.error for _, p in probed}, addresses)
            return
        hidden: Finding | None = None
        # Several fleets may share a host. It is a fault only if none of them is ours.
        shared = name == "this host" or any(p.node_id for _, p in there)
        has_ours = any(p.stage == PROVEN for _, p in there)
        for address, found in there:
            # Docker accepts and closes connections at a published port that no worker has.
            if found.node_id in self.met or (found.stage == SHUT and has_ours):
                continue
            if any(m.node_id == found.node_id and m.observer for m in found.seen or ()):      # such as `peerage dashboard`
                continue
            if found.node_id:
                self.met.add(found.node_id)
            if found.stage == OTHER_LABEL and shared:
                self.find("note", address, "label", "a worker of another fleet: it has another PEER_LABEL")
                continue
            if found.stage == REFUSED and found.allowed:
                hidden = hidden or self._refusal(address, has_ours)
                self.find(hidden.level, address, hidden.kind, hidden.said, hidden.fix)
            else:
                self._node(address, found)

    def _unreached(self, name: str, errors: set[int], addresses: list[str]) -> None:
        ports = self.range() if len(addresses) > 1 else addresses[0].rpartition(":")[2]
        firewall = (f"Open {ports} there for UDP and TCP, in the host's firewall "
                    "(deploy/bootstrap-server.sh) and in the cloud's security list")
        if errors == {errno.ECONNREFUSED}:
            self.find("fault", name, "nobody", f"no worker listens on TCP {ports}: refused",
                      "Start a worker there. If one runs, check that PEER_PORT is the same on both, and that a "
                      "container publishes its ports on this address")
        elif errno.ETIMEDOUT in errors:
            self.find("fault", name, "tcp-out", f"TCP {ports}: no answer", firewall)
        else:
            words = ", ".join(os.strerror(e) for e in sorted(errors - {errno.ECONNREFUSED}))
            self.find("fault", name, "tcp-out", f"TCP {ports}: {words}",
                      firewall + '. "No route to host" often comes from a REJECT rule of a firewall')

    def _node(self, address: str, found: Probed) -> None:
        if not found.allowed:
            self.find("fault", address, "cidr", "it is outside this host's PEER_ALLOW_CIDR, so this host "
                      "ignores it", "Add its network to PEER_ALLOW_CIDR on all nodes")
        elif found.stage == SHUT:
            self.find("fault", address, "cidr", "it closes the connection at once: this host's address is "
                      "outside its PEER_ALLOW_CIDR", "Add this host's network to PEER_ALLOW_CIDR there. If the "
                      "peer runs in a container, it may see the address of its network's gateway instead")
        elif found.stage == MUTE and not refuses_datagrams(address):
            self.find("fault", address, "silent", "it accepts connections and does not answer: a worker "
                      "that stands still", "Find the process that has this port (ss -tlnp). It is stopped, "
                      "hangs, or gets no processor time. Let it go on, or end it: the others work without it")
        elif found.stage in (MUTE, FOREIGN):
            self.find("fault", address, "foreign", "another program has this port, or a release of peerage that "
                      "is too different", "Choose another PEER_PORT, or update the older release")
        elif found.stage == OTHER_LABEL:
            self.find("fault", address, "label", "it has another PEER_LABEL",
                      "Set the same PEER_LABEL on both. If it is another fleet, remove it from PEERS")
        elif found.stage == OTHER_MODE:
            here = "on" if self.given.get("encryption") else "off"
            there = "off" if self.given.get("encryption") else "on"
            self.find("fault", address, "mode", f"PEER_ENCRYPTION is {here} here and {there} there",
                      "Set PEER_ENCRYPTION to prefer on all nodes, and then to the value that you want. If it is another "
                      f"application, {OWN_PORTS}")
        elif found.stage == OTHER_RELEASE:
            said, _, fix = _native.TOO_OLD_TEXT.partition(". ")
            self.find("fault", address, "release", f"{said}, which {_native.VERSION} refuses",
                      f"{fix} (docs/operate/upgrade.md)")
        else:
            self._proven(address, found)

    def _refusal(self, address: str, has_ours: bool) -> Finding:
        """`has_ours`: workers of this fleet run beside it."""
        ahead = self._skew(address)
        if ahead is None:
            return Finding("note" if has_ours else "fault", address, "secret", "it has another PEER_SECRET",
                           f"If it is another application, {OWN_PORTS}. If both are one fleet, set the same on both. If "
                           "you are changing it, check that every node has done the step before")
        way = "ahead of" if ahead > 0 else "behind"
        return Finding("fault", address, "clock", f"its clock is {span(ahead)} {way} this host's; "
                       "30 s are allowed", "Check the time service of both hosts (timedatectl, chronyc tracking)")

    def _skew(self, address: str) -> float | None:
        """How many seconds its clock is ahead; None: it refuses us with any time in the frame."""
        near = [sign * k * 55 for k in range(1, 21) for sign in (1, -1)]
        zones = [sign * k * 1800 for k in range(1, 29) for sign in (1, -1)]
        for seconds in near + zones:
            found = probe(self.given, address, clock_ms=seconds * 1000)
            if found.stage == PROVEN:
                return found.ahead_ms / 1000
        return None

    def _proven(self, address: str, found: Probed) -> None:
        ahead = found.ahead_ms / 1000
        if abs(ahead) > SKEW_NEAR_S:
            self.find("note", address, "clock", f"its clock differs by {span(ahead)}; 30 s are "
                      "allowed", "Check the time service of both hosts (timedatectl, chronyc tracking)")
        try:
            joined, stats, own = self._join(address, found)
        except (Error, OSError) as error:
            self.find("fault", address, "settings", str(error), "Correct the setting that it names")
            return
        if joined:
            self.find("ok", address, "reached", "TCP and UDP work both ways; secret, label, encryption and clock "
                      "are right")
            return
        way = round_trip(address)
        if way > SLOW_S:
            self.find("fault", address, "slow", f"too slow: a round trip takes {way * 1000:.0f} ms, and "
                      f"nodes can join up to {SLOW_S * 1000:.0f} ms", "Check the network between the two. If the "
                      "hosts are really so far apart, make the far ones a fleet of their own: give them "
                      "another PEER_LABEL, and remove them from PEERS here")
            return
        # If its challenge came, UDP works both ways. If it opened a connection, then our join has arrived and
        # TCP works from there to here. A datagram alone proves nothing: the peer may have sent it unasked.
        challenged = stats["joins_challenged"] > 0
        dialled = stats["connections_accepted"] > 0
        open_here = f"Open {self.range()} here for its address: "
        firewalls = "in the host's firewall (deploy/bootstrap-server.sh) and the cloud's security list"
        if dialled and not challenged:
            self.find("fault", address, "udp-in", f"UDP from it to {own} is lost; UDP to it works, "
                      "and TCP works both ways", open_here + "UDP, " + firewalls)
        elif challenged and not dialled:
            self.find("fault", address, "tcp-in", f"it can't open a TCP connection to {own}; UDP "
                      "works both ways", open_here + "TCP, " + firewalls + ". Check that it can reach "
                      "the PEER_ADVERTISE_ADDR of this host")
        elif not challenged:
            less = "" if stats["datagrams_in"] else " (or everything that it sends back)"
            self.find("fault", address, "udp-out", f"UDP to it is lost{less}; TCP to it works",
                      f"Open {self.range()} there for UDP, " + firewalls +
                      f". If that is done, open them here for {own}, UDP and TCP")
        else:
            self.find("fault", address, "refused", "UDP and TCP work both ways, but it refuses this host",
                      'Search its log for "Refused"')

    def _journal(self, observer: Peers, address: str) -> None:
        answers = observer._node.native.inquire("counters", b"", True)
        counts = replica_health.total([told_stats.numbers(said) for other, said in answers if other == address])
        if fault := replica_health.journal_fault(counts):
            self.find("fault", address, "journal", fault, 'Search its log for "The journal"')
        elif note := replica_health.unkept_elsewhere(counts):
            self.find("note", address, "journal", note, "Run this release with PEER_JOURNAL=true on all hosts")

    def _ask_workers(self, observer: Peers, address: str) -> None:
        """Ask the workers for their patches, polls and figures, unless this one was among those that were asked before."""
        if address not in self.patches:
            workers = {member.address for member in observer.members() if not (member.guest or member.observer)}
            answers = observer._node.native.inquire(reports.QUESTION, b"", True)
            self.patches |= {other: said for other, said in answers if other in workers}
            self.polls |= dict(observer._node.native.inquire("polls", b"", True))
            self.surveys.append(Fleet(observer._node).survey())

    def _ask_for_findings(self, observer: Peers, address: str) -> None:
        """Ask all members for what `_report_members` needs, unless this one has answered before."""
        if address not in self.unreachable:
            for question, answers in (_unreachable.QUESTION, self.unreachable), (_unknown_server.QUESTION, self.roles):
                _, *others = observer._node.native.inquire(question, b"", True)
                answers.update((other, said) for other, said in others if said)

    def _has(self, address: str, node_id: int) -> bool:
        """Does the peer list this node as a live member?"""
        return any(m.node_id == node_id and m.state < 2 for m in probe(self.given, address).seen or ())

    def _observer(self, others: str) -> Peers:
        """A node of this host that looks for these others alone."""
        env = {k: v for k, v in self.env.items() if k not in ("PEERS", "REDIS_URL", "PEER_REDIS_URL", "PEER_STATE_DIR")}
        return Peers.from_env(env, observer=True, enable_peers=True, peers=others, port=self.own_port, port_range=1)

    def _join(self, address: str, found: Probed) -> tuple[bool, dict[str, Any], str]:
        """Join this peer alone. Returns whether it let us in, our statistics, and our address."""
        if is_loopback(split_address(address)[0]):      # the other workers would refuse a member at 127.0.0.1
            address = next((m.address for m in found.seen or () if m.node_id == found.node_id), address)
        peers = self._observer(address)
        until = time.monotonic() + JOIN_S
        try:
            peers.start()
            while True:
                stats = peers.stats()
                me = next((m.node_id for m in peers.members() if m.self), None)   # None: not yet known
                joined = me is not None and self._has(address, me) and proves(stats)
                if joined or time.monotonic() > until:
                    self.members = max(self.members, peers.members(), key=len)
                    self._ask_for_findings(peers, address)      # first: with a wrong MTU, a long answer blocks the connection
                    self._journal(peers, address)
                    self._ask_workers(peers, address)
                    self.mixed = self.mixed or find_mixed_workers(peers._node.native)
                    return joined, stats, peers.address
                time.sleep(0.1)
        finally:
            peers.close(0)
