"""The extension for development is rebuilt where an edit has touched it, and no benchmark measures it."""

import re
import subprocess
import sysconfig

import pytest
from rig import run_python

from peerage import _native

pytestmark = pytest.mark.skipif(not hasattr(_native, "_FOR_DEVELOPMENT"), reason="the extension is the optimized one")


def compiled_after_an_edit(root, file):
    """Return the sources that make would compile. It only pretends that the file has changed."""
    plan = subprocess.check_output(
        [
            "make",
            "-n",
            "-W",
            file,
            "-o",
            "FORCE",
            "BUILD=build/check",
            "place-extension",
            "PYTHON_ABI=" + sysconfig.get_config_var("SOABI"),
        ],
        cwd=root / "native",
        text=True,
    )
    assert "link " in plan
    return set(re.findall(r" -c (\S+\.c) ", plan))


@pytest.mark.parametrize("file", ["core/base/map.c", "binding/module.c"])
def test_an_edited_source_is_compiled_alone(root, file):
    assert compiled_after_an_edit(root, file) == {file}


def test_an_edited_header_rebuilds_all_that_includes_it(root):
    native, header = root / "native", "core/base/bytes.h"
    sources = [*native.glob("binding/*.c"), *native.glob("core/*/*.c")]
    including = {str(path.relative_to(native)) for path in sources if f'"{header}"' in path.read_text()}
    assert {name.split("/")[0] for name in including} == {"binding", "core"}
    assert including <= compiled_after_an_edit(root, header)


def test_the_benchmark_refuses_it(root):
    done = run_python(root / "scripts/bench.py", "--only", "local_hit")
    assert done.returncode == 2 and "build for development" in done.stderr and not done.stdout
