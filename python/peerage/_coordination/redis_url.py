"""Turns a Redis URL into options of redis-py. The engine's parser reads it, so a URL means the same everywhere."""

from __future__ import annotations

import contextlib
import os
import re
from typing import Any
from urllib.parse import unquote, urlsplit

from .. import _native

Address = tuple[str, int]
# Matches a URL with an unescaped / or ? in its password, a piece of which would be taken for the address.
_UNESCAPED_PASSWORD = re.compile(r"[^/]*//[^/?]*(/[^?]*|[^?]*\?[^=]*)@")
_INTERMEDIATES = "ssl_include_verify_flags=VERIFY_X509_PARTIAL_CHAIN"  # the engine trusts intermediates too
_SENTINEL_PORT = 26379
_SENTINEL_URL = re.compile(r"(rediss?)\+sentinel://([^/?#]*@)?([^/?#@]+)/([^/?#@]+)(/\d*)?(\?.*)?")


class RedisUrl:
    """Holds a parsed Redis URL. `redis` is the redis-py package. A URL that can't be read raises ValueError.

    With a `service`, the `servers` are its Sentinels. `options` suit a `ConnectionPool`."""

    options: dict[str, Any]
    servers: list[Address]
    service: str
    sentinel_login: dict[str, Any]

    def __init__(self, url: str, redis: Any) -> None:
        url = re.sub(r"[\t\r\n]", "", url)  # as redis-py does: a password from a file often ends with a line break
        former_db = None
        with contextlib.suppress(ValueError, TypeError, AttributeError, redis.RedisError):
            self._read_as_formerly(re.sub("^valkey", "redis", url), redis)
            redis.ConnectionPool(**self.options).make_connection()  # connects to nothing
            former_db = self.options.get("db", 0)
        try:
            self._read(url, redis)
        except ValueError:  # the former reading stands, if there is one
            if former_db is None:
                raise
            if self.options.get("connection_class") is redis.SSLConnection:
                self.options["connection_class"] = _tls_connection(redis)
        if former_db is not None:  # keep the database of earlier releases, which has the leases and codes
            self.options["db"] = former_db

    def _read_as_formerly(self, url: str, redis: Any) -> None:
        """Read the URL as releases up to 0.3.0 did: by redis-py, which has no length limits and takes more forms."""
        if sentinel := _SENTINEL_URL.fullmatch(url):
            scheme, user, hosts, service, database, query = sentinel.groups("")
            self._read_as_formerly(f"{scheme}://{user}primary{database}{query}", redis)
            self.sentinel_login = {key: self.options.pop(f"sentinel_{key}", None) for key in ("username", "password")}
            places = [urlsplit(f"//{host}") for host in hosts.split(",")]
            self.servers = [(place.hostname or "", place.port or _SENTINEL_PORT) for place in places]
            self.service = unquote(service)
            return
        parts = urlsplit(url)
        if parts.scheme != "unix" and "@" in parts.path + parts.fragment + parts.query.partition("=")[0]:
            raise ValueError("a piece of the password would be taken for the address; percent-encode the password")
        self.options = redis.connection.parse_url(url)
        self.servers, self.service, self.sentinel_login = [], "", {}

    def _read(self, url: str, redis: Any) -> None:
        """Read the URL as the engine does. A ValueError comes before any attribute has changed."""
        parts = _native.redis_url(url)
        if not parts["path"] and _UNESCAPED_PASSWORD.match(url):
            raise ValueError("the password is not percent-encoded; use urllib.parse.quote(password, safe='')")
        self.servers = [(host.decode(), port) for host, port in parts["servers"]]
        self.service = os.fsdecode(parts["service"])
        self.sentinel_login = _login(*parts["sentinel_login"])
        own = {"db": parts["db"], **_login(*parts["login"])}
        if parts["path"]:
            own |= {"connection_class": redis.UnixDomainSocketConnection, "path": os.fsdecode(parts["path"])}
        else:
            own["host"], own["port"] = self.servers[0]
        if parts["tls"]:
            own |= {"connection_class": _tls_connection(redis), **_tls_options(parts)}
        self.options = _driver_options(url, own, redis) | own


def _login(user: bytes, password: bytes) -> dict[str, Any]:
    return {"username": user or None, "password": password or None}


def _tls_connection(redis: Any) -> Any:
    if redis.VERSION >= (7,):
        return redis.SSLConnection
    from .redis_tls import TlsConnection

    return TlsConnection


def _tls_options(parts: dict[str, Any]) -> dict[str, Any]:
    options: dict[str, Any] = {f"ssl_{name}": os.fsdecode(value) for name, value in parts["ssl"].items() if value}
    options["ssl_cert_reqs"] = "none" if parts["any_certificate"] else "required"
    if parts["any_certificate"] or parts["any_name"]:
        options["ssl_check_hostname"] = False
    if parts["min_version"]:
        options["ssl_min_version"] = parts["min_version"]
    return options


def _driver_options(url: str, own: dict[str, Any], redis: Any) -> dict[str, Any]:
    """Return the options in the URL that redis-py can use, such as `socket_timeout`. The engine ignores these."""
    usable: dict[str, Any] = {}
    for text in *url.partition("?")[2].partition("#")[0].split("&"), _INTERMEDIATES:
        with contextlib.suppress(ValueError, TypeError, AttributeError, redis.RedisError):
            more = redis.connection.parse_url(f"redis://?{text}") | usable
            redis.ConnectionPool(**more | own).make_connection()  # connects to nothing
            usable = more
    return usable
