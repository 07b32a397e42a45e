"""What both libraries need to wrap the methods of one client, and to leave its class alone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, NoReturn, TypeVar

WrapperT = TypeVar("WrapperT")

SHIELDED = "_peerage_is_shielded"  # an attribute of each shielded client
WRAPPERS_MAX = 32


def original_method(client: Any, name: str) -> Callable[..., Any]:
    """Return the method that a wrapper of ours is about to hide. It sees later patches of the class, as by a mock."""
    own = vars(client).get(name)
    if own is not None:
        method: Callable[..., Any] = own
        return method
    cls = type(client)
    return lambda *arguments, **options: getattr(cls, name)(client, *arguments, **options)


def replace_attributes(client: Any, **wrappers: Any) -> None:
    """Give a client these attributes, and mark it as shielded. It then can't be copied or pickled.

    With the wrappers, a copy would send this client's credentials. Without them, it would bypass the throttle.
    """
    vars(client).update(wrappers, __reduce_ex__=_refuse_copy)
    vars(client)[SHIELDED] = True


def _refuse_copy(_protocol: int) -> NoReturn:
    raise TypeError(
        "a shielded client can't be copied or pickled, because the copy would lack its cache and throttle. Shield a "
        "new client, or name the origin in peerage.http.upstream(), which covers all clients"
    )


class Wrappers(Generic[WrapperT]):
    """The wrapper of each of a client's transports. It keeps its transport alive, so no other gets that one's id."""

    def __init__(self, wrap: Callable[[Any], WrapperT]) -> None:
        self._wrap = wrap
        self._by_id: dict[int, WrapperT] = {}

    def of(self, transport: Any) -> WrapperT:
        wrapper = self._by_id.get(id(transport))
        if wrapper is not None:
            return wrapper
        if len(self._by_id) >= WRAPPERS_MAX:
            self._by_id.clear()
        return self._by_id.setdefault(id(transport), self._wrap(transport))
