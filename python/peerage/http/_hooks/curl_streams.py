"""Lets a write of curl_cffi invalidate its path if its response is a stream. Such a transfer passes untouched."""

from __future__ import annotations

import functools
import sys
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from ..._base.greenlets import run_to_end
from ..._base.patches import Changes
from .._dispatch import Cover
from .curl_handles import record_of


class StreamedWrite(NamedTuple):
    """A write whose response goes to a stream or a callback."""

    url: str
    cover: Cover
    is_async: bool

    async def invalidate(self) -> None:
        await self.cover.invalidate(self.url, with_parents=True, is_async=self.is_async)

    async def respond(self, run: Callable[[], Awaitable[None]]) -> None:
        """Invalidate before the transfer too, because the caller gets the response's headers before its end."""
        await self.invalidate()
        try:
            await run()
        finally:
            await self.invalidate()


def hook_sync_streams(patch: Changes, write_of: Callable[[Any], Any]) -> None:
    """Cover the streams of a sync session, if this version drives libcurl for them without `Curl.perform`."""
    streams: Any = sys.modules.get("curl_cffi.requests.streams")
    if not hasattr(streams, "lib"):
        return

    def starting(original: Callable[..., Any]) -> Callable[..., Any]:
        def start(body: Any, *arguments: Any, **options: Any) -> None:
            async def run() -> None:
                original(body, *arguments, **options)

            write = record_of(body.curl).write = write_of(body.curl)
            run_to_end(write.respond(run) if write else run())

        return functools.wraps(original)(start)

    def reading(original: Callable[..., Any]) -> Callable[..., Any]:
        def read(body: Any, *arguments: Any, **options: Any) -> Any:
            part = None
            try:
                return (part := original(body, *arguments, **options))
            finally:
                if part is None and (write := record_of(body.curl).write):  # the body has ended, or broken off
                    run_to_end(write.invalidate())

        return functools.wraps(original)(read)

    patch.wrap(streams._StreamBody, "start", starting)
    patch.wrap(streams._StreamBody, "read", reading)
