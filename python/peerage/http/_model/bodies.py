"""The body of the upstream's response. It stays in the library's own response, which its caller gets.

The body can be read ahead or followed (tracked). Each happens only if somebody needs the body's content or its end:

    it is read ahead    before its caller has the response. The caller then reads the same bytes, in the same chunks
    it is followed      while its caller reads it, so that a slot is freed or a path is invalidated at its end

Each family of libraries has a subclass in `_hooks/`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Callable, Iterator

from ..._native import Sending

PART_BYTES = 65536  # what the libraries read from a socket at once

Progress = Callable[[], Awaitable[None]]
Ending = Callable[[Exception | None], Awaitable[None]]  # gets the error that has broken the body


def parts_of(body: bytes) -> Iterator[bytes]:
    """Yield a whole body in parts as a socket would, because a library inflates each part at once."""
    for start in range(0, len(body), PART_BYTES):
        yield body[start : start + PART_BYTES]


class Watcher:
    """A listener that is told what happens to a followed body. This base class does nothing."""

    def note_reading(self, *, is_reading: bool) -> None:
        """Note that the caller begins a read, or that this read is over."""

    def note_part(self, part: bytes) -> None:
        """Take the next part of the content, without its framing."""


_NOBODY = Watcher()


class Body:
    """The body of one response. This class itself stands for a body that we can't read."""

    arrives_unread = False  # the library receives the body in the background, so we learn of its end without a read
    bytes_ahead = 0  # how many bytes of the content have been read ahead
    is_whole = False  # the upstream has sent the whole body
    error: Exception | None = None  # the error that has ended the reading ahead
    is_followed = False
    watcher: Watcher | Sending = _NOBODY
    _endings: tuple[Ending, ...] = ()

    # Reading ahead.

    async def read_ahead(self, bytes_max: float, wait_s: float = math.inf, on_wait: Progress | None = None) -> None:
        """Read until the end, an error, `bytes_max` or `wait_s`. `on_wait` is called before each read.

        Pass an infinite `wait_s` only if the caller is known to wait for the whole body."""
        ends_at = time.monotonic() + wait_s
        while wait_s > 0 and self.error is None and not self.is_whole and self.bytes_ahead <= bytes_max:
            if on_wait is not None:
                await on_wait()
            self.watcher.note_reading(is_reading=True)
            await self._read_part_ahead(wait_s)
            wait_s = ends_at - time.monotonic()

    async def _read_part_ahead(self, wait_s: float) -> None:
        """Wait at most so long for more of the body, and update `bytes_ahead`, `is_whole` and `error`."""
        raise NotImplementedError

    def content(self) -> bytes:
        """Return what has been read ahead, without framing."""
        return b""

    # Following.

    def on_end(self, ending: Ending) -> None:
        """Follow the body, and call a function once, when the body has ended, has broken or is closed."""
        self._endings += (ending,)
        self.is_followed = True

    async def end(self, error: Exception | None = None) -> None:
        """Call the functions of `on_end`, and stop following."""
        endings = self._endings
        self._endings = ()
        self.is_followed = False
        self.watcher = _NOBODY
        await _call_each(endings, error)


async def _call_each(endings: tuple[Ending, ...], error: Exception | None) -> None:
    """Call each callback in order, even if the caller is cancelled during an earlier one."""
    if endings:
        try:
            await endings[0](error)
        except GeneratorExit:
            raise
        except BaseException:
            await _call_each(endings[1:], error)
            raise
        await _call_each(endings[1:], error)
