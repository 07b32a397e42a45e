"""Tells the errors that peerage may catch from the exceptions that the application raises inside our code.

An *interruption* is an exception that a signal handler raises, as for the time limits of Celery and RQ. It can arrive
on any line and have any class, and it must reach the application. So code on an application's thread never has a plain
`except Exception`, unless it raises the error again. It has one of these:

    except expected() as error:     # a hook: our own work, or our own query, inside a database library
    except expected(Exception):     # a trial of the application's code, such as a `__repr__`, which may raise anything
    with ignoring(OSError):         # the same for `contextlib.suppress`

None of them may enclose the application's own statement.
"""

from __future__ import annotations

import functools
import inspect
import itertools
import signal
import sys
from types import FrameType
from typing import TypeVar, overload

E = TypeVar("E", bound=BaseException)

# An interruption has one of these classes. Code that raises nothing itself can catch them to finish its work.
INTERRUPTIONS = Exception, KeyboardInterrupt, SystemExit

# A hook calls these packages and a DB-API driver. The database layer, which has the hooks, adds its libraries.
called_by_hooks = {*sys.stdlib_module_names, "peerage"}


@overload
def expected() -> tuple[type[Exception], ...]: ...
@overload
def expected(*classes: type[E]) -> tuple[type[E], ...]: ...
def expected(*classes: type[BaseException]) -> tuple[type[BaseException], ...]:
    """Return what an `except` clause needs to catch these classes, but no interruption. Call it in that clause.

    Without arguments, it catches the error classes of the standard library, peerage, the ORM and the driver. So a hook
    also lets through an exception of the application's own that another thread or greenlet has thrown into it."""
    error = sys.exc_info()[1]
    if error is not None and _is_expected(error, classes):
        return (type(error),)
    return ()


class ignoring:  # noqa: N801  (it is used like `contextlib.suppress`)
    """Suppresses the errors that `expected` catches with the same arguments."""

    def __init__(self, *classes: type[BaseException]) -> None:
        self._classes = classes

    def __enter__(self) -> None:
        pass

    def __exit__(self, _class: object, error: BaseException | None, _trace: object) -> bool:
        return error is not None and _is_expected(error, self._classes)


def is_interruption(error: BaseException) -> bool:
    """Return whether a signal handler has raised this exception, or the one that a library has wrapped in it."""
    for each in error, error.__cause__:
        trace = None if each is None else each.__traceback__
        while trace is not None:
            if _is_handler(trace.tb_frame):
                return True
            trace = trace.tb_next
    return False


def is_own_cancellation(error: BaseException) -> bool:
    """Return whether this is a CancelledError in a task that nobody has cancelled, such as that of an awaited future.

    It is a failure of the code that has raised it. Python 3.10 can't tell."""
    asyncio = sys.modules.get("asyncio")
    if asyncio is None or not isinstance(error, asyncio.CancelledError) or asyncio._get_running_loop() is None:
        return False
    task = asyncio.current_task()
    return hasattr(task, "cancelling") and not task.cancelling()


def _is_expected(error: BaseException, classes: tuple[type[BaseException], ...]) -> bool:
    cls: type = type(error)
    if classes:
        fits = isinstance(error, classes)
    else:
        fits = isinstance(error, Exception) and _is_of_hook(cls)
    return fits and not is_interruption(error)


@functools.lru_cache
def _is_of_hook(cls: type) -> bool:
    modules = [
        name
        for base in cls.__mro__
        if base not in Exception.__mro__
        for name in itertools.accumulate(base.__module__.split("."), "{}.{}".format)
    ]
    return any(name in called_by_hooks or hasattr(sys.modules.get(name), "paramstyle") for name in modules)


def _is_handler(frame: FrameType) -> bool:
    """Return whether a frame is that of a signal handler, whose arguments are a number and the interrupted frame."""
    code = frame.f_code
    has_rest = code.co_flags & inspect.CO_VARARGS
    if (code.co_argcount < 2 and not has_rest) or str(frame.f_globals.get("__name__")).startswith("peerage."):
        return False
    variables = frame.f_locals
    try:
        given = [variables[name] for name in code.co_varnames[: code.co_argcount]]
        rest = ()
        if has_rest:
            rest = variables[code.co_varnames[code.co_argcount + code.co_kwonlyargcount]]
    except KeyError:  # the function has deleted its unused arguments
        return any(getattr(signal.getsignal(number), "__code__", None) is code for number in signal.valid_signals())
    return (int, FrameType) in itertools.pairwise(map(type, [*given, *(rest if type(rest) is tuple else ())]))
