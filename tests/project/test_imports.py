"""Tests which modules a process loads. pyproject.toml says which module may import which."""

import subprocess
import sys
from unittest import mock

import pytest
from rig import clean_environment

import peerage

MODULES_MAX = 97  # 14 of them are the servers' adapters, which a fork hook must not have to import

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
assert not loaded("peerage._coordination.leases") and not loaded("peerage.metrics")

import django.conf
django.conf.settings.configure(ALLOWED_HOSTS=["*"])
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page
view = cache_page(60, vary=lambda request: 1)(lambda request: HttpResponse(len(vars(request))))
assert "Age" in [view(RequestFactory().get("/")) for _ in range(2)][1]
assert not any(map(loaded, ["peerage._adapters.safety_net", "peerage._coordination.owned", "peerage._databases.rows"]))
assert not loaded("peerage._databases.tables")

assert peerage.metrics.text and peerage.testing.clean
assert all(hasattr(peerage, name) and name in dir(peerage) for name in peerage.__all__)
"""


def test_a_process_loads_only_what_it_uses():
    subprocess.run([sys.executable, "-c", PROGRAM], env=clean_environment(), check=True, timeout=120)


FUNCTIONS = "bus, cache, owned, presence"


@pytest.mark.quick
@pytest.mark.skipif(sys.version_info < (3, 15), reason="no lazy imports")
@pytest.mark.parametrize("server", ["", "import gunicorn; gunicorn.__name__"])
@pytest.mark.parametrize(
    "mode, imports",
    [
        ("normal", f"lazy from peerage import {FUNCTIONS}"),
        ("all", f"from peerage import {FUNCTIONS}"),
    ],
)
def test_lazy_imports_give_the_functions(server, mode, imports):
    program = f"""{server}
{imports}
lazy from peerage import Bus, Cache
assert all(map(callable, ({FUNCTIONS}))) and type(bus("news")) is Bus and type(cache()) is Cache
import sys, types
loaded = dict(sys.modules)
for name, module in loaded.items():
    lazy_names = [key for key, value in vars(module).items() if type(value) is types.LazyImportType]
    if name.startswith("peerage.") and lazy_names:
        assert name.startswith("peerage._base"), name  # it installs the filter, so it is loaded before that
        [getattr(module, key) for key in lazy_names]
assert sys.modules.keys() == loaded.keys()
"""
    subprocess.run(
        [sys.executable, "-c", program],
        env=clean_environment() | {"PYTHON_LAZY_IMPORTS": mode},
        check=True,
        timeout=120,
    )


@pytest.mark.quick
def test_a_function_that_is_imported_on_first_use_can_be_patched():
    function = peerage.bus
    with mock.patch("peerage.bus") as patched:
        assert peerage.bus is patched
    assert peerage.bus is function
