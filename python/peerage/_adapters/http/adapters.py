"""The interface between `plugin.py` and the adapters of HTTP clients.

An adapter finds its library in `sys.modules`, so it imports nothing that the application has not imported.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, NamedTuple

from ..._base.seams import Fields
from .bodies import Bodies
from .unsendable import client_class


class Adapter(NamedTuple):
    """Converts the objects of one class to fields and back. A field may hold anything that an exception may hold."""

    path: str  # the module and name of the class
    to_fields: Callable[[Any, Bodies], Fields]
    from_fields: Callable[[Any, Fields], Any]  # its first argument is the class
    takes_subclasses: bool = False
    only_in: str = ""  # if set, only exceptions of this class may hold such an object

    def takes(self, value: object, holder: BaseException) -> bool:
        """Return whether this adapter converts a value that an exception holds."""
        if self.only_in and not is_instance(holder, self.only_in):
            return False
        if self.takes_subclasses:
            return is_instance(value, self.path)
        return client_class(value) is imported(self.path)

    def build(self, fields: Fields) -> Any:
        return self.from_fields(imported(self.path), fields)


def imported(path: str) -> Any:
    """Return a class such as "httpx.Request", or None if the application has not imported its module."""
    module, _, name = path.rpartition(".")
    return getattr(sys.modules.get(module), name, None)


def is_instance(value: object, path: str) -> bool:
    """Return whether a value has the named class or a subclass. It evaluates no lazy object."""
    return imported(path) in type(value).__mro__


def dropped(path: str) -> Adapter:
    """Return an adapter that replaces a process-local resource, such as a connection, with None."""
    return Adapter(path, lambda _value, _bodies: {}, lambda _cls, _fields: None, takes_subclasses=True)


def attributes(value: object, *names: str) -> Fields:
    """Return these attributes of an object by name."""
    return {name: getattr(value, name) for name in names}


def history_of(response: Any) -> Any:
    """Return the redirects before a response. requests before 2.34 and aiohttp may list the response among them."""
    earlier = [each for each in response.history if each is not response]
    return tuple(earlier) if isinstance(response.history, tuple) else earlier
