"""Commands of a worker for the tests of values in pieces. Every byte of a value says which version it is."""

import threading

import peer_worker

cache = peer_worker.peers.cache("large", copies=False)
caches = {"copies": peer_worker.peers.cache("copied"), "no copies": cache}
stop = threading.Event()


def write(version, size, kind="no copies", ttl=3600):
    caches[kind].set("key", bytes([version]) * size, ttl=ttl)


def delete(kind):
    caches[kind].delete("key")


def read(kind="no copies"):
    """Return the version and the size of the stored value, or None for a miss."""
    value = caches[kind].get("key")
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
    peer_worker.main(
        {
            "write": write,
            "read": read,
            "read_until_told": read_until_told,
            "tell_to_stop": stop.set,
            "result": result,
            "delete": delete,
        }
    )
