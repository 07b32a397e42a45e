"""Every lasting patch goes through `install`, is in the manual, and is installed only when a feature needs it."""

import ast
import json
import re
from pathlib import Path

import pytest
from rig import output_of

from peerage._node.processes._servers import SERVERS
from peerage._peers.plugins import whole_catalog

CATALOG = whole_catalog()
OF_NAMES = {name for name in CATALOG if name.endswith(".names")}  # these patches only read, and share one mechanism
ROOT = Path(__file__).resolve().parents[3]
PACKAGE = ROOT / "python/peerage"

# Matches the calls that register a lasting callback with a library or with the interpreter.
REGISTERING = re.compile(
    r".*signal.*\.connect|.*\.(listen|listens_for|base_listen|Finalize|addSystemEventTrigger|add_signal_handler)|receiver"
    r"|signal\.(signal|set_wakeup_fd)|threading\.(_register_atexit|set\w+)|sys\.(set\w+|addaudithook|monitoring\..*)"
    r"|(sys\.(meta_path|path_hooks)|gc\.callbacks|.*\.execute_wrappers)\.(append|insert)|.*\.cfg\.set"
    r"|_native\.Node\.guard_\w+|(mock\.)?patch(\.object)?"
)
LOOKED_UP = re.compile(r"sys\.modules|importlib\.import_module\(|pkgutil\.resolve_name\(|_module\(")
# These changes are no patches: they end with their call, concern only peerage, or are described under "What is not a
# patch" in the manual.
NO_PATCHES = {
    "_base/patches/__init__.py": {"signal.connect"},
    "_databases/sqlalchemy/transactions.py": {"context.post_exec"},
    "_adapters/django/connections.py": {"mock.patch.object"},
    "_node/processes/_exits.py": {"signal.signal"},
    "_coordination/owned/_upstream/holder.py": {"signal.signal", "loop.add_signal_handler"},  # a program of its own
    "_cli/cli.py": {"dashboard_command.listen"},  # it opens a socket
    "_cli/dashboard.py": {"signal.signal"},  # a program of its own
    "http/_hooks/mocks.py": {"owner.__getattribute__"},  # a step of `Changes.wrap`, so it runs inside of `install`
    "integrations/django/_pages/declarations.py": {"receiver"},
    "integrations/django/_definitions.py": {"setting_changed.connect"},
    "integrations/django/_upstreams.py": {"setting_changed.connect"},
}


def outside_of_install(scope):
    """Return the AST nodes of a scope, except those inside an `install` block."""
    nodes = [scope]
    for node in nodes:
        if not (type(node) is ast.With and any("install(" in ast.unparse(item) for item in node.items)):
            nodes += ast.iter_child_nodes(node)
    return nodes


def dotted(node):
    """Return a dotted name such as `a.b.c`. `ast.unparse` does that too, but would make the test slow."""
    if type(node) is ast.Attribute:
        return f"{dotted(node.value)}.{node.attr}"
    if type(node) is ast.Call:
        return f"{dotted(node.func)}()"
    return f"{dotted(node.value)}[]" if type(node) is ast.Subscript else getattr(node, "id", "?")


def imported_names(nodes):
    """Return the names that a module imports from other packages."""
    names = set()
    for node in nodes:
        if type(node) is ast.Import or (type(node) is ast.ImportFrom and not node.level):
            names |= {(alias.asname or alias.name).partition(".")[0] for alias in node.names}
    return names - {"peerage"}


def is_foreign(node, names):
    """Return whether an expression names a module, class or function of another package."""
    text = dotted(node)
    return bool(LOOKED_UP.match(text)) or ("(" not in text and text.partition(".")[0] in names)


def is_wrapper_of(value, target, nodes):
    """Return whether `value` is a function that replaces `target`, which the same scope also reads."""
    text = dotted(target)
    if text.startswith(("self.", "cls.")):
        return False
    if isinstance(value, ast.Call):
        return "partial" in dotted(value.func) and text in map(dotted, value.args)
    functions = {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
    return (isinstance(value, ast.Lambda) or dotted(value) in functions) and any(
        isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Load) and dotted(node) == text for node in nodes
    )


def patches_in(source):
    """Return what a module assigns to or calls, outside of `install`, to change another library."""
    scopes, found = [outside_of_install(scope) for scope in ast.parse(source).body], set()
    imported = imported_names(node for nodes in scopes for node in nodes)
    for nodes in scopes:
        steps = [node for node in nodes if type(node) in (ast.Assign, ast.Call)]
        names = imported | {
            target.id
            for step in steps
            for target in getattr(step, "targets", ())
            if isinstance(target, ast.Name) and is_foreign(step.value, imported)
        }
        for step in steps:
            match step:
                case ast.Call(ast.Name("setattr" | "delattr"), [owner, *_]) if is_foreign(owner, names):
                    found.add(ast.unparse(step))
                case ast.Call(ast.Attribute(ast.Name(name), "connect")) if name in imported:
                    found.add(dotted(step.func))
                case ast.Call(function) if REGISTERING.fullmatch(dotted(function)):
                    found.add(dotted(function))
                case ast.Assign(targets, value):
                    found |= {
                        dotted(target)
                        for target in targets
                        if isinstance(target, ast.Attribute)
                        and (is_foreign(target.value, names) or is_wrapper_of(value, target, nodes))
                    }
    return found


@pytest.mark.quick
def test_nothing_is_patched_outside_of_install():
    found = {str(path.relative_to(PACKAGE)): patches_in(path.read_text()) for path in PACKAGE.rglob("*.py")}
    assert {name: patches for name, patches in found.items() if patches} == NO_PATCHES


@pytest.mark.quick
@pytest.mark.parametrize(
    "statement",
    [
        "Session.get = get",
        "threading.Thread.start = start",
        "sys.modules['uwsgi'].atexit = close",
        "server = sys.modules['uvicorn.server'].Server; server.shutdown = shutdown",
        "setattr(pkgutil.resolve_name(path), name, wrapper)",
        "db.commit = functools.partial(commit_by, db.commit)",
        "own = worker.notify; worker.notify = lambda: own()",
        "signals.task_prerun.connect(begin)",
        "connection_created.connect(watch)",
        "event.listen(Session, 'after_begin', watch)",
        "signal.signal(15, stop)",
        "db.execute_wrappers.append(watch)",
        "sys.addaudithook(watch)",
    ],
)
def test_that_check_finds_each_kind_of_patch(statement):
    imports = "import sys, threading\nfrom library import Session, connection_created\n"
    assert patches_in(f"{imports}def patch():\n    {statement}")
    assert not patches_in(f"{imports}def patch():\n    with install('name'):\n        {statement}")


@pytest.mark.quick
def test_exactly_the_patches_that_exist_are_documented():
    rows = re.findall(r"^\| `([\w.]+)` \|", (ROOT / "docs/dev/PATCHES.md").read_text(), re.MULTILINE)
    assert sorted(rows) == sorted([*CATALOG.keys() - OF_NAMES, "SERVER.names"])


@pytest.mark.quick
def test_each_patch_of_the_catalog_is_installed_somewhere():
    source = "".join(path.read_text() for path in PACKAGE.rglob("*.py"))
    assert set(re.findall(r'\b(?:install|patch_lifespan|Hook)\("([\w.]+)"', source)) == CATALOG.keys() - OF_NAMES
    assert {f"{server.package}.names" for server in SERVERS} == OF_NAMES


FEATURES = """
import json, os, sys, django, django.conf, django.core.handlers.wsgi, celery, flask, sqlalchemy.orm, uvicorn.server
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
from django.db import connection, models
import peerage
from peerage._base import patches as _patches

recorded, replace, seen = set(), _patches.Changes.replace, set()
def recording(changes, owner, name, value, **options):
    recorded.add(id(value))
    replace(changes, owner, name, value, **options)
_patches.Changes.replace = recording

def report():
    print(json.dumps(sorted(_patches.installed - seen)))
    seen.update(_patches.installed)

def price(pk: int):
    return pk
peerage.cache("values", transactions=False).set("key", 1), connection.cursor()
report()
peerage.cache("plain").cached(price)(1)
report()
peerage.cache("rows").cached(name="of_row")(lambda row: 1)
report()
class Product(models.Model):
    __cache_key__ = lambda row: row.pk
    class Meta:
        app_label = "shop"
class Order(sqlalchemy.orm.declarative_base()):
    __tablename__, __cache_key__ = "order", lambda row: row.id
    id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
report()

def is_ours(value):
    code = getattr(value, "__code__", None) if type(value) is type(report) else None
    return code is not None and code.co_filename.startswith(os.path.dirname(peerage.__file__) + os.sep)
modules = [module for name, module in list(sys.modules.items()) if not name.startswith(("peerage", "__"))]
classes = [value for module in modules for value in vars(module).values() if issubclass(type(value), type)]
found = {id(value): name for owner in (*modules, *classes) for name, value in vars(owner).items() if is_ours(value)}
print(json.dumps([len(found), [found[key] for key in found.keys() - recorded], _patches.failures]))
"""


def test_each_feature_installs_only_its_own_patches_and_no_function_of_ours_gets_into_a_library_otherwise():
    *steps, (count, unrecorded, failures) = map(json.loads, output_of("-c", FEATURES).splitlines())
    assert [[name for name in step if name != "python.threads"] for step in steps] == [
        ["celery.refusal"],
        ["django.transactions", "python.dependent_threads", "sqlalchemy.get", "sqlalchemy.transactions"],
        ["celery.tasks", "django.models", "django.requests", "flask.requests", "sqlalchemy.models"],
        ["django.rows", "sqlalchemy.rows", "sqlalchemy.sessions"],
    ]
    assert count >= 6 and (unrecorded, failures) == ([], {})
