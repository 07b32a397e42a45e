"""Describes the public API of the peerage that this process imports, and finds what it lacks of an earlier one's."""

import contextlib
import importlib
import inspect
import pkgutil
import re
import warnings
from types import FunctionType

import peerage
from peerage import cli, health, metrics, settings

# Modules that users import by name, with their sub-modules.
MODULES = ("peerage.dashboard", "peerage.health", "peerage.integrations", "peerage.metrics", "peerage.testing")
POSITIONAL = ("POSITIONAL_ONLY", "POSITIONAL_OR_KEYWORD")


def examples():
    """Return objects that the library makes for its users. Their attributes are public; their constructors aren't."""
    peers = peerage.Peers()
    cache = peers.cache("c", ttl=60)
    function = cache.cached("{x}", name="f")(lambda x: x)
    return {
        "peers": peers,
        "cache": cache,
        "function": function,
        "hit": function.lookup(1),
        "explained": peers.explain(function, 1),
        "cache_info": function.cache_info(),
        "report": cache.delete("k"),
        "error": peerage.RemoteLoadError("text"),
        "loaded": peerage.Loaded(1),
    }


def parameters(thing):
    """Return the name, the kind and the need for a value of each parameter, or None if there is no signature."""
    with contextlib.suppress(TypeError, ValueError):
        return [
            (p.name, p.kind.name, p.default is p.empty and not p.kind.name.startswith("VAR"))
            for p in inspect.signature(thing).parameters.values()
        ]


def words():
    """Return the public names that are no Python objects: options, statistics, metrics, commands and their flags."""
    peers = peerage.Peers()
    commands = cli.parser()._subparsers._group_actions[0].choices
    return sorted(
        {
            *(f"option {name}" for name in getattr(getattr(peerage, "Options", None), "__annotations__", ())),
            *(f"statistic {name}" for name in peers.stats()),
            *(f"health {name}" for name in health.health(peers)),
            *(f"metric {line}" for line in re.findall(r"# TYPE (.*)", metrics.text(peers))),
            *(
                f"command {name} {flag}"
                for name, command in commands.items()
                for action in command._actions
                for flag in action.option_strings or [action.dest]
            ),
        }
    )


def public_things(documents):
    """Yield what `peerage` exports, and what the release's documents name of its other public modules."""
    yield from ((f"peerage:{name}", getattr(peerage, name)) for name in peerage.__all__ if name != "__version__")
    for found in pkgutil.walk_packages(peerage.__path__, "peerage."):
        if found.name.startswith(MODULES):
            module = importlib.import_module(found.name)
            for name, thing in vars(module).items():
                is_own = issubclass(type(thing), (type, FunctionType)) and thing.__module__.startswith(found.name)
                if is_own and re.search(
                    rf"(### `|{found.name.rpartition('.')[2]}(\.| import [\w, ]*))\b{name}\b", documents
                ):
                    yield f"{found.name}:{name}", thing


def describe(documents):
    names, tuples = {}, {}
    for path, thing in public_things(documents):
        is_made_by_us = (
            inspect.isclass(thing)
            and path.startswith("peerage:")
            and not (issubclass(thing, Exception) or thing in (peerage.Peers, peerage.Loaded))
        )
        names[path] = None if is_made_by_us else parameters(thing)
        if inspect.isclass(thing):
            names |= {f"{path}.{name}": parameters(getattr(thing, name)) for name in vars(thing) if name[0] != "_"}
        if hasattr(thing, "_fields"):
            tuples[path] = list(thing._fields)
    for label, thing in examples().items():
        names |= {f"example:{label}.{name}": None for name in dir(thing) if name[0] != "_"}
    return {
        "names": names,
        "tuples": tuples,
        "words": words(),
        "settings": [(setting.variable, setting.keyword) for setting in settings.SETTINGS],
    }


def find(path, made):
    module, _, rest = path.partition(":")
    first, *names = rest.split(".")
    thing = made[first] if module == "example" else getattr(importlib.import_module(module), first)
    for name in names:
        thing = getattr(thing, name)
    return thing


def lost_parameters(before, now):
    """Yield the parameters that an old call can no longer pass as it did, and new ones that it would have to."""
    keywords = {name for name, kind, _ in now if kind in ("POSITIONAL_OR_KEYWORD", "KEYWORD_ONLY")}
    if ("options", "VAR_KEYWORD", False) in now:
        keywords |= peerage.Options.__annotations__.keys()
    positions = [name for name, kind, _ in now if kind in POSITIONAL]
    for at, (name, kind, _) in enumerate(before):
        is_kept = {
            "POSITIONAL_ONLY": at < len(positions),
            "POSITIONAL_OR_KEYWORD": positions[at : at + 1] == [name] and (name in keywords or name == "self"),
            "KEYWORD_ONLY": name in keywords,
        }.get(kind, kind in [kind for _, kind, _ in now])
        if not is_kept:
            yield name
    yield from {name for name, _, required in now if required} - {name for name, _, required in before if required}


def lacks(earlier):
    """Return what this peerage lacks of the names, parameters and words that `describe` found in another."""
    lacking, made = set(earlier["words"]) - set(words()), examples()
    for path, before in earlier["names"].items():
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore", DeprecationWarning)
                now = parameters(find(path, made))
        except (AttributeError, ImportError):
            lacking.add(path)
            continue
        if before is not None:
            lacking |= {f"{path}({name})" for name in lost_parameters(before, now or [])}
    return lacking
