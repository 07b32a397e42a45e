"""Words the advice for an argument that has no key. Nothing here decides what a key is."""

from __future__ import annotations

import weakref

from .._values.modules import is_of_library, package_of

# How libraries end the names of their classes for headers and parameters, in lower case.
MAPPING_NAMES = "headers", "dict", "dictproxy", "params", "httpmessage"

# An error holds only the id of its class, because pickle refuses a local class, and no class crosses workers.
_classes: weakref.WeakValueDictionary[int, type] = weakref.WeakValueDictionary()


def error_for(cls: type) -> TypeError:
    """Return the error that says that the objects of a class have no key. It notes that class for `explain`."""
    error = TypeError(why_keyless(cls))
    _classes[id(cls)] = cls
    vars(error)["_keyless"] = id(cls)
    return error


def why_keyless(cls: type, name: str = "...", package: str = "") -> str:
    """Return the message that a class has no key, with what the application can do about it.

    `name` is that of the argument. `package` is the application's, which may be installed like a library."""
    if package_of(cls) == package or not is_of_library(cls):
        return f"{cls.__name__} needs a method __cache_key__()"
    return (
        f"{cls.__name__} is a class of {package_of(cls)} without a key. Pass {_substitute(cls, name)} instead, or a "
        "wrapper of your own that has a method __cache_key__()"
    )


def _substitute(cls: type, name: str) -> str:
    if cls.__name__.lower().endswith("url"):
        return f"str({name})"
    if cls.__name__.lower().endswith(MAPPING_NAMES) and hasattr(cls, "keys"):
        return f"dict({name})"
    return "an id"


def explain(error: TypeError, name: str, value: object, package: str) -> str:
    """Return why the argument `name` has no key. `package` is that of the cached function."""
    cls = _classes.get(vars(error).get("_keyless", 0))
    if cls is None:
        return str(error)
    is_whole = cls is type(value)
    if name != "self":
        return why_keyless(cls, name if is_whole else "...", package)
    # The caller of a method can't pass anything else.
    advice = f"{type(value).__name__} needs a method __cache_key__()"
    return advice if is_whole else f"{advice}, because the {cls.__name__} in it has no key"
