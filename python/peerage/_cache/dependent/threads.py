"""Propagates the current run to the threads, pool jobs and greenlets that the run starts.

A task inherits its creator's context, which holds the run. Threads and greenlets don't, so they get just the run.
"""

from __future__ import annotations

import contextvars
import functools
import sys
import threading
from collections.abc import Callable
from typing import Any

from ..._base.greenlets import restore
from ..._base.patches import failures, install, shaped_like
from ..._native import collecting
from . import runs

THREADS = "python.dependent_threads"
GREENLETS = "gevent.dependent_greenlets"


def follow() -> None:
    """Install the patches that are missing."""
    _follow_threads()
    if "gevent" in sys.modules:
        _follow_greenlets()


def obstacle() -> str:
    """Return why some results that a run uses may be untracked, or an empty string."""
    for patch in THREADS, GREENLETS:
        if patch in failures:
            return f"the patch {patch} has failed, so some results that it uses may be untracked"
    return ""


@functools.cache
def _follow_threads() -> None:
    with install("python.dependent_threads") as patch:
        from concurrent.futures import ThreadPoolExecutor

        patch.wrap(threading.Thread, "start", _starting)
        patch.wrap(ThreadPoolExecutor, "submit", _submitting)


@functools.cache
def _follow_greenlets() -> None:
    with install("gevent.dependent_greenlets") as patch:
        from gevent import Greenlet, threadpool  # type: ignore[import-untyped]

        patch.wrap(threadpool.ThreadPool, "spawn", _submitting)
        Greenlet.add_spawn_callback(_note_spawn)


def _within(run: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    token = collecting.set(run)
    try:
        return function(*args, **kwargs)
    finally:
        restore(token)


def _starting(start: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(start)
    def start_within(thread: threading.Thread, /, *args: Any, **kwargs: Any) -> None:
        run = runs.current()
        if run is not None and thread.ident is None:
            target = thread.run

            def run_within(*given: Any, **named: Any) -> Any:
                vars(thread).pop("run", None)  # the wrapper forms a reference cycle with the thread
                return _within(run, target, *given, **named)

            vars(thread)["run"] = shaped_like(target, run_within)
        start(thread, *args, **kwargs)

    return start_within


def _submitting(submit: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(submit)
    def submit_within(pool: Any, /, *args: Any, **kwargs: Any) -> Any:
        # Work for another interpreter is pickled, so it can't be wrapped.
        if not args or (run := runs.current()) is None or type(pool).__name__ == "InterpreterPoolExecutor":
            return submit(pool, *args, **kwargs)
        return submit(pool, functools.partial(_within, run, args[0]), *args[1:], **kwargs)

    return submit_within


def _note_spawn(greenlet: Any) -> None:
    if (run := runs.current()) is not None:
        if greenlet.gr_context is None:
            context = contextvars.Context()
        else:
            context = greenlet.gr_context.copy()
        context.run(collecting.set, run)
        greenlet.gr_context = context
