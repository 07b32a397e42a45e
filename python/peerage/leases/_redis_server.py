"""The way to the primary of a Redis or Valkey deployment, for the arbiter and for codes."""

from __future__ import annotations

import contextlib
import logging
import math
import re
import time
from collections.abc import Callable
from typing import Any, TypeVar
from urllib.parse import unquote, urlsplit

from ._urls import UNREADABLE, ArbiterUrl
from .arbiter import RefusedError

log = logging.getLogger("peerage")

SENTINEL_PORT = 26379
SENTINEL_S = 0.5        # the timeout of each Sentinel, and how long its answer is used
SENTINEL_URL = re.compile(r"(rediss?)\+sentinel://([^/?#]*@)?([^/?#@]+)/([^/?#@]+)(/\d*)?(\?.*)?")
Address = tuple[str, int]
T = TypeVar("T")


class RedisServer:
    """Any thread may use it. RefusedError if redis-py is missing, or can't read the URL."""

    def __init__(self, url: str, timeout: float, decodes: bool) -> None:
        self.url, self.allows_info = ArbiterUrl(url), True
        self.max_connections = 0        # of the URL. The caller keeps to it, because redis-py's pool would raise
        self._redis = _driver()
        self._sentinels: _Sentinels | None = None
        self._checked: tuple[Address | None, Any] | None = None
        with contextlib.suppress(ValueError, TypeError, self._redis.RedisError):
            self._options = self._read_url(timeout, decodes)
            self._redis.ConnectionPool(**self._options).make_connection()      # only checks the options
            return
        raise RefusedError(UNREADABLE)

    def _read_url(self, timeout: float, decodes: bool) -> dict[str, Any]:
        url = re.sub("^valkey", "redis", self.url)
        if sentinel := SENTINEL_URL.fullmatch(url):
            scheme, user, hosts, service, database, query = sentinel.groups("")
            url = f"{scheme}://{user}primary{database}{query}"
        parts = urlsplit(url)
        if parts.scheme != "unix" and "@" in parts.path + parts.fragment + parts.query.partition("=")[0]:
            raise ValueError("a piece of the password would be taken for the address")
        options: dict[str, Any] = {"socket_timeout": timeout, "socket_connect_timeout": timeout}
        options |= self._redis.connection.parse_url(url)
        self.max_connections = options.get("max_connections", 0)
        # The URL may be the application's own. By itself, redis-py would repeat requests that got no answer.
        options |= {"decode_responses": decodes, "encoding": "utf-8",
                    "retry": self._redis.retry.Retry(self._redis.backoff.NoBackoff(), 0)}  # fmt: skip
        if sentinel:
            login = {name: options.pop(f"sentinel_{name}", None) for name in ("username", "password")}
            self._sentinels = _Sentinels(hosts, unquote(service), options | login)
        return options

    def call(self, request: Callable[[Any], T]) -> T:
        """Call a function of a client. A server that has become a replica has changed nothing, so the request is
        repeated once. A new connection resolves the name again, or asks Sentinel."""
        with contextlib.suppress(self._redis.ReadOnlyError):
            return self._call_once(request)
        return self._call_once(request)

    def _call_once(self, request: Callable[[Any], T]) -> T:
        try:
            return request(self._client())
        except Exception:
            self.close()
            raise

    def _client(self) -> Any:
        """A former primary accepts writes until Sentinel reaches it, so waiting for an error is not enough."""
        address, checked = self._sentinels.primary() if self._sentinels else None, self._checked
        if checked is None or checked[0] != address:
            checked = address, _make_client(self._options, address)
            self._check(checked[1])
            self._checked = checked
        return checked[1]

    def _check(self, client: Any) -> None:
        try:
            found = client.info()
        except self._redis.ResponseError as error:
            if not isinstance(error, self._redis.exceptions.NoPermissionError) and "unknown command" not in str(error):
                raise
            if self.allows_info:
                log.info("PEER_ARBITER forbids INFO, so its eviction policy is unknown: it must not be allkeys-...")
            self.allows_info = False
            return
        self.allows_info = True
        policy = found.get("maxmemory_policy", "")
        if policy.startswith("allkeys"):
            raise RefusedError(
                f"PEER_ARBITER: this Redis may throw away any key (maxmemory-policy {policy}), also a lease: "
                "use another one, or the policy noeviction")
        if "sentinel_masters" in found:
            raise RefusedError("PEER_ARBITER: this is the port of a Sentinel: use redis+sentinel://HOST:PORT/SERVICE")

    def close(self) -> None:
        """Requests of other threads go on. The next one connects anew."""
        checked, self._checked = self._checked, None
        if checked is not None:
            checked[1].connection_pool.disconnect(inuse_connections=False)
        if self._sentinels is not None:
            self._sentinels.close()


class _Sentinels:
    def __init__(self, hosts: str, service: str, options: dict[str, Any]) -> None:
        own = options | {"db": 0, "decode_responses": True,
                         "socket_timeout": SENTINEL_S, "socket_connect_timeout": SENTINEL_S}
        places = [urlsplit(f"//{host}") for host in hosts.split(",")]
        self._clients = [_make_client(own, (place.hostname or "", place.port or SENTINEL_PORT)) for place in places]
        self._service = service
        self._primary: Address = ("", 0)
        self._asked_at = -math.inf

    def primary(self) -> Address:
        if time.monotonic() - self._asked_at > SENTINEL_S:
            self._primary, self._asked_at = self._ask(), time.monotonic()
        return self._primary

    def _ask(self) -> Address:
        clients, reason = self._clients, "it is not monitored"
        for at, client in enumerate(clients):
            try:
                found = client.execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self._service)
            except (_driver().RedisError, OSError) as error:
                found, reason = None, str(error)
            if found:
                self._clients = clients[at:] + clients[:at]
                return found[0], int(found[1])
        raise ConnectionError(f"no Sentinel names the primary of {self._service!r}: {reason}")

    def close(self) -> None:
        """Another one comes first next time: this one may be out of date."""
        clients, self._asked_at = self._clients, -math.inf
        self._clients = clients[1:] + clients[:1]
        for client in clients:
            client.connection_pool.disconnect(inuse_connections=False)


def _make_client(options: dict[str, Any], address: Address | None) -> Any:
    place = {"host": address[0], "port": address[1]} if address else {}
    return _driver().Redis(connection_pool=_driver().ConnectionPool(**options | place))


def _driver() -> Any:
    try:
        import redis
    except ImportError as error:
        raise RefusedError(
            "PEER_ARBITER has a Redis URL, which needs redis-py: pip install redis") from error
    return redis
