"""An application for every server, which a test can hold up in its boot or in a request.

BOOT says where it reads the cache and waits for the file `booted`: at "import", or in the "startup" of its lifespan.
A waiting worker makes the file `booting-PID`. With BOOT_RUNS_LOOP, the worker first runs its event loop for a while.
A request or task makes the file `busy`, and never ends. LATE_SIGNAL reaches a worker as it exits.
"""

import asyncio
import atexit
import ctypes
import os
import subprocess
import sys
import time
from pathlib import Path

import peerage

sessions = peerage.cache("sessions", ttl="1h", copies=False)


def boot(place):
    if os.environ.get("BOOT") == place:
        sessions.get("feature flags")
        if "BOOT_RUNS_LOOP" in os.environ:
            asyncio.get_event_loop().run_until_complete(asyncio.sleep(1.2))
        Path(f"booting-{os.getpid()}").touch()
        while not Path("booted").exists():
            time.sleep(0.05)


def await_signal_in_c(name):
    """Get a signal while no handler of Python can run, as in a call of a database's driver."""
    libc, mutex = ctypes.CDLL(None), ctypes.create_string_buffer(64)
    libc.pthread_mutex_lock(mutex)
    subprocess.Popen(["sh", "-c", f"kill -s {name.removeprefix('SIG')} {os.getpid()}"])
    libc.pthread_mutex_lock(mutex)


def export():
    Path("busy").touch()
    while True:
        time.sleep(1)


async def export_async(path):
    if path == "/blocking":
        export()
    await asyncio.to_thread(export)


def wsgi(environ, start_response):
    if environ["PATH_INFO"] == "/computing":
        ctypes.PyDLL(None).system(b"touch busy; exec sleep 600")  # it keeps the GIL
    export()


async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await export_async(scope["path"])
    await receive()
    await asyncio.to_thread(boot, "startup")
    await send({"type": "lifespan.startup.complete"})
    await receive()
    await send({"type": "lifespan.shutdown.complete"})


async def aiohttp_app():
    from aiohttp import web

    async def respond(request):
        await export_async(request.path)

    app = web.Application()
    app.on_startup.append(lambda app: asyncio.to_thread(boot, "startup"))
    app.router.add_get("/{path}", respond)
    return app


def run_aiohttp(port):
    from aiohttp import web

    web.run_app(aiohttp_app(), host="127.0.0.1", port=port, shutdown_timeout=20)


def run_hypercorn(port):
    import hypercorn.asyncio

    config = hypercorn.Config.from_mapping(bind=[f"127.0.0.1:{port}"], graceful_timeout=1)
    asyncio.run(hypercorn.asyncio.serve(asgi, config))


if "celery" in sys.modules:
    import queues
    from celery.signals import worker_process_init

    from peerage.integrations.celery import connect

    connect()
    worker_process_init.connect(lambda **_: boot("startup"), weak=False)
    app = queues.application(Path.cwd())
    app.task(export, name="export")

if "LATE_SIGNAL" in os.environ:
    atexit.register(await_signal_in_c, os.environ["LATE_SIGNAL"])

boot("import")
