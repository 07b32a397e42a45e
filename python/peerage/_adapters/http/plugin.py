"""Tells the core what the exceptions of libraries mean, and serializes their requests and responses for other workers.

Each client has one module `of_*.py`, behind the interface in `adapters.py`, so the exceptions of an SDK that builds on
such a client need no code here. That module is imported along with its client, because a cached function may fail for
lack of file descriptors, and an import would then fail too.
"""

from __future__ import annotations

import functools
import importlib
import sys
from typing import TYPE_CHECKING, Any

from ..._base.after_import import preload_for
from ..._base.seams import Errors, Fields, Packer
from ..answers import states_a_denial, states_an_answer
from .bodies import Bodies

if TYPE_CHECKING:
    from .adapters import Adapter

CLIENTS = "aiohttp", "httpcore", "httpcore2", "httpx", "httpx2", "requests", "urllib", "urllib3"
# Maps a library's module to our module with its adapters. The adapted classes exist once the former is imported.
ADAPTED = {
    "yarl": "of_aiohttp",
    "httpx": "of_httpx",
    "httpx2": "of_httpx",
    "urllib3": "of_requests",
    "urllib.error": "of_urllib",
}


class ClientErrors(Errors):
    def __init__(self) -> None:
        for library, module in ADAPTED.items():
            preload_for(library, functools.partial(_adapters_in, module))

    def is_answer(self, error: BaseException, /) -> bool:
        return states_an_answer(error)

    def is_denial(self, answer: BaseException, /) -> bool:
        return states_a_denial(answer)

    def may_be_of_client(self, cls: type, /) -> bool:
        return cls.__module__ == "http.client" or cls.__module__.partition(".")[0] in CLIENTS

    def packer(self, may_wait: bool, /) -> Packer:
        return _ClientPacker(may_wait=may_wait)

    def build(self, path: str, fields: Fields, /) -> Any:
        return _adapters()[path].build(fields)


class _ClientPacker(Bodies):
    def pack(self, value: object, holder: BaseException, /) -> tuple[str, Fields] | None:
        for adapter in _adapters().values():
            if adapter.takes(value, holder):
                return adapter.path, adapter.to_fields(value, self)
        return None


def _adapters() -> dict[str, Adapter]:
    """Return the adapters of all imported clients, by the path of their class."""
    modules = [module for library, module in ADAPTED.items() if library in sys.modules]
    return {adapter.path: adapter for module in modules for adapter in _adapters_in(module)}


@functools.cache
def _adapters_in(module: str) -> list[Adapter]:
    adapters: list[Adapter] = importlib.import_module(f".{module}", __package__).ADAPTERS
    return adapters
