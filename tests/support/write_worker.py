"""A worker (see peer_worker.py) with commands for writes. Its cache "pages" has copies, and "sessions" has none."""

import time
from concurrent.futures import ThreadPoolExecutor

import peer_worker
from peer_worker import peers

import peerage.fleet
import peerage.health
import peerage.metrics

caches = {"pages": peers.cache("pages", ttl="10h"), "sessions": peers.cache("sessions", ttl="10h", copies=False)}


def call(cache, method, *args, **kwargs):
    return getattr(caches[cache], method)(*args, **kwargs)


def each(cache, method, keys, *args, **kwargs):
    return [call(cache, method, key, *args, **kwargs) for key in keys]


def at_once(cache, method, keys, *args):
    with ThreadPoolExecutor(len(keys)) as threads:
        return list(threads.map(lambda key: call(cache, method, key, *args), keys))


def load(cache, key, value):
    """Get or load a key. Return its value, and the time at which this call began to load it, or None."""
    began = None

    def loader():
        nonlocal began
        began = time.monotonic()
        time.sleep(0.03)
        return value

    return caches[cache].get_or_load(key, loader), began


def replicas(cache, keys):
    """Return, for each key, the addresses of its owner and its backup, as far as they hold a value."""
    places = (peers.explain(caches[cache].key(key)) for key in keys)
    return [[worker.address for worker in place.workers if worker.role and worker.has] for place in places]


def health():
    return peerage.health.health(peers)


def verdict():
    return peerage.fleet.Fleet(peers).snapshot()["verdict"]


def exposition():
    return peerage.metrics.text(peers)


def main():
    commands = call, each, at_once, load, replicas, health, verdict, exposition
    peer_worker.main({command.__name__: command for command in commands})
