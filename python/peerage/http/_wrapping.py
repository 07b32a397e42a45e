"""What both adapters need to wrap the methods of one client, and to leave its class alone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, TypeVar

WrapperT = TypeVar("WrapperT")

WRAPPERS_MAX = 32


def original_method(client: Any, name: str) -> Callable[..., Any]:
    """Return the method that a wrapper of ours is about to hide. It sees later patches of the class, as by a mock."""
    own = vars(client).get(name)
    if own is not None:
        method: Callable[..., Any] = own
        return method
    cls = type(client)
    return lambda *arguments, **options: getattr(cls, name)(client, *arguments, **options)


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
