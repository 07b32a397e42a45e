"""Describes the core of the Python package and its features, as the import contract in pyproject.toml lists them."""

import shutil
import sys
from pathlib import Path

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "python/peerage"

_CONTRACTS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
(_CONTRACT,) = (each for each in _CONTRACTS if each["name"] == "The core imports no feature")
CORE = [*(name.removeprefix("peerage.") for name in _CONTRACT["source_modules"]), "_peers"]
FEATURES = [name.removeprefix("peerage.") for name in _CONTRACT["forbidden_modules"]]


def core_files():
    return sorted(path for name in CORE for path in (PACKAGE / name).rglob("*.py"))


def copy_without(features, folder):
    """Copy the package into a folder, without these features. Return that folder, for PYTHONPATH."""
    deleted = {*features, *(f"{name}.py" for name in features)}
    shutil.copytree(PACKAGE, folder / "peerage", ignore=lambda parent, _: deleted if Path(parent) == PACKAGE else ())
    return folder
