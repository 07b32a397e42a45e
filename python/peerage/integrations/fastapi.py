"""A dependency for FastAPI, which says for how long the response of a route may be shared:

    from fastapi import Depends, FastAPI
    from peerage.integrations.fastapi import shared

    app = FastAPI()

    @app.get("/news", dependencies=[Depends(shared("1m"))])
    async def news(): ...

`peerage.integrations.responses.ResponseCache` then stores it.
"""

from __future__ import annotations

from collections.abc import Callable

from fastapi import Request, Response

from .._base import checks, durations
from .._base.durations import Seconds
from .responses import IS_SHARED

CREDENTIALS = {b"authorization", b"x-api-key", b"cookie"}


def shared(ttl: Seconds, *, stale: Seconds = 0) -> Callable[[Response], None]:
    """The response may be stored for `ttl`, and then used for another `stale` while a new one is made. Browsers ask
    each time, and get a 304 if nothing has changed. With `stale`, a browser may first show its own copy, if that is
    younger than `stale`, and ask in the background. If your function returns a Response, set its `Cache-Control`
    yourself."""
    said = f"public, max-age=0, s-maxage={_whole('ttl', ttl)}"
    if stale:
        said += f", stale-while-revalidate={_whole('stale', stale)}"

    def say(response: Response, request: Request = None) -> None:  # type: ignore[assignment]  # FastAPI needs the bare class
        """A proxy in front must not share what ResponseCache does not."""
        is_personal = request is not None and not request.scope.get(IS_SHARED) and any(
            name in CREDENTIALS for name, _ in request.scope["headers"])
        response.headers["cache-control"] = "private, max-age=0" if is_personal else said

    return say


def _whole(what: str, given: Seconds) -> int:
    seconds = durations.seconds(what, given)
    if not 1 <= seconds < 2**31:
        limit = "" if seconds < 1 else ", and less than 68 years"
        raise ValueError(f"pass another {what}: at least a second{limit}, not {checks.shown(given)}")
    return int(seconds)
