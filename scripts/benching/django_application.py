"""Rows about a whole Django application at full load, under four sync workers of gunicorn. The backends take turns."""

from __future__ import annotations

import contextlib
import json
import random
import statistics
import time
from collections.abc import Iterator

from . import django_backends, rivals
from .measure import Row, Size
from .nodes import SETTLED_S, defaults
from .owner import _bare
from .web_server import WebServer

COOKIE = "sessionid=visitor-%d"


def whole_turn(site: WebServer) -> dict[str, float]:
    """wrk leaves requests in the server's queue. They must not run in the turn of the next backend."""
    figures = site.turn(1, COOKIE)
    site.page("/empty")
    return figures


def django_application(size: Size) -> Iterator[Row]:
    import gunicorn  # noqa: F401 (if it is missing, nothing starts)

    rivals.program("wrk")
    workers = size.calls(4, 2)
    command = f"gunicorn benching.django_site:app --workers {workers} --bind 127.0.0.1:{{port}}"
    with contextlib.ExitStack() as stack:

        def start(who: str) -> WebServer:
            if who == "ours":
                redis, environment, hooks = None, defaults(), " --config python:peerage.integrations.gunicorn"
            else:
                redis, environment, hooks = stack.enter_context(contextlib.closing(rivals.Redis())), {}, ""
            environment["CACHE"] = json.dumps(django_backends.setting(who, redis))
            return stack.enter_context(contextlib.closing(WebServer(command + hooks, environment, redis)))

        def start_floor() -> WebServer:
            ports = [stack.enter_context(_bare(1, 1, "proofs"))[1] for _ in range(workers)]
            cache = json.dumps({"BACKEND": "benching.floor_cache.FloorCache", "LOCATION": ports})
            environment = {"CACHE": cache, "FILL_EACH_WORKER": "1"}
            return stack.enter_context(contextlib.closing(WebServer(command, environment, None)))

        sites = {who: start(who) for who in ("ours", *django_backends.installed_rivals())} | {"floor": start_floor()}
        for site in sites.values():
            site.await_start(workers)
        time.sleep(SETTLED_S)
        for site in sites.values():
            site.page("/fill")
        order = random.Random(0)  # so none always follows diskcache, whose pages the kernel is still writing
        turns = [
            {who: whole_turn(sites[who]) for who in order.sample(list(sites), len(sites))}
            for _ in range(size.calls(21, 1))
        ]

    def row(name: str, what: str, unit: str) -> Row:
        found = {who: statistics.median(turn[who][what] for turn in turns) for who in sites}
        return Row("django_application" + name, unit, found.pop("ours"), found, "django-redis", note="the same run")

    rate = row("", "requests", "requests/s")
    if "django-vcache" in sites:
        rate.against, rate.goal = "django-vcache", 0.75
    rate.ratio_is = rate.others[rate.against] / rate.ours
    rate.note = f"the ratio is of the time for a request; {django_backends.versions()}"
    yield from (rate, row("_p99", "p99", "ms"), row("_memory", "memory", "MB"))
