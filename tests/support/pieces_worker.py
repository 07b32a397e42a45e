"""Commands of a worker for the tests of values in pieces. Every byte of a value says which version it is."""

import threading

import peer_worker

cache = peer_worker.peers.cache("large", copies=False)
stop = threading.Event()


def write(version, size):
    cache.set("key", bytes([version]) * size)


def read():
    """The version and the size. None: a miss."""
    value = cache.get("key")
    if value is None:
        return None
    assert value == value[:1] * len(value), f"a mix of the versions {set(value)}"
    return value[0], len(value)


def read_until_told():
    found = []
    while not stop.wait(0.02):
        found.append(read())
    return found


def result(version, size):
    return cache.get_or_load("result", lambda: bytes([version]) * size)[0]


def main():
    peer_worker.main({
        "write": write, "read": read, "read_until_told": read_until_told, "tell_to_stop": stop.set, "result": result,
    })  # fmt: skip
