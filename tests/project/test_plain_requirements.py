"""The README's test command installs only the extra `smoke`. CI installs more, so it would not notice a lack."""

import ast
import importlib.metadata

import parts
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name


def installed_by(requirement):
    """Return the names of all distributions that a requirement brings, also indirectly."""
    seen, waiting = set(), [Requirement(requirement)]
    while waiting:
        wanted = waiting.pop()
        for extra in "", *wanted.extras:
            if (step := (canonicalize_name(wanted.name), extra)) not in seen:
                seen.add(step)
                needs = map(Requirement, importlib.metadata.requires(wanted.name) or ())
                waiting += [need for need in needs if not need.marker or need.marker.evaluate({"extra": extra})]
    return {name for name, _ in seen}


def unguarded_imports(path):
    """Yield the packages that a module imports at its top level, before any `importorskip`."""
    for statement in ast.parse(path.read_text()).body:
        match statement:
            case ast.Import(names):
                yield from (alias.name.partition(".")[0] for alias in names)
            case ast.ImportFrom(str(module)):
                yield module.partition(".")[0]
            case ast.Assign() | ast.Expr() if "importorskip" in ast.unparse(statement):
                return


def test_the_plain_run_collects_no_module_that_imports_more_than_it_installs(root):
    available, providers = installed_by("peerage[smoke]"), importlib.metadata.packages_distributions()
    collected = [path for path in root.glob("tests/**/test_*.py") if parts.may_have_tests_of("plain", path)]
    assert len(collected) > 100
    assert not [
        f"{path.name}: {package}"
        for path in collected
        for package in unguarded_imports(path)
        if package in providers and available.isdisjoint(map(canonicalize_name, providers[package]))
    ]
