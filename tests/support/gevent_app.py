"""The WSGI application of tests/integrations/test_gevent.py. It writes each run of a function to the file TEST_RUNS."""

import logging
import os
import sys
import threading
import time

from web_workers import members

import peerage

logging.basicConfig(stream=sys.stderr, level="INFO", format=f"[{os.getpid()}] %(message)s")
cache = peerage.cache("greenlets", ttl="5m")
pool = threading.BoundedSemaphore(2)        # as a pool of connections: threads of other hubs could not share it


def note(path):
    with open(os.environ["TEST_RUNS"], "a") as runs:
        runs.write(f"{path} {os.getpid()}\n")


@cache.cached
def here(path):
    note(path)
    while not os.path.exists(os.environ["TEST_RUNS"] + ".go"):
        time.sleep(0.01)
    return f"the page {path}"


@cache.cached(at_owner=True)
def at_owner(path):
    with pool:
        note(path)
        time.sleep(0.05)
        return f"the page {path}"


def app(environ, start_response):
    path = environ["PATH_INFO"]
    if path == "/members":
        body = members()
    elif path == "/misses":
        body = peerage.get_peers().stats()["misses"]
    elif path == "/count":
        body = str(cache.incr("count", initial=0))
    else:
        body = at_owner(path) if path.startswith("/owner") else here(path)
    body = f"{os.getpid()} {body}".encode()
    start_response("200 OK", [("content-length", str(len(body)))])
    return [body]
