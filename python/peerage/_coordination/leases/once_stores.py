"""Where codes are kept: at the arbiter, or with the other workers."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import Any, Protocol, TypeVar

from ... import _native
from ..._base.durations import to_ttl_ms
from ..._config.environment import misspelling_of
from ..._base.interruptions import expected
from ..._native import SettingError, UnreachableError
from ..._cache.cache import Cache
from ..._cache.integration_api import replace
from ..._node.node import Node
from ._postgres_names import stored_label, stored_name
from ._postgres_server import PostgresPool, PostgresServer
from ._redis_server import RedisServer, is_cluster, run_script
from .arbiter import RefusedError

TIMEOUT_S = 5.0
CONNECTIONS = 8     # of one store in one process
SWAPS_MAX = 8
T = TypeVar("T")


class Store(Protocol):
    def put(self, name: str, value: bytes, ttl: float) -> None: ...

    def take(self, name: str) -> bytes | None:
        """The value for one caller, then None."""
        ...

    def first(self, name: str, ttl: float) -> bool: ...


class MembersStore:
    """A value, and beside it a number that is 1. Its owner runs one change after the other, so one `decr` gives 0.

    A `put` can come between the steps of a `take`. So `take` returns only a value that it has swapped for None."""

    def __init__(self, node: Node) -> None:
        self._cache = Cache(node, "peerage once", None, (), False, {})

    def put(self, name: str, value: bytes, ttl: float) -> None:
        self._cache.set(name, value, ttl=ttl)
        self._cache.set(f"left {name}", 1, ttl=ttl)

    def take(self, name: str) -> bytes | None:
        value: bytes | None = self._cache.get(name)
        try:
            if value is None or self._cache.decr(f"left {name}") != 0:
                return None
        except KeyError:
            return None
        for _ in range(SWAPS_MAX):
            if len(value) > _native.WHOLE_BYTES_MAX:        # it is in pieces, which a swap can't compare
                return value if self._cache.delete(name).existed else None
            if replace(self._cache, name, None, None, old=value):
                return value
            if (value := self._cache.get(name)) is None:
                break
        return None

    def first(self, name: str, ttl: float) -> bool:
        return self._cache.add(name, 1, ttl=ttl)


class SealedStore:
    """A store that others can read. Each value is sealed for its name."""

    def __init__(self, store: Store, secret: str) -> None:
        self._store, self._secret = store, secret

    def put(self, name: str, value: bytes, ttl: float) -> None:
        self._check_secret()
        self._store.put(name, _native.seal(self._secret, name.encode(), value), ttl)

    def take(self, name: str) -> bytes | None:
        self._check_secret()
        sealed = self._store.take(name)
        return None if sealed is None else _native.unseal(self._secret, name.encode(), sealed)

    def first(self, name: str, ttl: float) -> bool:
        return self._store.first(name, ttl)

    def _check_secret(self) -> None:
        if not self._secret:
            raise SettingError("PEER_SECRET: got nothing, but one-time codes at PEER_ARBITER are sealed with it; "
                               "set it to the same secret in all workers" + misspelling_of("PEER_SECRET"))


# The policies volatile-... evict keys that have a TTL. So a sorted set without one has the end of each key too, and each
# call removes some that have ended. Earlier releases know only the key.
REDIS_FIRST = """
local ends, key = unpack(KEYS)
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local ended = math.min(redis.call('ZCOUNT', ends, '-inf', now), 100)
if ended > 0 then redis.call('ZREMRANGEBYRANK', ends, 0, ended - 1) end
if tonumber(redis.call('ZSCORE', ends, ARGV[1]) or 0) > now then return 0 end
if key and not redis.call('SET', key, '', 'PX', ARGV[2], 'NX') then return 0 end
redis.call('ZADD', ends, now + ARGV[2], ARGV[1])
return 1
"""
# A full server refuses MULTI, but runs this.
REDIS_TAKE = "local value = redis.call('GET', KEYS[1]) redis.call('DEL', KEYS[1]) return value"


class RedisStore:
    def __init__(self, url: str, prefix: str) -> None:
        self._prefix = prefix
        self._server = RedisServer(url, TIMEOUT_S, decodes=False, pings=True, keeps="a one-time code")
        self._turns = Turns(self._server, self._server.max_connections or CONNECTIONS)

    def put(self, name: str, value: bytes, ttl: float) -> None:
        self._ask(lambda client: client.set(self._prefix + name, value, px=to_ttl_ms(ttl)))

    def take(self, name: str) -> bytes | None:
        found: bytes | None = self._ask(lambda client: run_script(client, REDIS_TAKE, [self._prefix + name]))
        return found

    def first(self, name: str, ttl: float) -> bool:
        ends, key, ttl_ms = self._prefix + "ends", self._prefix + name, to_ttl_ms(ttl)
        if (is_first := self._ask(lambda client: _first_at_once(client, [ends, key], name, ttl_ms))) is not None:
            return is_first
        # The two lie in different slots. The first caller is the one who wins both.
        if not self._ask(lambda client: client.set(key, "", px=ttl_ms, nx=True)):
            return False
        if self._turns.ask(lambda client: run_script(client, REDIS_FIRST, [ends], name, ttl_ms)):
            return True
        # It had been evicted, and must not last a second ttl.
        self._turns.ask(lambda client: client.delete(key))
        return False

    def _ask(self, request: Callable[[Any], T]) -> T:
        """For a call that has changed nothing yet."""
        return self._turns.ask(request, self._server.has_not_run)


def _first_at_once(client: Any, keys: list[str], name: str, ttl_ms: int) -> bool | None:
    """None if no script can have both keys."""
    from redis.exceptions import ClusterCrossSlotError, ResponseError

    try:
        return None if is_cluster(client) else bool(run_script(client, REDIS_FIRST, keys, name, ttl_ms))
    except ResponseError as error:      # a proxy may hide the shards
        if not isinstance(error, ClusterCrossSlotError) and "CROSSSLOT" not in str(error):
            raise
        return None


PUT = """
insert into peerage_once values (%s, %s, %s, now() + make_interval(secs => %s))
on conflict (fleet, name) do update set value = excluded.value, ends_at = excluded.ends_at"""
FIRST = PUT + " where peerage_once.ends_at <= now() returning true"
TAKE = "delete from peerage_once where fleet = %s and name = %s returning case when ends_at > now() then value end"
CLEAN = """
delete from peerage_once where (fleet, name) in (
    select fleet, name from peerage_once where ends_at < now() limit 4 for update skip locked)"""


class PostgresStore:
    """Each question borrows a connection."""

    def __init__(self, url: str, label: str) -> None:
        self._label = label
        self._turns = Turns(PostgresPool(PostgresServer(url), TIMEOUT_S), CONNECTIONS)

    def put(self, name: str, value: bytes, ttl: float) -> None:
        self._change(PUT + " returning true", name, value, ttl)

    def take(self, name: str) -> bytes | None:
        found = self._change(TAKE, name)
        return None if found is None else found[0]

    def first(self, name: str, ttl: float) -> bool:
        return self._change(FIRST, name, b"", ttl) is not None

    def _change(self, statement: str, name: str, *values: Any) -> Any:
        def request(connection: Any) -> Any:
            fleet = stored_label(connection, self._label)
            row = connection.execute(statement, [fleet, stored_name(connection, fleet, name), *values]).fetchone()
            connection.execute(CLEAN)
            return row

        return self._turns.ask(request)


class Turns:
    """Sends requests to a server, `count` at once, which limits the connections that a burst opens.

    The others wait for as long as the server answers at least one request every TIMEOUT_S."""

    def __init__(self, server: RedisServer | PostgresPool, count: int) -> None:
        self._server = server
        self._free = threading.Semaphore(count)
        self._answered_at = 0.0

    def ask(self, request: Callable[[Any], T], is_undone: Callable[[Exception], bool] = lambda error: False) -> T:
        """Raise errors of peerage in place of the drivers', and not chained to them: their frames have the password."""
        try:
            return self._call_in_turn(request)
        except RefusedError:
            raise
        except expected(Exception) as error:
            reason = self._server.url.explain(error)
            outcome = "it has done nothing" if is_undone(error) else "it may have done what it was asked"
        raise UnreachableError(f"the arbiter does not answer a request for a one-time code ({reason}): {outcome}")

    def _call_in_turn(self, request: Callable[[Any], T]) -> T:
        began = time.monotonic()
        while (left := max(began, self._answered_at) + TIMEOUT_S - time.monotonic()) > 0:
            if self._free.acquire(timeout=left):
                try:
                    answer = self._server.call(request)
                    self._answered_at = time.monotonic()
                    return answer
                finally:
                    self._free.release()
        raise TimeoutError("timed out")
