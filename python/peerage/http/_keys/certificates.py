"""Reads the certificate of a TLS context, for which the module `ssl` has no getter.

An in-memory TLS server switches to the context, as it would for a virtual host, and presents the certificate to a
client. That handshake takes one to five milliseconds, so tls.py caches the result.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import ssl
from typing import Any

from ..._base.interruptions import expected

# OpenSSL gives these reasons if a server has no certificate.
_NO_CERTIFICATE = {"NO_SHARED_CIPHER", "NO_SUITABLE_SIGNATURE_ALGORITHM"}
BUILTIN_CONTEXT = ssl.SSLContext.__mro__[-2]  # the class in C, which no library patches
_HANDSHAKE_STEPS = 3


def certificate_in(context: ssl.SSLContext) -> bytes | None:
    """Return the digest of a context's own certificate, b"" if it has none, or None if that is unknown."""
    for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:  # some kinds of keys work in only one
        try:
            certificate = _shown_in_handshake(context, version)
        except expected(Exception) as error:
            if getattr(error, "reason", None) not in _NO_CERTIFICATE:
                return None
        else:
            return hashlib.sha256(certificate).digest() if certificate else None
    return b""


def _shown_in_handshake(context: ssl.SSLContext, version: ssl.TLSVersion) -> bytes | None:
    to_server = ssl.MemoryBIO()
    to_client = ssl.MemoryBIO()
    client = _lenient_context(ssl.PROTOCOL_TLS_CLIENT, version).wrap_bio(to_client, to_server, server_hostname="self")
    server = _lenient_context(ssl.PROTOCOL_TLS_SERVER, version).wrap_bio(to_server, to_client, server_side=True)
    vars(server)["virtual_host"] = context
    for end in (client, server) * _HANDSHAKE_STEPS:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    return client.getpeercert(binary_form=True)


@functools.cache
def _lenient_context(protocol: int, version: ssl.TLSVersion) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = version
    context.maximum_version = version
    context.set_ciphers("ALL:!aNULL:@SECLEVEL=0")
    if protocol == ssl.PROTOCOL_TLS_SERVER:
        # gevent's own setter wraps the callback in one that works only for sockets.
        vars(BUILTIN_CONTEXT)["sni_callback"].__set__(context, _choose_virtual_host)
    return context


def _choose_virtual_host(server: Any, _name: object, _context: object) -> None:
    server.context = server.virtual_host
