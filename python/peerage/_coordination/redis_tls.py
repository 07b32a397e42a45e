"""Makes redis-py 5 and 6 set up TLS as the engine and later versions of redis-py do.

They can't trust an intermediate authority, 5 does not verify the name, and its first releases lack some options.
"""

from __future__ import annotations

import socket
import ssl
from typing import Any, cast

import redis


class TlsConnection(redis.SSLConnection):
    def __init__(
        self,
        ssl_check_hostname: bool = True,
        ssl_min_version: int | None = None,
        ssl_ciphers: str | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.check_hostname = ssl_check_hostname and self.cert_reqs != ssl.CERT_NONE
        self.ssl_min_version = ssl_min_version
        self.ssl_ciphers = ssl_ciphers

    def _connect(self) -> Any:
        if self.ssl_validate_ocsp or self.ssl_validate_ocsp_stapled:  # only redis-py can check OCSP
            return cast(Any, super())._connect()
        context = self._make_context()
        plain: socket.socket = cast(Any, redis.Connection)._connect(self)
        with plain:  # the TLS socket takes over the descriptor
            return context.wrap_socket(plain, server_hostname=self.host)

    def _make_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context()
        context.check_hostname = self.check_hostname
        context.verify_mode = self.cert_reqs
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if self.ca_certs or self.ca_path or self.ca_data:
            context.load_verify_locations(self.ca_certs, self.ca_path, self.ca_data)
        if self.certfile:
            context.load_cert_chain(self.certfile, self.keyfile, self.certificate_password or "")
        if self.ssl_min_version:
            context.minimum_version = ssl.TLSVersion(self.ssl_min_version)
        if self.ssl_ciphers:
            context.set_ciphers(self.ssl_ciphers)
        return context
