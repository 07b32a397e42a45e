"""Connects to the primary of Redis or Valkey, or to a cluster's shards, for the arbiter and for one-time codes."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import logging
import math
import time
from collections.abc import Callable
from typing import Any, TypeVar

from ..redis_url import Address, RedisUrl
from ._urls import UNREADABLE, ArbiterUrl
from .arbiter import RefusedError

log = logging.getLogger("peerage")

SENTINEL_S = 0.5  # the timeout of each Sentinel, and how long its answer is used
LEASES = "a lease, a lock, or the last run of a schedule"
T = TypeVar("T")


class RedisServer:
    """Sends requests from any thread to the Redis at a URL, and follows failovers.

    Raises RefusedError if redis-py is missing, or can't read the URL. `pings` is for callers that can't repeat a
    request which got no answer (_redis_pool.py). `keeps` describes what the caller stores there, for error messages.
    """

    def __init__(self, url: str, timeout: float, decodes: bool, pings: bool = False, keeps: str = LEASES) -> None:
        self._keeps = keeps
        self.url = ArbiterUrl(url)
        self.allows_info = True
        self.has_run_id = True
        self.max_connections = 0  # the URL's limit; the caller enforces it, because redis-py's pool would raise
        self._redis = _driver()
        from . import _redis_pool

        self._pools = _redis_pool
        self._pings = pings
        self._sentinels: _Sentinels | None = None
        self._cluster_nodes: list[Address] = []  # the nodes last seen; the one in the URL may be down
        self._cluster_error = "the URL must name one of its nodes by host and port"
        self._checked: tuple[Address | None, Any] | None = None
        with contextlib.suppress(ValueError, TypeError, self._redis.RedisError):
            self._options = self._read_url(timeout, decodes)
            self._redis.ConnectionPool(**self._options).make_connection()  # only checks the options
            return
        raise RefusedError(UNREADABLE)

    def _read_url(self, timeout: float, decodes: bool) -> dict[str, Any]:
        read = RedisUrl(self.url, self._redis)
        options: dict[str, Any] = {"socket_timeout": timeout, "socket_connect_timeout": timeout} | read.options
        self.max_connections = options.get("max_connections", 0)
        # The URL may come from the application. By default, redis-py would retry requests that got no answer.
        options |= {
            "decode_responses": decodes,
            "encoding": "utf-8",
            "retry": self._redis.retry.Retry(self._redis.backoff.NoBackoff(), 0),
        }
        if read.service:
            self._sentinels = _Sentinels(read.servers, read.service, options | read.sentinel_login)
        return options

    def call(self, request: Callable[[Any], T]) -> T:
        """Call `request` with a client, and return its result.

        Only the request's last command may change data, because the request is repeated once if Redis has not run it.
        The new client resolves the name again, asks Sentinel, or reads the cluster's slots.
        """
        try:
            return self._call_once(request)
        except Exception as error:
            # After a timeout, waiting again helps only if another server can take over.
            is_futile = isinstance(error, self._redis.TimeoutError) and not (self._sentinels or self._cluster_nodes)
            if is_futile or not self.has_not_run(error):
                raise
        return self._call_once(request)

    def has_not_run(self, error: Exception) -> bool:
        return self._pools.has_not_run(error)

    def _call_once(self, request: Callable[[Any], T]) -> T:
        try:
            return request(self._client())
        except Exception as error:
            self.close()
            silent = self._pools.unreached(error)
            self._cluster_nodes = sorted(self._cluster_nodes, key=lambda node: node == silent)  # try that node last
            if isinstance(error, self._redis.exceptions.MovedError) or str(error).startswith("MOVED "):
                raise ConnectionError(
                    f"it is a Redis Cluster, whose shards can't be found: {self._cluster_error}"
                ) from None
            raise

    def _client(self) -> Any:
        """Return a client of the current primary, and reconnect if Sentinel names another one.

        A former primary accepts writes until Sentinel reaches it, so waiting for an error is not enough.
        """
        address = None
        if self._sentinels:
            address = self._sentinels.primary()
        checked = self._checked
        if checked is None or checked[0] != address:
            checked = address, self._connect(address)
            self._checked = checked
        return checked[1]

    def _connect(self, address: Address | None) -> Any:
        if self._cluster_nodes:
            with contextlib.suppress(self._redis.exceptions.RedisClusterException):  # the URL will reveal the cause
                return self._connect_cluster()
        client = _make_client(self._options, address, self._pings)
        if self._check(client) and not address and "host" in self._options:
            # A cluster of one shard also works if it hides its nodes, or announces addresses that are out of reach.
            try:
                cluster = self._connect_cluster()
            except (self._redis.RedisError, self._redis.exceptions.RedisClusterException) as error:
                self._cluster_error = str(error)
            else:
                _disconnect(client)
                return cluster
        return client

    def _connect_cluster(self) -> Any:
        cluster = _make_cluster_client(self._options, self._cluster_nodes, self._pings)
        self._cluster_nodes = [(node.host, node.port) for node in cluster.get_nodes()]
        for node in cluster.get_primaries():
            with contextlib.suppress(self._redis.ConnectionError, self._redis.TimeoutError):  # other nodes may be up
                self._check(cluster.get_redis_connection(node))
        return cluster

    def _check(self, client: Any) -> bool:
        """Raise RefusedError for a server that can't keep leases. Return whether it may belong to a cluster."""
        try:
            found = client.info()
        except self._redis.ResponseError as error:
            if not isinstance(error, self._redis.exceptions.NoPermissionError) and "unknown command" not in str(error):
                raise
            if self.allows_info:
                log.info("PEER_ARBITER forbids INFO, so its eviction policy is unknown: it must not be allkeys-...")
            self.allows_info = False
            self.has_run_id = False
            return True
        self.allows_info = True
        self.has_run_id = bool(found.get("run_id"))
        policy = found.get("maxmemory_policy", "")
        if policy.startswith("allkeys"):
            raise RefusedError(
                f"PEER_ARBITER: this Redis may throw away any key (maxmemory-policy {policy}), also {self._keeps}: "
                "use another one, or the policy noeviction"
            )
        if "sentinel_masters" in found:
            raise RefusedError("PEER_ARBITER: this is the port of a Sentinel: use redis+sentinel://HOST:PORT/SERVICE")
        return bool(found.get("cluster_enabled"))

    def close(self) -> None:
        """Close the idle connections. Requests of other threads go on, and the next request connects again."""
        checked, self._checked = self._checked, None
        if checked is not None:
            _disconnect(checked[1])
        if self._sentinels is not None:
            self._sentinels.close()


class _Sentinels:
    """Asks a list of Sentinels for the address of a service's primary."""

    def __init__(self, addresses: list[Address], service: str, options: dict[str, Any]) -> None:
        own = options | {
            "db": 0,
            "decode_responses": True,
            "socket_timeout": SENTINEL_S,
            "socket_connect_timeout": SENTINEL_S,
        }
        self._clients = [_make_client(own, address, pings=False) for address in addresses]
        self._service = service
        self._primary: Address = ("", 0)
        self._asked_at = -math.inf

    def primary(self) -> Address:
        if time.monotonic() - self._asked_at > SENTINEL_S:
            self._primary = self._ask()
            self._asked_at = time.monotonic()
        return self._primary

    def _ask(self) -> Address:
        clients = self._clients
        reason = "it is not monitored"
        for at, client in enumerate(clients):
            try:
                found = client.execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self._service)
            except (_driver().RedisError, OSError) as error:
                found = None
                reason = str(error)
            if found:
                self._clients = clients[at:] + clients[:at]
                return found[0], int(found[1])
        raise ConnectionError(f"no Sentinel names the primary of {self._service!r}: {reason}")

    def close(self) -> None:
        """Disconnect, and move the first Sentinel to the end of the list, because it may be out of date."""
        clients = self._clients
        self._asked_at = -math.inf
        self._clients = clients[1:] + clients[:1]
        for client in clients:
            _disconnect(client)


def is_cluster(client: Any) -> bool:
    return isinstance(client, _driver().RedisCluster)


def digest(script: str) -> str:
    return hashlib.sha1(script.encode(), usedforsecurity=False).hexdigest()


def run_script(client: Any, script: str, keys: list[str], *arguments: Any) -> Any:
    """Run a Lua script by its hash, or by its text if the server lacks the script or forbids EVALSHA."""
    errors = _driver().exceptions
    with contextlib.suppress(errors.NoScriptError, errors.NoPermissionError):
        return client.evalsha(digest(script), len(keys), *keys, *arguments)
    return client.eval(script, len(keys), *keys, *arguments)


def _disconnect(client: Any) -> None:
    for node_client in [node.redis_connection for node in client.get_nodes()] if is_cluster(client) else [client]:
        if node_client is not None:
            node_client.connection_pool.disconnect(inuse_connections=False)


def _make_cluster_client(options: dict[str, Any], known: list[Address], pings: bool) -> Any:
    """Make a client of a Redis Cluster that uses our connection pools.

    redis-py's client drops the options that it does not know, including TLS options, so the pools get them directly. It
    uses our pools only if it has a `url`.
    """
    from ._redis_pool import RedisPool

    redis = _driver()
    options = dict(options)
    host = options.pop("host")
    port = options.pop("port")
    del options["db"]  # a cluster has only one database
    own = {"connection_pool_class": functools.partial(RedisPool, pings, **options), "require_full_coverage": False}
    if redis.VERSION < (6,):  # later versions use the option `retry`
        own["cluster_error_retry_attempts"] = 0
    return redis.RedisCluster(
        url=f"redis://[{host}]:{port}" if ":" in host else f"redis://{host}:{port}",
        startup_nodes=[redis.cluster.ClusterNode(*address) for address in known],
        **options | own,
    )


def _make_client(options: dict[str, Any], address: Address | None, pings: bool) -> Any:
    from ._redis_pool import RedisPool

    place = {}
    if address:
        place = {"host": address[0], "port": address[1]}
    return _driver().Redis(connection_pool=RedisPool(pings, **options | place))


def _driver() -> Any:
    try:
        import redis
    except ImportError as error:
        raise RefusedError("PEER_ARBITER has a Redis URL, which needs redis-py: pip install redis") from error
    return redis
