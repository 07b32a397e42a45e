"""A worker (see write_worker.py) with commands for the tests of windows (shared-memory mirrors)."""

import ctypes
import errno
import os
import struct
import sys

import peer_worker
import write_worker
from peer_worker import peers
from rig.windows import windows_of

sessions = write_worker.caches["sessions"]
write_worker.caches["logins"] = peers.cache("logins", ttl="10h", copies=False)
SYSTEM_CALLS = {"memfd_create": 319, "set_robust_list": 273, "recvmsg": 47, "fallocate": 285, "reboot": 169}  # x86-64
VERDICTS = {"fail": 0x50000 | errno.EPERM, "kill": 0x80000000, "kill thread": 0, "trap": 0x30000}


def counts():
    stats = peers.stats()
    return sum(stats.get(f"{kind}_window", 0) for kind in ("hits", "misses", "adds")), stats["requests_sent"]


def counted(before, found):
    """Return a read's result, how many of its keys came from shared-memory mirrors, and how many requests it sent."""
    return [found, *(now - then for now, then in zip(counts(), before, strict=True))]


def read(method, *arguments):
    return counted(counts(), getattr(sessions, method)(*arguments))


async def aread(method, *arguments):
    return counted(counts(), await getattr(sessions, method)(*arguments))


async def acall(cache, method, *arguments):
    return await write_worker.call(cache, method, *arguments)


def set_large(key, size):
    sessions.set(key, bytes(size))


def length_of(key):
    return len(sessions.get(key))


def causes():
    """Return the fleet's misses of the cache "sessions" by their cause."""
    from peerage._monitoring.diagnosis import inquiry

    return next(row["misses"] for row in inquiry.ask_fleet(peers._node) if row["cache"] == "sessions")


def owners(keys):
    """Return the addresses of each key's owner and backup."""
    roles = ({place.role: place.address for place in peers.explain(sessions.key(key)).workers} for key in keys)
    return [[role["owner"], role["backup"]] for role in roles]


def child_has_windows():
    if not (pid := os.fork()):
        os._exit(any(windows_of("self")))
    return os.waitpid(pid, 0)[1] != 0


def become_another_program():
    os.execv(sys.executable, [sys.executable, "-c", "import sys; sys.stdin.read()"])


def refuse(name, verdict):
    """Install a seccomp filter that gives this system call one of VERDICTS, in all threads."""
    load_number, jump_if_equal, give_back = 0x20, 0x15, 0x06
    steps = [
        (load_number, 0, 0, 0),
        (jump_if_equal, 0, 1, SYSTEM_CALLS[name]),
        (give_back, 0, 0, VERDICTS[verdict]),
        (give_back, 0, 0, 0x7FFF0000),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    libc = ctypes.CDLL(None)
    no_new_privileges, seccomp, set_filter, all_threads = 38, 317, 1, 1
    libc.prctl(no_new_privileges, 1, 0, 0, 0)
    return libc.syscall(seccomp, set_filter, all_threads, program) == 0


def main():
    commands = (
        write_worker.call,
        write_worker.each,
        write_worker.load,
        read,
        aread,
        acall,
        owners,
        child_has_windows,
        become_another_program,
        refuse,
        set_large,
        length_of,
        causes,
    )
    peer_worker.main({command.__name__: command for command in commands})
