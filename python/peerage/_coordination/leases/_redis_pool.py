"""Distinguishes a request that Redis has not run from one that it may have run. Only the former may be retried.

If an error occurs before the pool has lent a connection, nothing was sent. Later, only a reply of Redis can prove that.
"""

from __future__ import annotations

import contextlib
import time
from typing import Any

import redis
from redis import exceptions

from ..redis_url import Address

IDLE_S = 1.0  # a connection is tested after this idle time, because no failover takes less
# Redis replies with these errors instead of running a command. A cluster client raises the last one before it sends.
REFUSALS = (
    exceptions.ReadOnlyError,
    exceptions.BusyLoadingError,
    exceptions.MasterDownError,
    exceptions.ClusterDownError,
    exceptions.SlotNotCoveredError,
)


class RedisPool(redis.ConnectionPool):
    """A connection pool that marks the errors which happen before a request is sent.

    With `pings`, it tests an idle connection before lending it, because a host that has vanished closes nothing.
    """

    def __init__(self, pings: bool, **options: Any) -> None:
        super().__init__(**options)
        self._pings = pings

    def get_connection(self, *arguments: Any, **options: Any) -> Any:
        try:
            connection = super().get_connection(*arguments, **options)
            if self._pings and time.monotonic() - getattr(connection, "idle_since", time.monotonic()) > IDLE_S:
                self._ping(connection)
        except (redis.ConnectionError, redis.TimeoutError) as error:
            vars(error)["unreached"] = self.connection_kwargs.get("host"), self.connection_kwargs.get("port")
            raise
        return connection

    def release(self, connection: Any) -> None:
        connection.idle_since = time.monotonic()
        super().release(connection)

    def _ping(self, connection: Any) -> None:
        try:
            connection.send_command("PING")
            with contextlib.suppress(redis.ResponseError):  # an ACL may forbid PING
                connection.read_response()
        except BaseException:
            connection.disconnect()
            self.release(connection)
            raise


def unreached(error: Exception) -> Address | None:
    """Return the address of the server that could not be reached, or None if the request may have been sent."""
    return getattr(error, "unreached", None)


def has_not_run(error: Exception) -> bool:
    """Return whether this error proves that Redis has not run the request."""
    return isinstance(error, REFUSALS) or unreached(error) is not None
