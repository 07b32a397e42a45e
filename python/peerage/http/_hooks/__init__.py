"""One hook at the lowest layer of each HTTP library, where a request has all that its upstream will see.

A hook is installed once its library is imported, and is never taken out, because a tracer may have wrapped it since.
Each file gets its library's module as an argument, and imports none.
"""

from __future__ import annotations

import functools
import importlib
import sys
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from ..._base import patches
from ..._base.after_import import after_import
from ..._native import UnsupportedError
from .._keys import aws_signatures, tls
from . import aiohttp, curl_cffi, httpx_pools, mocks, urllib, urllib3


class Hook(NamedTuple):
    patch: str  # the hook's name in the catalog of patches
    apply: Callable[[Any, patches.Changes], None]
    classes: tuple[str, ...]  # the classes whose methods the hook replaces


_HOOKS = {
    "ssl": Hook("python.tls", tls.hook_contexts, ("SSLContext",)),
    "httpcore": Hook("httpcore.requests", httpx_pools.hook, ("ConnectionPool", "AsyncConnectionPool")),
    "httpcore2": Hook("httpcore2.requests", httpx_pools.hook, ("ConnectionPool", "AsyncConnectionPool")),
    "urllib3": Hook("urllib3.requests", urllib3.hook, ("HTTPConnectionPool", "HTTPSConnectionPool")),
    "urllib.request": Hook("python.urllib", urllib.hook, ("AbstractHTTPHandler",)),
    "aiohttp": Hook("aiohttp.requests", aiohttp.hook, ("ClientSession",)),
    "curl_cffi": Hook("curl_cffi.requests", curl_cffi.hook, ("Curl", "AsyncCurl")),
    "botocore.auth": Hook("botocore.signatures", aws_signatures.hook_signer, ("SigV4Auth",)),
}
ALL = tuple(_HOOKS)


def install(modules: Iterable[str]) -> None:
    """Hook each of these modules, now or when it is imported."""
    for name in modules:
        after_import(name, functools.partial(_install, name))


def require(name: str) -> None:
    """Hook the module below a client that is about to be shielded, or raise UnsupportedError."""
    importlib.import_module(name)
    install(["ssl", name])
    patch = _HOOKS[name].patch
    if patch in patches.failures:
        raise UnsupportedError(
            f"shield() can't work with this version of {name} ({patches.failures[patch]}). It works from httpx 0.25.2, "
            "httpx2 2.0 and urllib3 1.26 on"
        )


def _install(name: str) -> None:
    hook = _HOOKS[name]

    def retry() -> None:
        patches.failures.pop(hook.patch, None)
        _install(name)

    with mocks.lock:
        mocks.notice_ends()
        if hook.patch in patches.failures or hook.patch in patches.installed:
            return
        with patches.install(hook.patch, changes=mocks.LastingChanges(hook.patch, retry)) as patch:
            hook.apply(mocks.with_real_classes(sys.modules[name], hook.classes), patch)
