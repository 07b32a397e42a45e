"""A worker with a function, view or cache of each kind for each cause of misses. Each is named `KIND_CAUSE`."""

import asyncio
import os
import threading
import time
import types

import django
import peer_worker
from django.conf import settings
from django.http import HttpResponse
from django.test import RequestFactory
from rig.internals import internal

import peerage
from peerage._monitoring.fleet import Fleet
from peerage.integrations.responses import ResponseCache

settings.configure(ALLOWED_HOSTS=["*"], SECRET_KEY="for tests")
django.setup()

from peerage.integrations.django import cache_page, invalidate_tag  # noqa: E402

peers = peer_worker.peers = peerage.get_peers()
cache = peerage.cache("shop", ttl="1h")
CAUSES = ("new", "expired", "evicted", "invalidated", "not_shared", "not_stored", "healthy")
BRIEF_S = 0.002
BIG = 100_000
requests = RequestFactory()
subjects = {}  # maps a name to a function of (cause, id, time), which makes one call and may return a coroutine
invalidators = {}  # maps a name to a function that invalidates an id


def result(cause, pk, now=0):
    if cause == "not_stored":
        raise LookupError(pk)
    if cause == "healthy":
        time.sleep(0.01)  # otherwise a hit would save no time
    return threading.Lock() if cause == "not_shared" else bytes(BIG if cause == "evicted" else 100)


async def aresult(cause, pk, now=0):
    return result(cause, pk)


def results(ids, cause, now=0):
    return {pk: result(cause, pk) for pk in ids}


def add_functions(cause):
    options = {"ttl": BRIEF_S if cause == "expired" else 3600}

    def add(kind, function, **more):
        subjects[f"{kind}_{cause}"] = made = cache.cached(name=f"{kind}_{cause}", **options | more)(function)
        return made

    add("async", aresult, tags=["{cause}:{pk}"])
    plain = add("plain", result)
    stale, at_owner = add("stale", result, stale=3600), add("owner", result, at_owner=True)
    many = cache.cached_many(name=f"list_{cause}", **options)(results)
    subjects[f"plain_{cause}"] = lambda cause, pk, now: plain(cause, now=now, pk=pk)
    subjects[f"list_{cause}"] = lambda cause, pk, now: many([pk, pk + 1], cause, now)
    invalidators.update(
        {
            f"plain_{cause}": lambda pk: plain.invalidate(cause, pk),
            f"async_{cause}": lambda pk: cache.invalidate_tag(f"{cause}:{pk}"),
            f"stale_{cause}": lambda pk: stale.invalidate_all(),
            f"owner_{cause}": lambda pk: at_owner.invalidate(cause, pk),
            f"list_{cause}": lambda pk: many.invalidate([pk, pk + 1], cause),
        }
    )


def add_useless_functions():
    """Add functions that gain nothing from caching: below a cached caller with the same tag, or with a costly key."""
    for kind, function in ("plain", result), ("async", aresult), ("list", results):
        decorate = cache.cached_many if kind == "list" else cache.cached
        inner = decorate(name=f"{kind}_absorbed", tags=[kind])(function)
        costly = decorate(name=f"{kind}_costly")(function)

        def call(function, pk, now=0, kind=kind):
            return function([pk], "", now) if kind == "list" else function("", pk, now)

        async def acaller(pk, inner=inner, call=call):
            return await call(inner, pk)

        caller = cache.cached(name=f"caller of {kind}", tags=[kind], ignore=["inner", "call"])(
            acaller if kind == "async" else lambda pk, inner=inner, call=call: call(inner, pk)
        )
        subjects[f"{kind}_absorbed"] = lambda cause, pk, now, caller=caller: repeated(caller, pk)
        subjects[f"{kind}_costly"] = lambda cause, pk, now, call=call, costly=costly: call(costly, pk, Slow())
        invalidators[f"{kind}_absorbed"] = lambda pk, kind=kind: cache.invalidate_tag(kind)


class Slow:
    def __cache_key__(self):
        time.sleep(0.01)
        return 0


def repeated(function, pk):
    for _ in range(5):
        if asyncio.iscoroutine(answer := function(pk)):
            loop.run_until_complete(answer)


def add_caches(cause):
    ttl = BRIEF_S if cause == "expired" else 3600
    loaded, kept = (peerage.cache(f"{kind}_{cause}", ttl=ttl) for kind in ("load", "set"))

    def get_or_set(cause, pk, now):
        key = f"{pk} {now}"
        if (kept.get(key) if pk % 2 else kept.get_many([key]).get(key)) is None:
            kept.set(key, result(cause, pk))

    subjects[f"load_{cause}"] = lambda cause, pk, now: loaded.get_or_load(f"{pk} {now}", lambda: result(cause, pk))
    subjects[f"set_{cause}"] = get_or_set
    invalidators.update({f"load_{cause}": lambda pk: loaded.clear(), f"set_{cause}": lambda pk: kept.delete(f"{pk} 0")})


def add_django_views(cause):
    def view(request):
        response = HttpResponse(b"." * (BIG if cause == "evicted" else 100))
        if cause == "not_shared":
            response.set_cookie("visitor", "7")
        return response

    async def aview(request):
        return view(request)

    for kind, function in ("django", view), ("adjango", aview):
        function.__qualname__ = name = f"{kind}_{cause}"
        page = cache_page(BRIEF_S if cause == "expired" else 3600, tags=[name], vary=())(function)
        subjects[name] = lambda cause, pk, now, page=page, name=name: page(requests.get(f"/{name}/{pk}?at={now}"))
        invalidators[name] = lambda pk, name=name: invalidate_tag(name)


def add_responses(cause):
    async def app(scope, receive, send):
        if cause == "not_stored" and scope["path"] != "/uncached":
            raise LookupError(scope["path"])
        body = b"." * (BIG if cause == "evicted" else 100)
        headers = [(b"content-length", b"%d" % len(body))] + [(b"set-cookie", b"visitor=7")] * (cause == "not_shared")
        if scope["path"] != "/uncached":
            headers.append((b"cache-control", b"public, max-age=%d" % (1 if cause == "expired" else 3600)))
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    async def get(path, query):
        scope = {
            "type": "http",
            "method": "GET",
            "path": path,
            "query_string": query.encode(),
            "headers": [(b"host", b"shop")],
        }
        await pages(scope, asyncio.Event().wait, lambda message: asyncio.sleep(0))

    async def ask(cause, pk, now):
        await get("/uncached", f"at={time.time_ns()}")
        await get(f"/{pk}", f"at={now}")

    pages = ResponseCache(app, peerage.cache(f"asgi_{cause}"))
    subjects[f"asgi_{cause}"] = ask
    invalidators[f"asgi_{cause}"] = lambda pk: pages.cache.invalidate_tag(f"/{pk}")


for each in CAUSES:
    add_functions(each), add_caches(each), add_django_views(each), add_responses(each)
add_useless_functions()

if os.environ.get("TEST_CODE") == "new":

    @cache.cached
    def deployed(pk):
        return pk + 1
else:

    @cache.cached
    def deployed(pk):
        return pk


@cache.cached
def large(pk):
    """Its results go in pieces."""
    return bytes(9 << 20)


def call(function, ids):
    for pk in ids:
        globals()[function](pk)


loop = asyncio.new_event_loop()


def ask(*calls):
    """Make each call, given as a name and an id, so that it misses for the cause in its name."""
    for name, pk in calls:
        cause = name.partition("_")[2]
        if cause in ("invalidated", "absorbed"):
            invalidators[name](pk)
        try:
            answer = subjects[name](cause, pk, time.time_ns() if cause == "new" else 0)
            if asyncio.iscoroutine(answer):
                loop.run_until_complete(answer)
        except LookupError:
            assert cause == "not_stored"


def time_runs_by_cpu():
    """Measure runs in CPU time. One wait for the CPU would outweigh the cost of the keys of a few runs."""
    internal("_node.usage").time = types.SimpleNamespace(monotonic=time.thread_time, time=time.time)


def usage(name=""):
    return internal("_monitoring.diagnosis.inquiry").ask_fleet(peers._node, name)


def snapshot():
    return Fleet(peers._node).snapshot()


def main():
    peer_worker.main(
        {"ask": ask, "call": call, "usage": usage, "snapshot": snapshot, "time_runs_by_cpu": time_runs_by_cpu}
    )
