#!/usr/bin/env python3
"""Makes the parts of the documents that are made from others:

    docs/reference/api.md       its headings, constructors, fields and exceptions, from python/peerage
    docs/reference/metrics-and-logs.md      its tables of statistics, from python/peerage/_monitoring/help_texts.py
    docs/dev/STATISTICS.md  the same, for the statistics that only trace the engine
    docs/dev/PERFORMANCE.md     its tables, from docs/dev/figures.json
    README.md               the same
    the guides              each block of code below a comment that names a file of docs/examples

Run it after a change of these. tests/project/test_docs.py fails until then.
"""

from __future__ import annotations

import inspect
import re
import sys
import types
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "python"))

import peerage  # noqa: E402
from benching import tables  # noqa: E402
from peerage import dashboard, health, http, metrics, testing
from peerage._cache.functions import functions
from peerage._monitoring import help_texts  # noqa: E402
from peerage.dashboard import django as django_dashboard, flask as flask_dashboard  # noqa: E402
from peerage.integrations import (  # noqa: E402
    asgi, cachelib, celery, channels, django, dogpile, fastapi, gunicorn, limits, responses, socketio, sqlalchemy,
)  # fmt: skip

# These come first, because applications work with them. The rest is in alphabetical order.
FIRST = (
    peerage.Cache, peerage.Options, peerage.Peers, peerage.Throttle, peerage.Turn, peerage.Counter,
    peerage.Bus, peerage.Presence, peerage.Holder,
    peerage.Here, peerage.Lease, peerage.Held, peerage.Once, peerage.Owned)  # fmt: skip
METHODS = {**dict.fromkeys((*FIRST, peerage.Upstream), ()), peerage.Subscription: ("close",)}      # (): all
# These functions of the module call the method of `Peers` that has their name. The function shows its signature.
SHORTCUTS = ("bus", "cache", "counter", "cron", "every", "lease", "once", "owned", "presence", "throttle")
METHODS[peerage.Peers] = tuple(name for name in vars(peerage.Peers) if name not in SHORTCUTS)
CONSTRUCTED = (peerage.Peers, peerage.Tls, peerage.Loaded)       # by the application itself
HANDED_OUT = (http.Upstream, http.RequestView, http.ResponseView)  # by peerage, so their parameters are private
MODULES = {
    http: (http.upstream, http.shield, http.drop, http.Upstream, http.RequestView, http.ResponseView),
    testing: (testing.clean, testing.advance, testing.verify, testing.fleet),
    metrics: (metrics.text, metrics.Collector), health: (health.health,), asgi: (asgi.Lifespan,),
    responses: (responses.ResponseCache,), fastapi: (fastapi.shared,), gunicorn: (), celery: (celery.connect,),
    django: (django.PeerageCache, django.cache_page, django.cached, django.cached_many, django.invalidate_tag),
    sqlalchemy: (sqlalchemy.Transactions, sqlalchemy.watch_tables),
    cachelib: (cachelib.PeerageCache,), dogpile: (dogpile.PeerageBackend,), limits: (limits.PeerageStorage,),
    dashboard: (dashboard.Dashboard,), flask_dashboard: (flask_dashboard.dashboard,),
    django_dashboard: (django_dashboard.dashboard,),
    channels: (channels.PeerageChannelLayer,), socketio: (socketio.AsyncPeerageManager, socketio.PeerageManager),
}  # fmt: skip


# -- docs/reference/api.md ------------------------------------------------------------------------------


HEADING = re.compile(r"^(###? .*)\n(?:\n(?:`peerage\.\w+\(.*\)`|Fields: .*)\n)?", re.MULTILINE)  # and its construction
ERROR_ROW = re.compile(r"^\| `(\w+)` \| (.*?)(?: It is also an? `\w+`\.)? \|$", re.MULTILINE)
PUBLIC = {name: getattr(peerage, name) for name in (*peerage.__all__, "Turn") if not name.startswith("_")}
ERRORS = {name: cls for name, cls in PUBLIC.items() if inspect.isclass(cls) and issubclass(cls, Exception)}


class Entry(NamedTuple):
    """A heading of the reference, and the object that it describes."""

    heading: str
    thing: Any = None
    construction: str = ""


def reference(page: str) -> str:
    """Return the page with its headings made anew. The text below each heading stays."""
    opening, *parts = HEADING.split(page)
    texts = dict(zip(names_of(parts[::2]), parts[1::2], strict=True))
    entries = list(outline())
    names = list(names_of(entry.heading for entry in entries))
    require_texts(names, texts)
    texts["Exceptions"] = with_errors(texts["Exceptions"])
    named = zip(names, entries, strict=True)
    return opening + "".join(f"{entry.heading}\n{entry.construction}{texts[name]}" for name, entry in named)


def names_of(headings: Iterable[str]) -> Iterator[str]:
    """Yield a name for each heading that is unique, and that outlasts a change of its signature."""
    section = ""
    for heading in headings:
        name = re.split(r"[(`]", heading.lstrip("# `"))[0]
        if heading.startswith("## "):
            section = name
        yield name if heading.startswith("## ") else f"{name} (in {section})"


def require_texts(names: Iterable[str], texts: dict[str, str]) -> None:
    """Raise LookupError unless there is a text for each of the names, and for no other."""
    wanted = list(names)
    faults = [f"write a text for {name}" for name in wanted if not texts.get(name, "").strip()]
    faults += [f"remove the text for {name}, which is not public" for name in texts if name not in wanted]
    if faults:
        raise LookupError(f"docs/reference/api.md does not match the code: {'; '.join(faults)}")


def outline() -> Iterator[Entry]:
    """Yield the entries of the reference in their order."""
    yield Entry("## The module")
    for name, thing in PUBLIC.items():
        if inspect.isfunction(thing):
            yield entry(f"peerage.{name}", vars(peerage.Peers)[name] if name in SHORTCUTS else thing)
    classes = [thing for name, thing in PUBLIC.items() if inspect.isclass(thing) and name not in ERRORS]
    for cls in sorted(classes, key=lambda cls: (FIRST.index(cls) if cls in FIRST else len(FIRST), cls.__name__)):
        yield Entry(f"## {cls.__name__}", cls, construction(cls))
        yield from methods(cls, names=METHODS[cls]) if cls in METHODS else ()
        if cls is peerage.Peers:
            yield Entry("### The other methods")
        if cls is peerage.Cache:
            yield Entry("## Decorated functions")
            yield from methods(functions.Definition, "function", functions.METHODS)
    yield Entry("## Exceptions")
    for module, things in MODULES.items():
        yield Entry(f"## {module.__name__}", module)
        yield from (entry(thing.__name__, thing) for thing in things)


def construction(cls: type) -> str:
    """How to make one, or what is in it."""
    fields = getattr(cls, "__match_args__", ())
    if hasattr(cls, "n_fields"):        # those of a native record that do not unpack stand there too
        fields = [name for name, member in vars(cls).items() if isinstance(member, types.MemberDescriptorType)]
    if cls in CONSTRUCTED:
        return f"\n`peerage.{cls.__name__}{parameters(cls)}`\n"
    return "\nFields: " + ", ".join(f"`{name}`" for name in fields) + "\n" if fields else ""


def methods(cls: type, called: str = "", names: Iterable[str] = ()) -> Iterator[Entry]:
    """The public methods and properties that the class defines, in their order. The async twin of a method stands
    with it."""
    for name in names or vars(cls):
        thing = vars(cls)[name]
        is_twin = name[0] == "a" and name[1:] in vars(cls)
        if not name.startswith("_") and not is_twin and (
            inspect.isfunction(thing) or isinstance(thing, (property, classmethod))):
            twin = f" and `a{name}`" if f"a{name}" in vars(cls) else ""
            yield entry(f"{called or cls.__name__.lower()}.{name}", thing, twin)


def entry(name: str, thing: Any, twin: str = "") -> Entry:
    called = "" if isinstance(thing, property) or thing in HANDED_OUT else parameters(thing)
    return Entry(f"### `{name}{called}`{twin}", thing)


def parameters(thing: Any) -> str:
    """A signature without types, which the text explains better."""
    signature = inspect.signature(getattr(thing, "__func__", thing))
    shown = [p.replace(annotation=p.empty, default=Default(p.default) if p.default is not p.empty else p.empty)
             for p in signature.parameters.values() if p.name not in ("self", "cls")]
    return str(signature.replace(parameters=shown, return_annotation=signature.empty))


class Default:
    """A default value as it is shown."""

    def __init__(self, value: Any) -> None:
        self.value = value

    def __repr__(self) -> str:
        return "..." if type(self.value) is object else repr(self.value)


def with_errors(text: str) -> str:
    """Return the text with the rows of its table made anew. The meaning of each exception stays."""
    meanings = dict(ERROR_ROW.findall(text))
    require_texts(ERRORS, meanings)
    rows = (error(cls, meanings[name]) for name, cls in ERRORS.items())
    return ERROR_ROW.sub(lambda _: next(rows), text)


def error(cls: type, meaning: str) -> str:
    builtin = [base.__name__ for base in cls.__bases__ if base.__module__ == "builtins" and base is not Exception]
    also = f" It is also {'an' if builtin[0][0] in 'AEIOU' else 'a'} `{builtin[0]}`." if builtin else ""
    return f"| `{cls.__name__}` | {meaning}{also} |"


# -- docs/reference/metrics-and-logs.md -----------------------------------------------------------------------------

# The first statistic of each group of counters in help_texts.py.
GROUPS = {
    "hits_local": "Lookups and loads", "served_hits": "Serving other workers", "stored": "Store and replication",
    "joins_challenged": "Gossip, counters and messages", "dials": "Connections", "refused_garbage": "Refused messages",
    "redis_misses": "Redis",
}


# These count steps of the engine, and call for no action of an operator. So they stand among the developers' pages.
OF_THE_ENGINE = re.compile("|".join((
    "flights|rebalancing|tombstones|counter_keys",
    "throttles_(calls|names|deciding|running|waiting|pauses|breakers_open|entered|refused)",
    "connections_(in|idle|accepted|cut|broken|refused_full|without_exchange)|waits_stretched|hosts_returned",
    "(hits|misses|adds)_window|writes_(posted|latched)|loads_(finished|claimed)|asks_by_.*|calls|served_(hits|misses|loads|not_me)",
    "permits_.*|peeks.*|pushes.*|handoff_pages|stored_refused|evicted_copies|deletes_applied|entries_repaired",
    "journal_(durable|recovery_percent|recoveries|compactions)|joins_challenged|gossip_refused|updates_refused",
    "counter_(rounds|pages_.*|refused)|dials|dials_unix|redials|replaced_peers|busy_polls.*|frames_.*|datagrams_.*",
    "refused_(receiver|sender|replay|bound|full|fields|value)",
    "reads_waiting|changes_late|refreshes_early|messages_(published|received)|counter_misplaced|kept_bytes",
    "journal_recovering|tags_forgotten|host_new|redis_(counters_lost|refused)",
    "redis_(misses|load_leases|waits|writes|writes_refused|deletes|counters|connects)")))


def statistics(page: str, *, of_the_engine: bool) -> str:
    """Return the page with the table below each group's heading made anew. All other text stays."""
    groups: dict[str, list[str]] = {heading: [] for heading in ("Gauges", *GROUPS.values())}
    heading = ""
    for name, text in help_texts.TEXTS.items():
        heading = GROUPS.get(name, heading)
        meaning = re.sub(r"\w+_\w+", r"`\g<0>`", text)
        if bool(OF_THE_ENGINE.fullmatch(name)) == of_the_engine:
            groups["Gauges" if name in metrics.GAUGES else heading].append(f"| `{name}` | {meaning} |\n")
    for heading, rows in groups.items():
        before, opening, rest = page.partition(f"## {heading}\n| statistic | meaning |\n|---|---|\n")
        if not opening:
            raise LookupError(f"a page of statistics has no table below the heading '{heading}'")
        page = before + opening + "".join(rows) + re.sub(r"\A(\|.*\n)*", "", rest)
    return page


EXAMPLE_BLOCK = re.compile(r"(<!-- (examples/[\w/.]+)(?:#(\w+))? -->\n```python\n).*?^```$", re.MULTILINE | re.DOTALL)


def example_block(found: re.Match[str]) -> str:
    """Return a block with the code that its comment names: a whole file, or the part below the line `# --- PART`."""
    opening, file, part = found.groups()
    code = (ROOT / "docs" / file).read_text()
    if part:
        _, heading, rest = code.partition(f"# --- {part}\n")
        if not heading:
            raise LookupError(f"{file} has no line '# --- {part}'")
        code = rest.partition("\n# --- ")[0]
    return opening + code.strip().replace("\n\n\n", "\n\n") + "\n```"


def guides() -> dict[Path, str]:
    """Return the pages that show code of docs/examples, with that code as it is now."""
    texts = {page: page.read_text() for page in (ROOT / "docs").rglob("*.md")}
    return {page: EXAMPLE_BLOCK.sub(example_block, text) for page, text in texts.items() if EXAMPLE_BLOCK.search(text)}


def made() -> dict[Path, str]:
    pages = {ROOT / "docs/reference/metrics-and-logs.md": False, ROOT / "docs/dev/STATISTICS.md": True}
    api = ROOT / "docs/reference/api.md"
    return {api: reference(api.read_text()), **tables.pages(), **guides(),
            **{page: statistics(page.read_text(), of_the_engine=which) for page, which in pages.items()}}


if __name__ == "__main__":
    for path, text in made().items():
        path.write_text(text)
