"""The commands and monitors work in a copy of the package that lacks a feature."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import peerage

MONITORS = """
import peerage, peerage.dashboard, peerage.health, peerage.metrics, peerage._cli.top
peers = peerage.Peers().start()
assert peers.cache("c", ttl=5).cached(lambda: 7)() == 7
assert peers._node.answer("figures") and peers._node.answer("patches") and peers._node.answer("series")
print(peers._node.answer({question!r}))
"""


def python(folder, *arguments):
    env = os.environ | {"PYTHONPATH": str(folder)}
    return subprocess.run([sys.executable, *arguments], env=env, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize(
    ("feature", "command", "question"),
    [("http", "upstreams", "routes"), ("_databases", "invalidate-tables", "table orders")],
)
def test_only_what_needs_an_absent_feature_is_refused(tmp_path, feature, command, question):
    shutil.copytree(Path(peerage.__file__).parent, tmp_path / "peerage")
    shutil.rmtree(tmp_path / "peerage" / feature)
    refused = python(tmp_path, "-m", "peerage", command)
    assert refused.returncode == 2
    assert f"this command needs peerage.{feature}," in refused.stderr
    assert python(tmp_path, "-m", "peerage", "keygen").returncode == 0
    monitored = python(tmp_path, "-c", MONITORS.format(question=question))
    assert (monitored.stdout, monitored.stderr) == ("None\n", "")


def test_the_commands_import_http_only_when_they_need_it():
    program = "import sys, peerage._cli.cli as cli; cli.main(['keygen']); sys.exit('peerage.http' in sys.modules)"
    assert python(Path(peerage.__file__).parents[1], "-c", program).returncode == 0
