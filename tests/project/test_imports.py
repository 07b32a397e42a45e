"""Which module of the Python package may import which, and what a process loads. test_layers.py does the same for C."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest
from environment import clean_environment

PACKAGE = Path(__file__).resolve().parents[2] / "python/peerage"
MODULES_MAX = 50

# A module may import those of its own layer and of earlier ones. Any other module is in the core.
LAYERS = {
    "core": (),
    "features": ("bus", "counters", "leases", "presence", "_safety_net"),
    "monitoring": ("explain", "fleet", "health", "help_texts", "metrics", "typed_keys", "_listing", "_replica_health"),
    "frameworks": ("integrations",),
    "owned names": ("owned",),      # they are an ASGI application
    "programs": ("__main__", "cli", "dashboard", "doctor", "testing", "top"),
}
RANKS = {name: rank for rank, names in enumerate(LAYERS.values()) for name in names}
EDGES = {*LAYERS["frameworks"], *LAYERS["programs"]}


def imports(node, is_deferred=False):
    """(node, is it inside a function?) of each import that runs."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Import | ast.ImportFrom):
            yield child, is_deferred
        elif not (isinstance(child, ast.If) and ast.unparse(child.test) == "TYPE_CHECKING"):
            yield from imports(child, is_deferred or isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef))


def targets(node, folder):
    """The top-level modules and folders of the package that the line names."""
    names = [alias.name.split(".") for alias in node.names]
    if isinstance(node, ast.ImportFrom):
        base = ["peerage", *folder][: len(folder) + 2 - node.level] if node.level else []
        names = [[*base, *filter(None, (node.module or "").split(".")), *name] for name in names]
    return {name[1] for name in names if name[0] == "peerage" and len(name) > 1}


def wrong_imports(package):
    """A function may load a later layer on first use, but never an edge. Only functions load the safety net."""
    for path in sorted(package.rglob("*.py")):
        *folder, _ = parts = path.relative_to(package).with_suffix("").parts
        if parts[0] == "_compat" and parts[1] not in ("__init__", "renamed"):       # each is loaded by its old name
            continue
        own = RANKS.get(parts[0], 0)
        for node, is_deferred in imports(ast.parse(path.read_text())):
            for target in targets(node, folder) - {parts[0]}:
                is_above = RANKS.get(target, 0) > own
                if (is_above and target in EDGES) or (not is_deferred and (is_above or target == "_safety_net")):
                    yield f"{path.relative_to(package)}:{node.lineno} imports {target}"


@pytest.mark.quick
def test_no_layer_imports_one_above_it():
    assert list(wrong_imports(PACKAGE)) == []


@pytest.mark.quick
@pytest.mark.parametrize("path, line, is_wrong", [
    ("node.py", "from .integrations.asgi import Lifespan", True), ("node.py", "def f(): from . import cli", True),
    ("_values/a.py", "from .. import leases", True), ("leases/a.py", "import peerage.metrics", True),
    ("integrations/django/a.py", "from ..._safety_net import held", True),
    ("peers.py", "def f(): from . import bus", False), ("leases/a.py", "from ..node import Node", False)])
def test_the_check_finds_a_wrong_import(tmp_path, path, line, is_wrong):
    (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / path).write_text(line)
    assert len(list(wrong_imports(tmp_path))) == is_wrong


PROGRAM = f"""
import dataclasses, enum, functools, sys, peerage

def loaded(start="peerage"):
    return sorted(name for name in sys.modules if name.startswith(start))

assert len(loaded()) <= {MODULES_MAX}, loaded()

Colour = enum.Enum("Colour", "RED")
Point = dataclasses.make_dataclass("Point", ["x"])
Point.__module__ = "__main__"
cached = peerage.cache().cached(name="f", tags=["{{value}}"])(functools.wraps(lambda value: 1)(lambda value: 1))
for value in 1, "a", [1.5, {{"a": b""}}], Colour.RED, Point(1):
    assert [cached.lookup(value).tier, cached.lookup(value).tier] == ["load", "local"]
    cached.invalidate(value)
assert not loaded("peerage.leases") and not loaded("peerage.metrics")

import django.conf
django.conf.settings.configure(ALLOWED_HOSTS=["*"])
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page
view = cache_page(60, vary=lambda request: 1)(lambda request: HttpResponse(len(vars(request))))
assert "Age" in [view(RequestFactory().get("/")) for _ in range(2)][1]
assert not loaded("peerage._safety_net") and not loaded("peerage.owned")

import peerage.bus, peerage.owned.owned, peerage.presence
assert all(map(callable, (peerage.bus, peerage.cache, peerage.owned, peerage.presence)))
assert peerage.metrics.text and peerage.leases.lease.Lease is peerage.Lease and peerage.integrations.asgi.Lifespan
assert all(hasattr(peerage, name) and name in dir(peerage) for name in peerage.__all__)
"""


def test_a_process_loads_only_what_it_uses():
    subprocess.run([sys.executable, "-c", PROGRAM], env=clean_environment(), check=True, timeout=120)
