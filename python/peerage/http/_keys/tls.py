"""What TLS adds to a route: the client certificate, the verification options, and the trusted authorities (CAs).

A context is read once, and a patch of `load_cert_chain` reports each later certificate. An open connection keeps its
original certificate. So a pool's route is private once the certificate has changed, or while the pool has a connection
that predates our reading. A context only ever gains CAs, so a cached CA list is safe for a hit. The list is checked
again before a response is stored, since OpenSSL loads the CAs of a directory only during a handshake.
"""

from __future__ import annotations

import functools
import hashlib
import os
import ssl
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from ..._base import patches
from ..._base.interruptions import expected, ignoring
from .._model.routes import Route
from .certificates import BUILTIN_CONTEXT, certificate_in

PATCH = "python.tls"
CHANGED = "its certificate has changed, and open connections may have the earlier one"
EARLIER = "it has a connection that is older than its shield, and may have another certificate"
UNREADABLE = "peerage can't read the certificate or the trusted authorities of its TLS context"
_PLAIN_CONTEXTS = {"ssl", "gevent.ssl"}  # the modules whose contexts hold their certificate themselves
_FILES_REMEMBERED = 64
_ROUTES_REMEMBERED = 256
_get_verify_mode = vars(BUILTIN_CONTEXT)["verify_mode"].__get__
_get_verify_flags = vars(BUILTIN_CONTEXT)["verify_flags"].__get__


class Reading:
    """What we know of one TLS context. A digest is None if it can't be read."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self.certificate = certificate_in(context)
        self.had_none = False  # the context was seen without a certificate, before it got one
        self.had_another = False  # the context was seen with a different certificate
        self.loads: list[None] = []  # an item for each running `load_cert_chain`
        self.authorities: bytes | None = None
        self.loaded_files: set[object] = set()  # the CAs that `load_authorities` has loaded into the context
        # For each pool, its connections that are older than this reading.
        self.earlier: weakref.WeakKeyDictionary[Any, weakref.WeakSet[Any]] = weakref.WeakKeyDictionary()
        self._counts: object = None
        self.update_authorities(context)

    def update_certificate(self, context: ssl.SSLContext) -> None:
        certificate = certificate_in(context)
        if certificate != self.certificate:
            self.had_none |= self.certificate == b""
            self.had_another |= self.certificate != b""
            self.certificate = certificate

    def update_authorities(self, context: ssl.SSLContext) -> None:
        counts = context.cert_store_stats()
        if counts == self._counts:
            return
        listed = context.get_ca_certs(binary_form=True)  # this omits trusted certificates that are not CAs
        digest = hashlib.sha256(b"".join(sorted(listed))).digest()
        self.authorities = digest if counts["x509"] == counts["x509_ca"] and not counts["crl"] else None
        self._counts = counts


_readings: weakref.WeakKeyDictionary[Any, Reading] = weakref.WeakKeyDictionary()


def hook_contexts(module: Any, patch: patches.Changes) -> None:
    """Read a context's certificate again whenever one is loaded into it."""

    def noting(load: Callable[..., Any]) -> Callable[..., Any]:
        def load_cert_chain(context: Any, *arguments: Any, **options: Any) -> Any:
            earlier = _readings.get(context)
            loads = [] if earlier is None else earlier.loads
            loads.append(None)
            try:
                return load(context, *arguments, **options)
            finally:
                if (reading := _readings.get(context)) is not None:  # another thread may have made it meanwhile
                    reading.update_certificate(context)
                loads.pop()

        return functools.wraps(load)(load_cert_chain)

    patch.wrap(module.SSLContext.__mro__[-3], "load_cert_chain", noting)  # gevent and truststore put a subclass there


def read_context(context: Any, *, anew: bool = False) -> Reading | None:
    """Return what is known of a context, or None if its class is unsupported. `anew` reads its CAs again."""
    is_truststore = type(context).__module__.startswith("truststore")
    plain: Any = getattr(context, "_ctx", None) if is_truststore else context
    if type(plain).__module__ not in _PLAIN_CONTEXTS or PATCH not in patches.installed:
        return None
    reading = _readings.get(plain)
    if reading is None:
        if is_truststore:  # truststore loads the system's CAs only when it begins a connection
            with ignoring(OSError, ValueError):
                context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="self")
        return _readings.setdefault(plain, Reading(plain))
    if reading.loads:
        reading.update_certificate(plain)
    if anew:
        reading.update_authorities(plain)
    return reading


def with_context(
    route: Route, context: Any, pool: object, connections: Callable[[], Iterable[object]], *, anew: bool
) -> Route:
    """Return a route with what a context adds to it, for a pool that may send over any of its `connections`."""
    reading = read_context(context, anew=anew)
    if reading is None or reading.certificate is None:
        return route.private_to(pool, UNREADABLE)
    if type(context).__module__ in _PLAIN_CONTEXTS:  # the properties of `ssl` would create enum members
        checks = _get_verify_mode(context), context.check_hostname, _get_verify_flags(context)
    else:
        checks = int(context.verify_mode), context.check_hostname, int(context.verify_flags)
    verifies = checks[0] != 0
    route = _with_checks(route, type(context).__module__, checks, reading.certificate, reading.authorities)
    if verifies and reading.authorities is None:
        return route.private_to(pool, UNREADABLE)
    if reading.had_none or reading.had_another:
        return route.private_to(pool, CHANGED)
    if reading.certificate and _has_earlier_connection(reading, pool, connections):
        return route.private_to(pool, EARLIER)
    return route


@functools.lru_cache(_ROUTES_REMEMBERED)
def _with_checks(
    route: Route, module: str, checks: tuple[int, bool, int], certificate: bytes, authorities: bytes | None
) -> Route:
    verify_mode, *others = checks
    verified = verify_mode != ssl.CERT_NONE and (module, *others, authorities)
    return route.adding(verified)._replace(certificate=route.certificate + certificate)


def _has_earlier_connection(reading: Reading, pool: object, connections: Callable[[], Iterable[object]]) -> bool:
    earlier = reading.earlier.get(pool)
    if earlier is None:
        earlier = reading.earlier.setdefault(pool, weakref.WeakSet(connections()))
    return bool(earlier) and any(connection in earlier for connection in connections())


def load_authorities(context: Any, reading: Reading, file: Any, directory: Any, text: Any) -> None:
    """Load the CAs that the HTTP library is about to load into a context, so that the route does not change later."""
    given = read_authorities(file, directory), text
    if (file or directory or text) and given not in reading.loaded_files:
        with ignoring(OSError, TypeError, ValueError):  # the library says what is wrong
            context.load_verify_locations(file, directory, text)
        read_context(context, anew=True)
        reading.loaded_files.add(given)


def read_files(*paths: Any) -> bytes:
    """Return the digest of some files. If a file can't be read, return random bytes, which match no other digest.

    The key has the content and not the path, because two hosts may give one path to two users."""
    digest = hashlib.sha256()
    try:
        for path in filter(None, paths):
            with open(os.fspath(path), "rb") as file:
                digest.update(file.read())
    except expected(OSError, TypeError, ValueError):  # the library says what is wrong
        return os.urandom(16)
    return digest.digest()


def read_authorities(file: Any, directory: Any) -> tuple[bytes, ...]:
    """Return the digests of a file and a directory of authorities. Each is read again only after it has changed."""
    digests = []
    for path in filter(None, (file, directory)):
        try:
            status = os.stat(path)
            digests.append(_digest_of(os.fspath(path), (status.st_ino, status.st_size, status.st_ctime_ns)))
        except expected(OSError, TypeError, ValueError):
            digests.append(os.urandom(16))
    return tuple(digests)


def read_default_authorities() -> tuple[object, ...]:
    """Return a value that identifies the CAs of the default context, which the library creates for each connection."""
    paths = ssl.get_default_verify_paths()
    return ssl.SSLContext.__module__, read_authorities(paths.cafile, paths.capath)


@functools.lru_cache(_FILES_REMEMBERED)
def _digest_of(path: str, _version: object) -> bytes:
    if not os.path.isdir(path):
        return read_files(path)
    inside = [os.path.join(path, name) for name in sorted(os.listdir(path))]
    return read_files(*(each for each in inside if os.path.isfile(each) and os.access(each, os.R_OK)))
