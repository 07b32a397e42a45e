"""A worker process for tests. It has one node, and reads its commands as lines of JSON from standard input.

It is imported and never runs as __main__, so that its functions have the same names in every process. Each
command runs in a thread of its own, or on the event loop if it is a coroutine function. Answers come in any
order, with the id of their command.
"""

import asyncio
import contextlib
import contextvars
import ctypes
import dataclasses
import datetime
import decimal
import inspect
import itertools
import json
import os
import signal
import sys
import threading
import time
import traceback
import types

import peerage
from peerage import metrics

peers = peerage.Peers.from_env()
cache = peers.cache("tests", ttl=float(os.environ.get("TEST_TTL", "60")))
loads = {}          # key -> how often this process has loaded it
gate = threading.Event()
gate.set()


class Refused(Exception):
    """An error of the application's own."""


def count(key):
    """Count a load, and hold it while the gate is shut."""
    number = loads[key] = loads.get(key, 0) + 1
    gate.wait()
    return number


async def acount(key):
    loads[key] = loads.get(key, 0) + 1
    while not gate.is_set():
        await asyncio.sleep(0.01)


# -- what the application would write --------------------------------------------------------------


@cache.cached("{key}", channel="{key}", ignore=["size", "seconds"])
def plain(key, size=0, seconds=0.0):
    """It runs where it was called."""
    count(key)
    time.sleep(seconds)
    return f"{key} by {os.getpid()}".encode() + b"." * size


@cache.cached("{key}/{size}/{seconds}", channel="{key}", at_owner=True)
def value(key, size=0, seconds=0.0):
    count(key)
    time.sleep(seconds)
    return f"{key} by {os.getpid()}".encode() + b"." * size


@cache.cached("{key}/{seconds}", channel="{key}", timeout=20, at_owner=True)
def hurried(key, seconds=0.0):
    """Its callers have a timeout."""
    count(key)
    time.sleep(seconds)
    return f"{key} by {os.getpid()}"


@cache.cached("{key}/{seconds}", channel="{key}", at_owner=True)
def numbered(key, seconds=0.0):
    """No two loads make the same value."""
    number = count(key)
    time.sleep(seconds)
    return f"{key}#{number} by {os.getpid()}"


@cache.cached("{key}/{size}/{seconds}", channel="{key}", at_owner=True)
async def avalue(key, size=0, seconds=0.0):
    await acount(key)
    await asyncio.sleep(seconds)
    return f"{key} by {os.getpid()}".encode() + b"." * size


@cache.cached("{key}", channel="{key}")
async def page(key):
    count("page " + key)
    return peerage.Loaded({"key": key, "pid": os.getpid()}, also={body.key(key): f"<p>{key}</p>"})


@cache.cached("{key}", channel="{key}")
async def body(key):
    count("body " + key)
    found = await page.lookup(key)
    return f"<p>{found.value['key']}</p>"


@cache.cached("{key}/{seconds}", channel="{key}")
def boom(key, seconds=0.0):
    count(key)
    time.sleep(seconds)
    raise ValueError(f"no {key}")


@cache.cached("{key}/{seconds}", channel="{key}")
async def aboom(key, seconds=0.0):
    count(key)
    await asyncio.sleep(seconds)
    raise Refused(f"no {key}")


@cache.cached("{key}", channel="{key}", ttl=4, early=2.5, at_owner=True)
def hot(key):
    count(key)
    return f"{key}#{loads[key]} by {os.getpid()}"


switches = {"fail": False}


@cache.cached("{key}", channel="{key}", ttl=1, stale=30, at_owner=True)
def aging(key):
    """Its value stays usable for long after the TTL, and a refresh may fail."""
    count(key)
    time.sleep(0.1)
    if switches["fail"]:
        raise ValueError(f"no {key}")
    return f"{key}#{loads[key]} by {os.getpid()}"


@cache.cached("{key}", channel="{key}", ttl=1, stale=300)
def renewed(key):
    """As `aging`, but it runs where it was called."""
    number = count(key)
    return number if number == 1 else peerage.Loaded(number, ttl=300)


of_caller = contextvars.ContextVar("of_caller", default=None)
of_job = contextvars.ContextVar("of_job", default=None)


@contextlib.contextmanager
def job_context():
    token = of_job.set("in its context")
    yield
    of_job.reset(token)


@cache.cached(at_owner=True, around=job_context)
def job(key):
    return [os.getpid(), of_caller.get(), of_job.get()]


@cache.cached(at_owner=True, around=job_context)
async def ajob(key):
    return [os.getpid(), of_caller.get(), of_job.get()]


def thread_of(key):
    return threading.get_ident()


def call_new_function(keys):
    """Only a worker that has called this has the function, as during a rolling deploy. Did this thread run it?"""
    new = cache.cached("{key}", channel="{key}", at_owner=True)(thread_of)
    return [new(key) == threading.get_ident() for key in keys]


class Locked(Exception):
    """It can't be rebuilt elsewhere."""

    def __init__(self):
        self.lock = threading.Lock()


@cache.cached(at_owner=True)
def locked(key):
    count(key)
    raise Locked


@cache.cached("{key}", channel="{key}", negative_ttl=3)
def refused(key):
    count(key)
    raise Refused(f"no {key}")


@cache.cached("{key}", channel="{key}", ttl=3000, jitter=2500)
def uneven(key):
    count(key)
    return key


@cache.cached("{key}", channel="{key}", at_owner=True)
def exits(key):
    count(key)
    raise SystemExit(f"no {key}")


@cache.cached("{key}", channel="{key}", at_owner=True)
async def aexits(key):
    count(key)
    raise SystemExit(f"no {key}")


@cache.cached("{key}", channel="{key}")
def itself(key):
    return itself(key)


@cache.cached("{key}", channel="{key}")
async def aitself(key):
    return await aitself(key)


@cache.cached("{key}", channel="{key}")
def outer(key):
    return inner(key) + b"!"


@cache.cached("{key}", channel="{key}")
def inner(key):
    count("inner " + key)
    return key.encode()


@cache.cached("{file}/{key}", ignore=["seconds"], tags=["file:{file}"])
def number_in(file, key, seconds=0.0):
    """A result that somebody may change at any time."""
    with open(file) as opened:
        found = int(opened.read())
    time.sleep(seconds)
    return found


def clear(tag):
    """Drop the tag, or all of the cache."""
    return (cache.invalidate_tag(tag) if tag else cache.clear())._asdict()


class Thing:
    """A class whose module has another name in each release."""

    def __init__(self, key):
        self.key = key


Thing.__module__ = "things_of_release_" + os.environ.get("TEST_RELEASE", "1")
sys.modules[Thing.__module__] = types.SimpleNamespace(Thing=Thing)
pickles = peers.cache("pickles", ttl=60, pickle=True)


def make_thing(key):
    count(key)
    return Thing(key)


async def amake_thing(key):
    return make_thing(key)


thing = pickles.cached("{key}")(make_thing)
athing = pickles.cached("{key}")(amake_thing)


def load_thing(key):
    return pickles.get_or_load(key, lambda: make_thing(key))


async def aload_thing(key):
    return await pickles.aget_or_load(key, lambda: amake_thing(key))


@dataclasses.dataclass
class Card:
    key: str
    made: datetime.datetime
    parts: list["Card"]


@cache.cached("{key}", channel="{key}")
def card(key) -> Card | None:
    count(key)
    return Card(key, datetime.datetime.now(), [Card("part", datetime.datetime.now(), [])])


@cache.cached("{key}", channel="{key}")
def lock(key):
    """Nobody else can have it."""
    count(key)
    return threading.Lock()


@cache.cached("{key}/{other}", channel="{key}")
def crossing(key, other):
    """To load `key` it needs `other`, and to load `other` it needs `key`."""
    time.sleep(0.1)
    return crossing(other, key)


@cache.cached("{key}/{other}", channel="{key}")
async def acrossing(key, other):
    await asyncio.sleep(0.1)
    return await acrossing(other, key)


def closures_crossing(key, other):
    def closure():
        time.sleep(0.1)
        return closures_crossing(other, key)

    return cache.get_or_load(key, closure)


def crossing_gets(key, other):
    """The same, but get() has no loader for the other key. So this function can finish without it."""
    def closure():
        time.sleep(0.1)
        return [key, cache.get(other)]

    return cache.get_or_load(key, closure)


# -- commands of the tests -------------------------------------------------------------------------


def set_thing(key):
    pickles.set(key, Thing(key))


def get_thing(key):
    found = pickles.get(key)
    return found and found.key


def get_card(key):
    found = card(key)
    assert type(found) is type(found.parts[0]) is Card
    return repr(found)


def get_lock(key):
    with lock(key):
        return lock(key).locked()


async def get_things(way, keys):
    """Ask for all keys at once, by one of the functions above."""
    ask = globals()[way]
    if way.startswith("a"):
        found = await asyncio.gather(*(ask(f"{way} {key}") for key in keys))
    else:
        found = await asyncio.gather(*(asyncio.to_thread(ask, f"{way} {key}") for key in keys))
    return [one.key for one in found]


def run_job(key):
    """As a caller with a context of its own."""
    of_caller.set("set by the caller")
    return job(key)


async def arun_job(key):
    of_caller.set("set by the caller")
    return await ajob(key)


def hit(found):
    value_ = found.value
    if isinstance(value_, bytes):
        value_ = value_[:200].decode()
    return {"value": value_, "tier": found.tier, "age_ms": found.age_ms, "stale": found.stale}


def ttls_ms(name, keys):
    """How long the result for each key lives from now on."""
    function = FUNCTIONS[name]
    for key in keys:
        function(key)
    return [function.lookup(key).ttl_ms for key in keys]


def start():
    peers.start()
    return peers.address


async def astart():
    await peers.astart()
    return peers.address


def close(drain=5.0):
    peers.close(drain)


async def aclose(drain=5.0):
    await peers.aclose(drain)


def members():
    return [m._asdict() for m in peers.members()]


def owner(channel):
    found = peers.owner(channel)
    return found and found.address


def stats():
    return peers.stats()


def scrape():
    return metrics.text(peers)


def state():
    return peers.state


def loaded():
    return loads


FUNCTIONS = {
    f.__name__: f
    for f in (
        plain, value, hurried, numbered, avalue, page, body, boom, aboom, aging, refused, uneven, hot,
        itself, aitself, outer, inner, exits, aexits,
        crossing, acrossing, renewed, locked,
    )
}


def lookup(name, *args, **kwargs):
    return hit(FUNCTIONS[name].lookup(*args, **kwargs))


async def alookup(name, *args, **kwargs):
    return hit(await FUNCTIONS[name].lookup(*args, **kwargs))


async def blocked_lookup(seconds, name, *args):
    """Ask, then block the event loop while the answer comes."""
    task = asyncio.create_task(alookup(name, *args))
    await asyncio.sleep(0)
    time.sleep(seconds)
    return await task


async def aboom_many(keys):
    """Ask for all keys at once. Return each value, or each error with the traceback of its cause."""
    got = await asyncio.gather(*(aboom(key, 0.02) for key in keys), return_exceptions=True)
    return [error(e) if isinstance(e, BaseException) else {"value": e} for e in got]


def invalidate(name, *args):
    return FUNCTIONS[name].invalidate(*args)._asdict()


def get(key):
    found = cache.lookup(key)
    return found and hit(found)


async def aget(key, default):
    return await cache.aget(key, default)


def put(key, given):
    return cache.set(key, given)._asdict()


def put_many(count_, bytes_, ttl):
    """Set `count_` values. Return how many entries there are, and the memory of this process."""
    for i in range(count_):
        cache.set(f"many-{i}", os.urandom(bytes_), ttl=ttl)
    return memory()


def put_sized(keys, bytes_):
    for key in keys:
        cache.set(key, bytes(bytes_))


def put_decimals(keys):
    for key in keys:
        cache.set(key, decimal.Decimal(1))


def load_owned(count_, bytes_):
    """Load so many values of keys that this node owns. Returns the keys."""
    keys = (f"o{n}" for n in itertools.count() if owner_of(f"o{n}") == peers.address)
    found = list(itertools.islice(keys, count_))
    for key in found:
        cache.get_or_load(key, lambda: bytes(bytes_))
    return found


async def get_many(way, keys):
    """The lengths of the values, by key."""
    found = await (cache.aget_many(keys) if way == "loop" else asyncio.to_thread(cache.get_many, keys))
    return {key: len(value) for key, value in found.items()}


async def write_many(way, keys, size=None):
    """Set the keys to values of that size, or delete them."""
    verb, what = ("delete_many", keys) if size is None else ("set_many", dict.fromkeys(keys, b"v" * size))
    write = getattr(cache, "a" + verb)(what) if way == "loop" else asyncio.to_thread(getattr(cache, verb), what)
    return (await write)._asdict()


def raw_key_of(key):
    return cache._names.place(key, None)[0].decode()


async def cancelled_get_many(keys):
    """Cancel it when the questions have left. Returns how many flights remain."""
    task = asyncio.create_task(cache.aget_many(keys))
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    return peers.stats()["flights"]


async def cancelled_sets(times):
    """Cancel each set after it has completed, but before the event loop has seen that."""
    for i in range(times):
        task = asyncio.create_task(cache.aset("k", b"value"))
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    return memory()


def memory():
    with open("/proc/self/statm") as line:
        resident = int(line.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return {"entries": peers.stats()["entries"], "resident": resident}


def owner_of(key):
    return owner(bytes(cache.key(key)))


def delete(key):
    return cache.delete(key)._asdict()


async def aput(key, given):
    return (await cache.aset(key, given))._asdict()


def get_or_load(key, seconds=0.0, timeout=None):
    def closure():
        count(key)
        time.sleep(seconds)
        return f"{key} by {os.getpid()}"

    return cache.get_or_load(key, closure, timeout=timeout)


async def aget_or_load(key, seconds=0.0, timeout=None):
    async def closure():
        count(key)
        await asyncio.sleep(seconds)
        return f"{key} by {os.getpid()}"

    return await cache.aget_or_load(key, closure, timeout=timeout)


async def cancelled(key, after=0.05, seconds=60.0):
    """Ask on the event loop and give up after a while. Was the loader cancelled?"""
    told = []

    async def closure():
        count(key)
        try:
            await asyncio.sleep(seconds)
        except asyncio.CancelledError:
            told.append(True)
            raise
        return "late"

    task = asyncio.create_task(cache.aget_or_load(key, closure))
    await asyncio.sleep(after)
    task.cancel()
    try:
        await task
    except asyncio.CancelledError:
        pass
    until = time.monotonic() + 3
    while not told and time.monotonic() < until:
        await asyncio.sleep(0.01)
    return bool(told)


async def callers(key, patience, seconds):
    """Ask for the key once for each timeout in `patience`, all at once. Return what each caller got."""

    async def closure():
        await acount(key)
        await asyncio.sleep(seconds)
        return f"{key} by {os.getpid()}"

    async def ask(timeout):
        begun = time.monotonic()
        try:
            got = await cache.aget_or_load(key, closure, timeout=timeout)
        except Exception as e:
            got = type(e).__name__
        return got, time.monotonic() - begun

    return await asyncio.gather(*map(ask, patience))


async def many(name, keys, *args):
    """Ask for all keys at once. Returns each answer and how long it took."""

    async def ask(key):
        begun = time.monotonic()
        function = FUNCTIONS[name]
        try:
            if function.definition.is_async:
                got = hit(await function.lookup(key, *args))
            else:
                got = hit(await asyncio.to_thread(function.lookup, key, *args))
        except Exception as e:
            got = error(e)
        return {**got, "seconds": time.monotonic() - begun}

    return await asyncio.gather(*map(ask, keys))


async def give_up(name, keys, after, *args):
    """Ask for all keys, then cancel every question. Returns how many were cancelled."""
    tasks = [asyncio.create_task(FUNCTIONS[name].lookup(key, *args)) for key in keys]
    await asyncio.sleep(after)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    return sum(task.cancelled() for task in tasks)


def owned(count_, prefix):
    """`count_` channels that this node owns."""
    found, i = [], 0
    while len(found) < count_:
        if owner(f"{prefix}-{i}") == peers.address:
            found.append(f"{prefix}-{i}")
        i += 1
    return found


def switch(name, on):
    switches[name] = on


def invalidate_channel(channel):
    return cache.invalidate_channel(channel)._asdict()


def delete_many(keys):
    return cache.delete_many(keys)._asdict()


def come_and_go(times):
    """Other nodes of this process join the fleet and leave it, again and again."""
    for _ in range(times):
        other = peerage.Peers.from_env()
        other.start()
        other.close(0)


def explain(name, *args):
    return peers.explain(FUNCTIONS[name], *args).described()


def has(name, *args):
    """Has this worker the result itself?"""
    return any(one.has for one in peers.explain(FUNCTIONS[name], *args).workers if one.address == peers.address)


def address():
    return peers.address


def counter_add(name, window, key, n):
    return peers.counter(name, window=window).add(key, n)


def counter_total(name, window, key):
    return peers.counter(name, window=window).total(key)


def add_and_close(name, window, key, n):
    """Close at once, before the node has sent the new count."""
    peers.counter(name, window=window).add(key, n)
    peers.close()


def take_many(name, window, key, limit, times):
    """Take once for each of `times` requests, one after the other."""
    counter = peers.counter(name, window=window)
    return [int(counter.take(key, limit)) for _ in range(times)]


async def atake_many(name, window, key, limit, times):
    """The same on the event loop, all at once."""
    counter = peers.counter(name, window=window)
    return [int(t) for t in await asyncio.gather(*(counter.atake(key, limit) for _ in range(times)))]


def count_up(key, times, log):
    """Increment `times` times, and write a byte for each call that has returned: the test may kill this
    process. Returns how many calls raised."""
    returned, raised = open(log, "ab", buffering=0), []
    for _ in range(times):
        try:
            cache.incr(key, initial=0)
            returned.write(b".")
        except peerage.Error as e:
            raised.append(repr(e))
    return raised


def incr(key):
    return cache.incr(key, initial=0)


def add_many(keys):
    """Those that this process has added."""
    return [key for key in keys if cache.add(key, os.getpid())]


def add_each(keys, log):
    """Write down whether this process has added each key: the test may kill it. Returns the errors."""
    done, raised = open(log, "ab", buffering=0), []
    for key in keys:
        try:
            done.write(f"{key} {cache.add(key, os.getpid())}\n".encode())
        except peerage.Error as e:
            raised.append(repr(e))
    return raised


def sum_of(key):
    """While a key moves to a new owner, `get` may find nothing. This waits for the owner."""
    return cache.incr(key, 0)


def remove_many(keys):
    """Those that still had a value when this process deleted them."""
    return [key for key in keys if cache.delete(key).existed]


held = {}


def hold_lease(name, best_effort, wait=None):
    hold = peers.lease(name, best_effort=best_effort).hold(wait=wait)
    epoch = hold.__enter__().epoch
    held[name] = hold
    return epoch


def end_lease(name):
    held.pop(name).__exit__(None, None, None)


codes = peers.once("codes", ttl=600)


def put_codes(number):
    return [codes.put(i) for i in range(number)]


def take_codes(some):
    """A code whose owner does not answer in time may be used up: nobody gets it here."""
    taken = []
    for code in some:
        try:
            taken.append(codes.take(code))
        except peerage.UnreachableError:
            taken.append(None)
    return taken


def shut_gate():
    gate.clear()


def open_gate():
    gate.set()


def hold_gil(fifo):
    """Until the test closes the FIFO: the write does not fit into it, and PyDLL keeps the GIL during a call."""
    with open(fifo, "wb") as file:
        ctypes.PyDLL(None).write(file.fileno(), bytes(1 << 21), 1 << 21)


def fork(name, *args):
    """Ask for a key in a forked child. Return what it got and its exit status."""
    reading, writing = os.pipe()
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            before = peers.state
            found = hit(FUNCTIONS[name].lookup(*args))
            said = {"pid": os.getpid(), "state_before": before, "hit": found,
                    "address": peers.address, "members": len(peers.members())}
            peers.close(0)
            status = 0
        except BaseException:
            said = {"error": traceback.format_exc()}
        os.write(writing, json.dumps(said).encode())
        os._exit(status)
    os.close(writing)
    with os.fdopen(reading) as pipe:
        said = json.loads(pipe.read())
    return {**said, "status": os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])}


def fork_idle():
    """Fork a child that exits without having used the layer. Return its exit status."""
    pid = os.fork()
    if pid == 0:
        import atexit

        atexit._run_exitfuncs()
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def descriptors():
    return len(os.listdir("/proc/self/fd"))


# -- the protocol ----------------------------------------------------------------------------------


def error(e):
    cause = e.__cause__
    return {
        "error": type(e).__name__, "text": str(e), "type_name": getattr(e, "type_name", None),
        "object": id(e), "cause": f"{type(cause).__name__}: {cause}" if cause else None,
    }


def say(**said):
    with say.lock:
        sys.stdout.write(json.dumps(said) + "\n")
        sys.stdout.flush()


say.lock = threading.Lock()


def answer(asked, function):
    try:
        say(id=asked, value=function())
    except BaseException as e:
        say(id=asked, **error(e))


def main(more=()):
    """`more`: further commands by name."""
    commands = {**globals(), **dict(more)}
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="loop", daemon=True).start()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    say(id=0, value=os.getpid())
    for line in sys.stdin:
        question = json.loads(line)
        function = commands[question["do"]]
        args, kwargs = question.get("args", ()), question.get("kwargs", {})
        if inspect.iscoroutinefunction(function) and not hasattr(function, "definition"):
            future = asyncio.run_coroutine_threadsafe(function(*args, **kwargs), loop)
            future.add_done_callback(lambda f, n=question["id"]: answer(n, f.result))
        else:
            threading.Thread(
                target=answer, daemon=True,
                args=(question["id"], lambda f=function, a=args, k=kwargs: f(*a, **k)),
            ).start()
