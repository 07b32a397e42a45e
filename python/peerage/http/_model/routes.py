"""The route of a request: what its connection adds below HTTP, such as a client certificate or a proxy.

An upstream's response may depend on the route, as it may on a header, so the route is part of the key. A route can be
uncertain in two ways, and the option `identity` overrides both:

    private   we can't compare it with another pool's, so its responses stay with its own pool
    hidden    foreign code sends the request and may add anything, so nothing is cached
"""

from __future__ import annotations

import functools
import ipaddress
import os
import socket
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

_REMEMBERED = 256
_HARMLESS_METHODS = {"__init__", "__del__", "__repr__", "__str__", "__annotate_func__", "close"}

_tokens: weakref.WeakKeyDictionary[Any, bytes] = weakref.WeakKeyDictionary()


class Route(NamedTuple):
    """The parts of a route. `certificate` and `others` have a `repr` that is the same in all workers."""

    others: tuple[object, ...]  # the library, the proxy, the checks of TLS and the trusted authorities
    certificate: bytes = b""  # a digest
    is_local: bool = False  # a Unix socket or a local proxy leads to another upstream on each host
    hidden_by: str = ""  # the name of the foreign class that hides the route
    token: bytes = b""  # random, if the route is private
    private_because: str = ""  # for the log

    def adding(self, *others: object) -> Route:
        return self._replace(others=(*self.others, *others))

    def private_to(self, pool: object, because: str) -> Route:
        token = _tokens.get(pool) or _tokens.setdefault(pool, os.urandom(16))
        return self._replace(token=token, private_because=because)


@functools.lru_cache(_REMEMBERED)
def is_local(host: str) -> bool:
    """Return whether a host, with or without a port, means another machine or network on each of our hosts."""
    if host.startswith("["):
        name = host[1:].partition("]")[0]
    else:
        name = host if host.count(":") > 1 else host.partition(":")[0]
    try:
        # This also reads short forms such as "127.1".
        address: Any = ipaddress.ip_address(name if ":" in name else socket.inet_aton(name))
    except (OSError, ValueError):
        return name.rstrip(".").rpartition(".")[2] == "localhost"
    address = getattr(address, "ipv4_mapped", None) or address
    return bool(address.is_loopback or address.is_link_local or address.is_unspecified)


def _foreign_name(cls: Any, packages: tuple[str, ...], unused: str = "") -> str:
    """Return a class's name if it may connect or send differently from the classes of these packages, or else "".

    A subclass is judged by the methods that it defines, except those whose names contain the text in `unused`."""
    own = [each for each in cls.__mro__ if each.__module__.partition(".")[0] in packages]
    if not own:
        return str(cls.__qualname__)
    inherited = {base for each in own for base in each.__mro__}
    for each in cls.__mro__:
        methods = {name for name, value in vars(each).items() if callable(value) or isinstance(value, property)}
        if each not in inherited and any(not unused or unused not in name for name in methods - _HARMLESS_METHODS):
            return str(cls.__qualname__)
    return ""


foreign_name: Callable[..., str] = functools.lru_cache(_REMEMBERED)(_foreign_name)
