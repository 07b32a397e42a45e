"""The sources name some of our modules and classes in strings. After a move, most of those would fail silently."""

import ast
import importlib
import os
import pickle
import re
from pathlib import Path

import pytest

import peerage
import peerage.shapes
from peerage._base import log_lines
from peerage._databases.rows import columns, stored_forms, storing

pytestmark = pytest.mark.quick
ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "python/peerage"
PUBLIC = "|".join(path.stem for path in PACKAGE.glob("[!_]*"))
# Other strings that begin with "peerage." name caches and attributes of spans.
NAME_OF_CODE = re.compile(rf"peerage\.(_\w+|{PUBLIC})(\.\w+)*\.?")


def is_module(name):
    path = PACKAGE.parent.joinpath(*name.split("."))
    return name == "peerage._native" or path.with_suffix(".py").is_file() or (path / "__init__.py").is_file()


def is_current(name):
    """Return whether a name is a module's name, or matches a class's own module and name."""
    if is_module(name):
        return True
    module, _, attribute = name.rpartition(".")
    found = getattr(importlib.import_module(module), attribute, None) if is_module(module) else None
    return found is not None and found.__module__ == module


def is_name_of_code(node):
    return isinstance(node, ast.Constant) and isinstance(node.value, str) and NAME_OF_CODE.fullmatch(node.value)


def names_in(path):
    """Return the names of our code in a file's strings, without labels of context variables and former names."""
    nodes = list(ast.walk(ast.parse(path.read_text())))
    skipped = set()
    for node in nodes:
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("ContextVar"):
            skipped.update(node.args)
        elif isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "MOVES":
            skipped.update(row.elts[0] for row in node.value.elts)
    return {node.value.rstrip(".") for node in nodes if is_name_of_code(node) and node not in skipped}


def test_the_package_names_only_modules_and_classes_that_exist():
    named = [(path.name, name) for path in PACKAGE.rglob("*.py") for name in names_in(path)]
    assert len(named) > 10
    assert not [(file, name) for file, name in named if not is_current(name)]


def test_the_binding_imports_only_modules_and_functions_that_exist():
    source = "".join(path.read_text() for path in (ROOT / "native/binding").glob("*.c"))
    named = re.findall(r'(?:PyImport_ImportModule|module_attribute)\("(peerage[\w.]*)"(?:,\s*"(\w+)")?', source)
    assert len(named) > 5
    assert not [pair for pair in named if not hasattr(importlib.import_module(pair[0]), pair[1] or "__name__")]


def test_a_stored_row_reaches_the_check_of_its_columns(monkeypatch):
    checked = []
    monkeypatch.setattr(peerage.shapes, "check_columns", checked.append)
    pickle.loads(storing._check_of({int}) + pickle.NONE + pickle.STOP)
    assert checked == [(int, "", None, "")]


def test_the_packer_knows_the_module_of_our_rows_of_columns():
    assert columns.__name__ in stored_forms.COLUMN_MODULES


def test_the_log_knows_the_folder_of_the_whole_package():
    assert os.path.dirname(peerage.__file__) + os.sep == log_lines._PACKAGE
