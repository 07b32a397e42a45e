"""Lets a worker with a large or crowded cache hand its entries to the workers that replace it at a reload.

gunicorn stops the old workers as soon as it has forked the new ones. If the old ones left then, the new ones would have
to recover the journal, and reads would wait for that. During a handoff, reads go on.

uvicorn stops an old worker as soon as the new one serves, about a second before the new one owns keys. With either
server, few owners would be left while several hosts reload together, and these would evict set values. So a worker also
stays if its cache is *crowded*: set values take a large share of it, and the fleet has several hosts.

No server tells a worker that it reloads. So a worker counts as replaced if its master has lately started a process.

A master may also start commands and helpers. So a leaving worker waits only for a process that is known to be a worker,
either by its lock (`_masters.py`) or by a sign of the server (`ServerAdapter.is_worker`). A process that runs the same
program as this worker or its master is waited for during its first UNDECLARED_S, even without a lock or a sign.
"""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .... import _native
from .._masters import identity, is_worker_of, status_of
from .._servers import SERVERS
from .._shutdown import shutdown
from .custody import JOURNAL_WHOLE, Custody
from .heartbeat_keeper import KEPT_S_MAX

LARGE_SETS = 50_000  # below both sizes a recovery takes a fraction of a second, less than a worker's boot
LARGE_BYTES = 256 << 20
CROWDED_SHARE = 0.25  # below this share, a cache has room for the set values of three more workers
JOINING_S_MAX = 2.0  # joining takes at most 1.5 s, unless the new worker hangs
RECENT_S = 60.0  # a successor has started at most so long ago: this worker's last requests came in between
BOOT_S_MAX = 30.0  # a successor that has not joined by this age is not waited for
UNDECLARED_S = 3.0  # a new worker has this long after its start to show that it is a worker
POLL_S = 0.1
PORT_RANGE = 16  # the default of PEER_PORT_RANGE


class Successors:
    """Finds the processes that a master has started since this object was made, at the start of a worker's node."""

    def __init__(self, native: _native.Node, settings: Mapping[str, Any], master_pid: int) -> None:
        self._native = native
        self._master_pid = master_pid
        self._ports: int = settings.get("port_range", PORT_RANGE)
        self._since = _uptime()
        self._others: set[str] = set()  # the pids that are no successors, so that each poll need not read them all

    def hand_off(self) -> None:
        """Wait for the successors if this worker is being replaced. The node's usual drain must follow.

        With a large or crowded cache, wait for the successors that are booting. With a crowded one, also wait until
        they own keys. With a large one, hand off as long as that makes progress."""
        custody = Custody.of(self._native)
        stats = self._native.stats()
        is_large = custody.sets >= LARGE_SETS or stats["cache_bytes"] >= LARGE_BYTES
        is_crowded = custody.set_bytes > CROWDED_SHARE * stats["cache_bytes_max"] and self._has_other_hosts()
        if not (is_large or is_crowded) or stats["journal_recovering"] or not self._ages(RECENT_S):
            return
        until = time.monotonic() + _limit_s(has_journal=custody.journal == JOURNAL_WHOLE)
        while self._are_booting() and time.monotonic() < until:
            time.sleep(POLL_S)
        joining_until = min(until, time.monotonic() + JOINING_S_MAX)
        while is_crowded and self._would_burden_other_hosts() and time.monotonic() < joining_until:
            time.sleep(POLL_S)
        if is_large:
            self._native.hand_off(max(int((until - time.monotonic()) * 1000), 0))

    def _is_local(self, address: str) -> bool:
        return address.rpartition(":")[0] == self._native.address().rpartition(":")[0]

    def _staying_workers(self) -> list[Any]:
        return [each for each in self._native.members() if not (each.guest or each.observer or each.draining)]

    def _has_other_hosts(self) -> bool:
        return not all(self._is_local(each.address) for each in self._staying_workers())

    def _would_burden_other_hosts(self) -> bool:
        """Return whether this worker owns keys, and at least half of the workers that stay on its host are joining."""
        local = [each for each in self._staying_workers() if self._is_local(each.address)]
        if not any(each.self and each.owns for each in local):
            return False
        joining = sum(each.joining for each in local)
        return joining > 0 and 2 * joining >= len(local) - 1

    def _are_booting(self) -> bool:
        """Return whether some successors are no members yet, and can get a port of the range while this worker stays.

        A member does not tell its pid, so they are counted."""
        ages = [age for pid, age in self._ages(BOOT_S_MAX).items() if self._may_be_worker(pid, age)]
        local = [member for member in self._native.members() if self._is_local(member.address)]
        since_ms = (time.time() - max(ages, default=0)) * 1000
        joined = sum(
            member.started_ms >= since_ms and not (member.self or member.guest or member.observer) for member in local
        )
        return 0 < len(ages) - joined <= self._ports - len(local)

    def _may_be_worker(self, pid: int, age_s: float) -> bool:
        if is_worker_of(identity(self._master_pid), pid) or any(server.is_worker(pid) for server in SERVERS):
            return True
        # A new master will start the successors.
        if any(server.next_master(self._master_pid) == pid for server in SERVERS):
            return True
        return age_s < UNDECLARED_S and _program_of(pid) in (_program_of(os.getpid()), _program_of(self._master_pid))

    def _ages(self, age_s_max: float) -> dict[int, float]:
        """Map the pid of each living new child of the master to its age in seconds, if that is below `age_s_max`."""
        ages: dict[int, float] = {}
        with contextlib.suppress(OSError):  # without /proc there are none
            now = _uptime()
            ticks_per_s = os.sysconf("SC_CLK_TCK")
            for pid in set(filter(str.isdecimal, os.listdir("/proc"))) - self._others:
                with contextlib.suppress(OSError, IndexError):  # it has just ended
                    fields = status_of(int(pid))
                    started = int(fields[19]) / ticks_per_s
                    if int(fields[1]) != self._master_pid or fields[0] == b"Z" or started <= self._since:
                        self._others.add(pid)
                    elif now - started < age_s_max:
                        ages[int(pid)] = now - started
        return ages


def _program_of(pid: int) -> bytes:
    """Return a process's command line without its numbers, in which the workers of one server may differ."""
    with contextlib.suppress(OSError):
        return re.sub(rb"\d+", b"", Path(f"/proc/{pid}/cmdline").read_bytes())
    return b""


def _limit_s(*, has_journal: bool) -> float:
    """Return how long the wait and the handoff may take together.

    Half of the server's graceful timeout is left for the rest of the shutdown, if the server then kills this worker.
    Without a journal that holds for all servers, because one that is stopped meanwhile kills before the snapshot."""
    grace = shutdown.grace
    if has_journal and not grace.ends_reload:
        return KEPT_S_MAX / 2
    return grace.seconds / 2


def _uptime() -> float:
    """Return the time on the clock by which /proc gives the start of a process."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
