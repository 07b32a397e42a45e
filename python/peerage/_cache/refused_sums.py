"""Names the cause if a key's owner refuses `incr` for a value that is a whole number.

The owner can't add to a dependent result, because a header stands before its number. It reports only that it has found
no number, so the caller looks the value up.
"""

from __future__ import annotations

from .._base.interruptions import ignoring
from .._native import NO_WAIT, READING_ORIGIN, SKIP_LOADS, Error, Hit, NumberError, header_of
from .._node.node import Node
from .._node.writes import Place
from .asking import ask_from_loop
from .terms import Request, Terms


async def refuse_dependent(node: Node, terms: Terms, key: str | bytes, place: Place, *, is_async: bool) -> None:
    """Raise NumberError if the key has a whole number that is a dependent result."""
    request = Request.of(terms, SKIP_LOADS | NO_WAIT, *place)
    request = request._replace(reading=request.reading | READING_ORIGIN)
    answer = None
    with ignoring(Error):
        answer = await ask_from_loop(node, request) if is_async else node.ready().ask(*request)
    if type(answer) is not tuple:  # only an entry comes in a pair with its origin
        return
    hit, origin = answer
    if type(hit) is Hit and type(hit.value) is int and header_of(origin):
        raise NumberError(
            f"the value of {key!r} is a dependent result, such as that of a loader which has used a cached result, "
            "so nothing can be added to it; load it with dependent=False, or store it with get_or_set"
        ) from None
