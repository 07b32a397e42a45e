"""The error for an argument without a key advises what its caller can really do."""

import importlib
import sys

import pytest

pytestmark = pytest.mark.quick

INSTALLED = """
import argparse, dataclasses

class Gateway:
    def fetch(self): return 1

@dataclasses.dataclass
class Configured:
    options: object = dataclasses.field(default_factory=argparse.Namespace)

    def fetch(self): return 1

def through(gateway): return 1
"""


@pytest.fixture
def app(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "installed_app.py").write_text(INSTALLED)
    monkeypatch.syspath_prepend(folder)
    yield importlib.import_module("installed_app")
    del sys.modules["installed_app"]


def test_an_installed_application_is_told_to_add_a_method(peers, app):
    for function, argument in [
        (app.Gateway.fetch, app.Gateway()),
        (app.Configured.fetch, app.Configured()),
        (app.through, app.Gateway()),
    ]:
        with pytest.raises(TypeError, match=f"{type(argument).__name__} needs a method __cache_key__") as raised:
            peers.cache("c").cached(function)(argument)
        assert "wrapper" not in str(raised.value)


@pytest.mark.parametrize(
    ("path", "contents", "convert"),
    [
        ("httpx.URL", "http://shop.test/", str),
        ("yarl.URL", "http://shop.test/", str),
        ("starlette.datastructures.URL", "http://shop.test/", str),
        ("httpx.Headers", {"accept": "text/html"}, dict),
        ("requests.structures.CaseInsensitiveDict", {"accept": "text/html"}, dict),
        ("starlette.datastructures.Headers", {"accept": "text/html"}, dict),
        ("werkzeug.datastructures.Headers", {"accept": "text/html"}, dict),
        ("multidict.CIMultiDict", {"accept": "text/html"}, dict),
    ],
)
def test_a_url_or_headers_are_to_be_converted(peers, path, contents, convert):
    module, _, name = path.rpartition(".")
    make = getattr(pytest.importorskip(module), name)

    @peers.cache("c").cached
    def fetch(given):
        return 1

    with pytest.raises(TypeError, match=rf"Pass {convert.__name__}\(given\) instead"):
        fetch(make(contents))
    assert [fetch.lookup(convert(make(contents))).tier for _ in range(2)] == ["load", "local"]
