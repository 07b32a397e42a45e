"""Runs at Python's startup if PEER_UPSTREAMS is set, and loads `peerage/http/_file`, which applies that variable.

`peerage.pth` calls it up to Python 3.14. From 3.15 on, `peerage.start` does (PEP 829), even if the variable is unset.

Every child process inherits that variable, and importing peerage takes a hundred times as long as this module. So this
module lies outside the package, and imports the package only after the program has imported an HTTP library.

The first process validates the file that the variable names, and leaves its text in the environment. Each of its
descendants can fall back on that text, whether it was forked or executed.
"""

from __future__ import annotations

import _thread
import os
import sys

TYPE_CHECKING = False  # importing `typing` would take longer than all the rest
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import ModuleType
    from typing import Any, NoReturn

VARIABLE = "PEER_UPSTREAMS"
OBSERVE = "observe"
CHECKED = b"_PEERAGE_CHECKED_UPSTREAMS"  # the file's path, a line break, and its text
WRONG_FILE = 2  # the exit status

COVERED = "aiohttp", "botocore.auth", "curl_cffi", "httpcore", "httpcore2", "urllib.request", "urllib3"
UNCOVERED = {
    "grpc": "gRPC",
    "httplib2": "httplib2",
    "osgeo": "GDAL",
    "pycurl": "pycurl",
    "rasterio": "GDAL",
    "tornado.simple_httpclient": "Tornado",
    "twisted.web.client": "Twisted",
}
_AWAITED = {*COVERED, *UNCOVERED, "httpx", "peerage.http", "tornado.httpserver"}


def begin() -> None:
    """Validate the file unless an ancestor process has done so, and hook the import of the first HTTP library."""
    source = os.environ.get(VARIABLE, "").strip()
    if not source or _Finder.source:  # a virtual environment runs its .pth files twice
        return
    if _is_own_command():  # the command sends no request, and must work when the file is invalid
        return
    if source.lower() == OBSERVE:
        source = OBSERVE
        first_text = "observe = true"
    else:
        source = os.path.abspath(os.path.expanduser(source))
        os.environ[VARIABLE] = source  # the program may change its directory before it starts a worker
        first_text = _first_text(source)
    _Finder.source = source
    _Finder.first_text = first_text
    sys.meta_path.insert(0, _Finder)
    if not _AWAITED.isdisjoint(sys.modules):
        _load()


def _is_own_command() -> bool:
    """Return whether this process runs the command `peerage`, as a script or with `-m`."""
    arguments = getattr(sys, "argv", None) or [""]  # an embedded Python may have none
    if arguments[0] != "-m":
        return os.path.basename(arguments[0]) == "peerage"
    word = sys.orig_argv[-len(arguments)]  # the module's name, which may be joined to options, as in -Impeerage
    return (word.partition("m")[2] if word.startswith("-") else word) == "peerage"


def _first_text(path: str) -> str:
    start = os.fsencode(path) + b"\n"
    if not os.environb.get(CHECKED, b"").startswith(start):
        os.environb[CHECKED] = start + _check_in_child(path)
    return os.environb[CHECKED].removeprefix(start).decode()


def _check_in_child(path: str) -> bytes:
    """Check the file in a forked child, and return its text. If the file is invalid, exit this process.

    Raising would not do, because Python only prints an exception from a .pth file, and then runs the program.
    """
    reader, writer = os.pipe()
    child = os.fork()
    if not child:
        _check(path, writer)
    os.close(writer)
    with open(reader, "rb") as pipe:
        answer = pipe.read()
    try:
        os.waitpid(child, 0)
    except ChildProcessError:  # SIGCHLD is ignored
        pass
    if not answer:
        os._exit(WRONG_FILE)
    return answer[1:]


def _check(path: str, writer: int) -> NoReturn:
    """Validate the file, and exit. Write "+" and its text to the pipe if it is valid, or else print the error."""
    try:
        del os.environ[VARIABLE]  # any Python that starts during the check would check the file again
        from peerage.http._file import applying

        text = applying.check(path)
        with open(writer, "wb") as pipe:
            pipe.write(b"+" + text.encode())
    except BaseException as error:
        print(f"peerage: {error}", file=sys.stderr, flush=True)
    finally:
        os._exit(0)


def _load() -> None:
    if _Finder.is_done:
        return
    _Finder.is_done = True
    try:
        from peerage.http._file import applying

        applying.load(None if _Finder.source == OBSERVE else _Finder.source, _Finder.first_text)
    except Exception as error:  # the program's own import must not fail
        print(f"peerage: {VARIABLE} has no effect in the process {os.getpid()}: {error}", file=sys.stderr)


class _Finder:
    """An import hook that lets the other finders locate each module of `_AWAITED`, and then wraps its loader.

    The import hooks of tracing libraries may call this finder again during that search.
    """

    source = ""
    first_text = ""
    is_done = False
    _searches: set[tuple[int, str]] = set()  # the running searches, by thread and module

    @classmethod
    def find_spec(cls, name: str, _path: object = None, _target: object = None, /) -> ModuleSpec | None:
        if cls.is_done or name not in _AWAITED or (search := (_thread.get_ident(), name)) in cls._searches:
            return None
        import importlib.util

        cls._searches.add(search)
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            cls._searches.discard(search)
        if spec is not None and hasattr(spec.loader, "exec_module"):
            spec.loader = _Loader(spec.loader)
        found: ModuleSpec | None = spec
        return found


class _Loader:
    """Stands in for a module's loader until the module is executed."""

    _running: set[str] = set()  # aiohttp imports urllib.request, and can't be patched while it is half imported

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        spec: Any = module.__spec__
        if spec.loader is self:
            spec.loader = self._loader
            module.__loader__ = self._loader
        self._running.add(spec.name)
        try:
            self._loader.exec_module(module)
        except BaseException:
            # Python is about to remove the failed module too, and the program may continue with another library.
            sys.modules.pop(spec.name, None)
            raise
        finally:
            self._running.discard(spec.name)
            if not self._running:
                _load()
