"""The core stays small, knows no other library, and calls features only through small interfaces (seams).

The contract in pyproject.toml checks the core's imports, and test_without_features.py runs the core alone.
"""

import ast
import importlib
import inspect
import re
import typing

import pytest
from rig.core import CORE, FEATURES, PACKAGE, core_files

from peerage._base.seam import Seam

pytestmark = pytest.mark.quick

LINES_MAX = 28_500
MEMBERS_MAX = 8
LIBRARY = re.compile(
    r"aiohttp|boto|curl_cffi|httpcore|httpx|openai|urllib3|urllib\.(error|request)|^requests(\.\w|$)"  # HTTP clients
    r"|peewee|sqlalchemy|sqlmodel|tortoise|(?<![a-z])_sa_"  # ORMs
    r"|asgiref|django|fastapi|flask|jinja|litestar|ninja|quart(?!er)|sanic|starlette|tornado|werkzeug",  # frameworks
    re.IGNORECASE,
)
FEATURE = re.compile(rf"peerage\.({'|'.join(FEATURES)})\b")
SERVERS = PACKAGE / "_node/processes/_servers"  # some web servers are parts of a framework


def words_in(source):
    """Yield the identifiers and strings of some code, without its comments and docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)}
    for node in nodes:
        if node not in docstrings:
            for _, field in ast.iter_fields(node):
                yield from (each for each in (field if type(field) is list else [field]) if type(each) is str)


def test_each_part_of_the_package_is_of_the_core_or_a_feature():
    parts = {path.stem for path in PACKAGE.iterdir() if path.suffix == ".py" or (path / "__init__.py").is_file()}
    assert parts == {*CORE, *FEATURES, "__init__", "__main__"}


def test_the_core_is_small():
    assert sum(path.read_text().count("\n") for path in core_files()) <= LINES_MAX


def test_the_code_of_the_core_names_no_http_client_orm_or_web_framework():
    files = [path for path in core_files() if path.parent != SERVERS]
    assert not [(path.name, word) for path in files for word in words_in(path.read_text()) if LIBRARY.search(word)]


def test_only_peers_names_the_module_of_a_feature():
    """The import contract does not see `import_module`, `sys.modules` and the binding's imports."""
    files = [path for path in core_files() if path.parent.name != "_peers" and path.name != "moved.py"]
    assert not [(path.name, word) for path in files for word in words_in(path.read_text()) if FEATURE.match(word)]
    binding = "".join(path.read_text() for path in (PACKAGE.parents[1] / "native/binding").glob("*.c"))
    assert not [word for word in re.findall(r'"(peerage[\w.]*)"', binding) if FEATURE.match(word)]


@pytest.mark.parametrize(
    "code",
    [
        "import django.db",
        "from requests.models import Response",
        "'sqlalchemy.orm' in sys.modules",
        "hasattr(cls, '_sa_class_manager')",
        "def _sees_flask(): ...",
        "warn(f'{name} is a marker of FastAPI')",
    ],
)
def test_that_check_finds_a_name_in_code_but_not_in_a_docstring(code):
    assert any(map(LIBRARY.search, words_in(code)))
    assert not any(map(LIBRARY.search, words_in(f'"""{code}"""  # {code}')))


def seams():
    """Return each seam (an interface through which the core calls a feature), with its protocol."""
    found = []
    for path in core_files():
        if re.search(r"^\w+.* = Seam\(", path.read_text(), re.MULTILINE):
            module = importlib.import_module(".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts))
            for name, seam in vars(module).items():
                if isinstance(seam, Seam):
                    (protocol,) = typing.get_args(eval(module.__annotations__[name], vars(module)))
                    found.append(pytest.param(seam, protocol, id=protocol.__name__))
    assert found
    return found


@pytest.mark.parametrize("seam, protocol", seams())
def test_a_seam_is_a_small_documented_protocol_with_a_default_and_a_feature(seam, protocol):
    assert typing.Protocol in protocol.__bases__ and protocol.__doc__
    members = {name for name in (*vars(protocol), *inspect.get_annotations(protocol)) if not name.startswith("_")}
    assert 0 < len(members) <= MEMBERS_MAX
    assert seam.current is not seam.default
    assert all(hasattr(each, name) for each in (seam.default, seam.current) for name in members)
