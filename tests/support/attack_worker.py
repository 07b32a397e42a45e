"""More commands for a worker process, for the tests of attacks. The others are in peer_worker.py."""

import logging
import os
import resource
import threading
import time

import peer_worker

stop = threading.Event()
opened = []


def measure(keys, size):
    """Ask for each key once. Returns the times in ms, and how many answers did not come from the owner."""
    took, others = [], 0
    for key in keys:
        begun = time.perf_counter()
        found = peer_worker.value.lookup(key, size)
        took.append(1000 * (time.perf_counter() - begun))
        others += found.tier != "owner"
    return {"took_ms": took, "others": others}


def owned(address, prefix, count):
    """`count` keys that the member at this address owns."""
    keys, n = [], 0
    while len(keys) < count:
        key = f"{prefix}-{n}"
        n += 1
        found = peer_worker.peers.owner(key)
        if found and found.address == address:
            keys.append(key)
    return keys


def load_all(keys, size):
    for key in keys:
        peer_worker.value(key, size)


def sized(key, size):
    """Get or load a value with this many bytes. Returns its size and its tier."""
    found = peer_worker.cache.lookup(key, channel=key)
    if found is None:
        got = peer_worker.cache.get_or_load(key, lambda: bytes(size), channel=key)
        return {"size": len(got), "tier": "load"}
    return {"size": len(found.value), "tier": found.tier}


def ask_until_told(prefix):
    """Ask for new keys, one after the other, until `tell_to_stop`. Returns the number of questions, the
    errors, and the longest wait."""
    stop.clear()
    asked, errors, slowest = 0, [], 0.0
    while not stop.is_set():
        key = f"{prefix}-{asked // 2}"      # each key twice: a load, then a hit
        begun = time.monotonic()
        try:
            got = peer_worker.value(key)
            if not got.startswith(f"{key} by ".encode()):
                errors.append(f"{key}: {got!r}")
        except Exception as e:
            errors.append(f"{key}: {type(e).__name__}: {e}")
        slowest = max(slowest, time.monotonic() - begun)
        asked += 1
        time.sleep(0.002)
    return {"asked": asked, "errors": errors[:10], "slowest_s": slowest}


def few_descriptors(limit, in_use):
    """Set the limit of descriptors of this process, and open files until `in_use` of them are used."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    while peer_worker.descriptors() < in_use:
        opened.append(os.open(os.devnull, os.O_RDONLY))


def requests(count, seconds):
    """Load `count` values. Each load opens ten files. Returns the errors."""
    errors = []
    for n in range(count):
        mine = []
        try:
            for _ in range(10):
                mine.append(os.open(os.devnull, os.O_RDONLY))
            peer_worker.value(f"request-{n}")
        except Exception as e:
            errors.append(str(e))
        for fd in mine:
            os.close(fd)
        time.sleep(seconds)
    return errors


def count_clients(clients):
    """Count each client once, in one window."""
    visits = peer_worker.peers.counter("visits", window=3600)
    for n in range(clients):
        visits.add(f"client {n}")


def log_from(level):
    logging.basicConfig(level=level, format="%(message)s")


def tell_to_stop():
    stop.set()


def forget(key):
    """Delete the key on all nodes."""
    return bool(peer_worker.cache.delete(key, channel=key))


def raw_key(key):
    """The key for get() and set(), as it is sent to other nodes."""
    return str(peer_worker.cache.key(key)) if key else str(peer_worker.cache.key("k"))[:-1]


def key_of(key, size=0):
    """The key of value(key, size), as it is sent to other nodes."""
    return str(peer_worker.value.key(key, size))


ASKED = (
    measure, owned, load_all, sized, ask_until_told, tell_to_stop, raw_key, key_of, forget,
    few_descriptors, requests, count_clients, log_from,
)  # fmt: skip
vars(peer_worker).update({f.__name__: f for f in ASKED})
