"""The loads that other nodes ask this process for: functions with `at_owner=True`, found by their names."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from .._base import checks, greenlets
from .._errors import errors
from .._native import Load, Node
from .._keys.keys import without_versions
from .usage import Usage


class RegisteredTerms(Protocol):
    """What the registry needs of a function's options."""

    early_ms: int
    function_name: str
    usage: Usage


class Registered(Protocol):
    """A decorated function, as the registry sees it."""

    function: Callable[..., Any]
    origin: tuple[str, str]     # its module and name
    name: str
    loader: bytes
    spelt_loader: bytes
    is_async: bool

    @property
    def terms(self) -> RegisteredTerms: ...

    def job_of(self, load: Load, is_task: bool) -> Callable[[], Any]: ...


class Registry:
    """The decorated functions of this process, by the names that stand in their keys."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._functions: dict[bytes, Registered] = {}
        self._versions: dict[bytes, set[bytes]] = {}

    def add(self, prefix: bytes, function: Registered) -> None:
        old = self._functions.get(prefix)
        if old is not None and old.origin != function.origin:
            raise ValueError(
                f"there are two functions named {checks.shown(function.name)} in one cache; use name= to tell them apart")
        self._functions[prefix] = function
        self._versions.setdefault(without_versions(prefix), set()).add(prefix)
        self._tell(function)

    def _tell(self, function: Registered) -> None:
        for loader in filter(None, (function.loader, function.spelt_loader)):
            # With gevent, the event loop gets all loads, and a thread none.
            self._node.register(loader, function.is_async or greenlets.are_used(), function.terms.early_ms)

    def tell_all(self) -> None:
        """The native node is a new one and knows none of them."""
        for function in self._functions.values():
            self._tell(function)

    def prefixes_like(self, prefix: bytes) -> list[bytes]:
        """Those of all versions of this function and its cache."""
        return sorted(self._versions.get(without_versions(prefix), ()))

    def by_prefix(self) -> dict[bytes, Registered]:
        return dict(self._functions)

    def names(self) -> list[str]:
        return [function.name for function in self._functions.values()]

    def named(self, name: str) -> Any:
        """The function with this `name=`, or of this module and name."""
        found = (f for f in list(self._functions.values()) if name in (f.name, ".".join(f.origin)))
        return next(found, None)

    def find(self, key: bytes) -> Registered | None:
        """The function that a key belongs to."""
        return self._functions.get(key.rpartition(b":")[0])

    def report_given_up(self, loader: bytes) -> None:
        """Say in the log and in `explain` that the engine has given up a run (native/core/cache/loads.c)."""
        if (function := self._functions.get(loader.removesuffix(b"="))) is not None:
            usage = function.terms.usage
            usage.report(f"{usage.label}() was given up after eight times its load_timeout, so that run "
                         "stores no result. Set load_timeout= above its longest run, or find out why it hangs")

    def serve(self, load: Load, is_task: bool = False) -> Any:
        """Run the call that another node asks for, or start it as a task and return that. If the call can't be made,
        the load fails."""
        name = "a function with at_owner=True"
        try:
            function = self._functions[load.loader.removesuffix(b"=")]
            name = function.terms.function_name
            job = function.job_of(load, is_task)
        except Exception as error:
            return fail_before_run(self._node, load, name, error)
        return job()


def log_if_hidden(node: Node, load_id: int, function_name: str, error: BaseException) -> None:
    """Log the failure of a load that has no caller of its own, if a stored result hides it. Call it before `fail`."""
    if node.hides_failure(load_id):
        errors.log_hidden(function_name, error)


def fail_before_run(node: Node, load: Load, function_name: str, error: BaseException) -> None:
    """End a load whose function could not be called, or its callers would wait in vain."""
    try:
        log_if_hidden(node, load.load_id, function_name, error)
    finally:
        node.fail(load.load_id, errors.encode(error), errors.Original(error), 0)
