"""The pytest plugin of scripts/last_release.py. It lets old tests run although private code has moved.

Public is what the release's reference names. If a test imports something private that is no longer there, it gets
the one module or definition that now has that name. Without one, only the tests that use it are skipped.
"""

from __future__ import annotations

import builtins
import fnmatch
import importlib
import os
import pkgutil
import re
import sys
from collections.abc import Generator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NoReturn

import pytest

HERE = Path(__file__).parent  # the copy of the release
REFERENCE = (HERE / "docs" / "REFERENCE.md").read_text()
PUBLIC_MODULES = {"peerage", *re.findall(r"^## (peerage\.[\w.]+)", REFERENCE, re.M)}
_import = builtins.__import__


class _Gone:
    """Replaces a private name that no longer exists, and skips each test that uses it."""

    def __init__(self, path: str) -> None:
        self._path = path

    def __call__(self, *args: Any, **options: Any) -> NoReturn:
        pytest.skip(f"{self._path} was private, and is gone", allow_module_level=True)

    __mro_entries__ = __iter__ = __call__

    def __getattr__(self, name: str) -> Any:
        if name.startswith(("_", "pytest")):  # collection looks at every global
            raise AttributeError(name)
        self()


def _is_public(module: str, name: str) -> bool:
    is_named = re.search(rf"(^#+ `?|^\| `|{module}\.|import [\w, ]*)\b{name}\b", REFERENCE, re.M)
    return module in PUBLIC_MODULES and bool(is_named)


def _successor(module: str, name: str) -> Any:
    """Return the only module or definition that now has this name, or else a `_Gone`."""
    modules, definitions = [], []
    for path in (HERE / "python" / "peerage").rglob("*.py"):
        home = ".".join(path.relative_to(HERE / "python").with_suffix("").parts).removesuffix(".__init__")
        if path.stem.strip("_") == name.strip("_"):
            modules.append(home)
        if re.search(rf"^((async )?def {name}\(|class {name}\b|{name} =)", path.read_text(), re.M):
            definitions.append(f"{home}:{name}")
    found = modules or definitions
    return pkgutil.resolve_name(found[0]) if len(found) == 1 else _Gone(f"{module}.{name}")


def _find(module: str, name: str) -> Any:
    try:
        return getattr(_import(module, fromlist=[name]), name)
    except (ModuleNotFoundError, AttributeError):
        if _is_public(module, name):
            raise
    if module in PUBLIC_MODULES:
        importlib.import_module(module)  # fail if the public module itself can't be imported
    return _successor(module, name)


def _import_for_tests(
    name: str, globals: Any = None, locals: Any = None, fromlist: Sequence[str] | None = (), level: int = 0
) -> Any:
    is_ours = fromlist and not level and name.partition(".")[0] == "peerage"
    if is_ours and Path((globals or {}).get("__file__", "")).is_relative_to(HERE / "tests"):
        return SimpleNamespace(**{imported: _find(name, imported) for imported in fromlist or ()})
    return _import(name, globals, locals, fromlist or (), level)


def pytest_configure() -> None:
    builtins.__import__ = _import_for_tests


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for line in Path(os.environ["PEERAGE_TEST_DIFFERENCES"]).read_text().splitlines():
        pattern, _, reason = (part.strip() for part in line.partition("#"))
        if pattern and not reason:
            raise pytest.UsageError(f"the difference {pattern} needs a reason")
        for item in items:
            if fnmatch.fnmatchcase(item.nodeid, f"tests/{pattern}".replace("[", "[[]")):
                item.add_marker(pytest.mark.xfail(reason=reason, strict=not reason.startswith("at times")))


def pytest_runtest_setup() -> None:
    """Reset the warnings that are logged only once, so that a test does not depend on the tests before it."""
    if warnings := sys.modules.get("peerage._warnings"):
        warnings.warn_once.cache_clear()


def _lacks_private_name(failure: pytest.ExceptionInfo[BaseException]) -> bool:
    """Return whether the test failed by reading or patching a private name that is gone.

    An error within the package is always a failure.
    """
    error, place = failure.value, Path(failure.traceback[-1].path)
    if place.name == "monkeypatch.py":
        return isinstance(error, AttributeError | ImportError)
    if isinstance(error, AttributeError) and isinstance(error.obj, _Gone):
        return True
    if not isinstance(error, AttributeError) or not place.is_relative_to(HERE / "tests"):
        return False
    return bool(re.match(r"_[^_]", error.name or "")) and type(error.obj).__module__.startswith("peerage")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, Any]:
    report = yield
    if report.failed and call.excinfo and _lacks_private_name(call.excinfo):
        report.outcome = "skipped"
        report.longrepr = item.location[0], item.location[1], f"a private name is gone: {call.excinfo.value}"
    return report
