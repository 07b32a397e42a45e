"""A WSGI application with 20,000 set values, for a reload under reads."""

import os
import random

from web_workers import members

import peerage

KEYS = [f"k{i}" for i in range(20_000)]
cache = peerage.cache("sessions", ttl="1h", copies=False)
PAGES = {
    "/members": members,
    "/master": os.getppid,
    "/fill": lambda: len(cache.set_many(dict.fromkeys(KEYS, 1)).unreached),
    "/misses": lambda: sum(cache.get(key) is None for key in random.sample(KEYS, 20)),
    "/count": lambda: len(cache.get_many(KEYS)),
}


def application(environ, start_response):
    start_response("200 OK", [])
    return [b"%d" % PAGES[environ["PATH_INFO"]]()]
