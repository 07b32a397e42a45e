"""The built extension and library export only what they should, the asserts of the core are active, and the
source package can be built.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import zipfile
from pathlib import Path

import pytest
from rig import clean_environment, output_of

ROOT = Path(__file__).resolve().parents[2]
NATIVE = ROOT / "native"


def run(*arguments, **options):
    done = subprocess.run(
        [str(argument) for argument in arguments],
        text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options,
    )  # fmt: skip
    assert done.returncode == 0, f"{arguments}: status {done.returncode}\n{done.stdout[-8000:]}"
    return done.stdout


def exported(library):
    listed = run("nm", "-D", "--defined-only", "-P", library)
    return {line.split()[0].split("@")[0] for line in listed.splitlines()}


@pytest.fixture(scope="session")
def extension():
    import peerage._native

    return Path(peerage._native.__file__)


@pytest.fixture(scope="session")
def shared_library(native_build):
    return native_build("check") / "libpeerage.so"


def test_the_extension_exports_its_init_function_only(extension):
    assert exported(extension) == {"PyInit__native"}


def test_the_library_exports_the_public_header_only(shared_library):
    names = exported(shared_library)
    assert names and all(name.startswith("peerage_") for name in names), names


def test_asserts_of_the_core_are_active_in_the_extension(extension):
    """Python compiles extensions with -DNDEBUG, which would turn them off. An active assert leaves its text in the
    file, unless the compiler proves it true or drops its function."""
    texts = {text for path in NATIVE.glob("core/*/*.c") for text in re.findall(rb"\bassert\((.{12,})\);", path.read_bytes())}
    built = extension.read_bytes()
    assert len([text for text in texts if text + b"\0" in built]) > len(texts) / 2 > 10


def planned_build(tmp_path, **environment):
    """Returns the arguments that setup.py gives make for the library. Only quiet calls (-s) reach the real make."""
    make = tmp_path / "gmake"
    make.write_text(f"""#!/bin/sh
case " $* " in *" -s "*) exec {shutil.which("make")} "$@";; esac
echo "$@" >{tmp_path}/asked
exit 1
""")
    make.chmod(0o755)
    inherited = {name: value for name, value in os.environ.items() if name not in ("CC", "CFLAGS", "LDFLAGS")}
    done = subprocess.run(
        [sys.executable, "setup.py", "build_ext", "-b", tmp_path / "lib", "-t", tmp_path / "temp"], cwd=ROOT,
        env=inherited | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PEERAGE_BUILD": str(tmp_path / "native")} | environment,
        check=False, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert (tmp_path / "asked").exists(), done.stdout
    return (tmp_path / "asked").read_text()


def test_the_extension_is_optimized_at_link_time(tmp_path):
    assert "-flto" in planned_build(tmp_path)


def test_cflags_of_the_user_get_no_optimization_added(tmp_path):
    assert "-flto" not in planned_build(tmp_path, CFLAGS="-O1")


@pytest.mark.parametrize("tool, script", [
    ("CC", 'case "$*" in *-flto*) exit 1;; esac; exec cc "$@"'),
    ("LDSHARED", 'exec cc -shared "$@" -fno-lto -fno-use-linker-plugin'),
])
def test_tools_that_can_not_optimize_at_link_time_build_without(tmp_path, tool, script):
    (tmp_path / "tool").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "tool").chmod(0o755)
    assert "-flto" not in planned_build(tmp_path, **{tool: str(tmp_path / "tool")})


def test_c_examples_run_against_the_library(shared_library):
    examples = sorted(path.stem for path in (NATIVE / "examples").glob("*.c"))
    assert examples
    for name in examples:
        run(shared_library.parent / "examples" / name, timeout=60)


def test_a_failed_build_names_the_missing_debian_package(tmp_path):
    """The compiler of this test finds no headers, as on a machine where they are not installed."""
    compiler = tmp_path / "cc"
    compiler.write_text("#!/bin/sh\nexit 1\n")
    compiler.chmod(0o755)
    done = subprocess.run(
        ["make", "-C", NATIVE, f"CC={compiler}", f"BUILD={tmp_path}/build", "libpeerage.a"],
        env=os.environ | {"PKG_CONFIG_LIBDIR": str(tmp_path)},
        text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
    )  # fmt: skip
    assert done.returncode != 0
    lines = [line for line in done.stderr.splitlines() if "missing" in line]
    assert len(lines) == 1
    for package in ("libssl-dev", "libsodium-dev", "libev-dev"):
        assert package in lines[0]


@pytest.mark.timeout(1200)
def test_the_source_package_builds(tmp_path):
    """The wheel is built outside of the repository, as users build it. It is imported, and passes the load test."""
    source = tmp_path / "tree"
    ignored = shutil.ignore_patterns(
        ".git", ".venv", "build", "dist", "*.egg-info", "__pycache__", "*.so", ".pytest_cache"
    )
    shutil.copytree(ROOT, source, ignore=ignored)
    run(sys.executable, "setup.py", "-q", "sdist", "-d", tmp_path / "dist", cwd=source)
    (archive,) = (tmp_path / "dist").glob("*.tar.gz")
    with tarfile.open(archive) as tar:
        names = {name.split("/", 1)[1] for name in tar.getnames() if "/" in name}
    for wanted in ("native/Makefile", "native/core/base/base.h", "native/include/peerage.h", "LICENSE"):
        assert wanted in names
    assert not [name for name in names if name.endswith((".o", ".so", ".pyc"))]

    run(
        sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation",
        "--disable-pip-version-check", "-w", tmp_path / "wheels", archive, cwd=tmp_path,
        env=os.environ | {"PEERAGE_WERROR": "1"},
    )  # fmt: skip
    (wheel,) = (tmp_path / "wheels").glob("*.whl")
    with zipfile.ZipFile(wheel) as unpacked:
        names = set(unpacked.namelist())
        unpacked.extractall(tmp_path / "site")
    suffix = sysconfig.get_config_var("EXT_SUFFIX")
    assert {"peerage/_native" + suffix, "peerage/py.typed", "peerage/_native.pyi"} <= names
    assert {name.split("/")[0].split("-")[0] for name in names} == {
        "peerage", "peerage_demo", "peerage.pth", "peerage.start", "_peerage_startup.py"
    }  # fmt: skip
    where = run(
        sys.executable, "-c", "import peerage._native as native; print(native.__file__)",
        cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(tmp_path / "site")},
    )  # fmt: skip
    assert where.strip().startswith(str(tmp_path / "site"))

    load = output_of(ROOT / "scripts/coalescing_load.py", "--nodes", 3, "--seconds", 3, "--json",
                     env=clean_environment() | {"PYTHONPATH": str(tmp_path / "site"), "PEER_TIMEOUT": "5"})
    assert 1 <= json.loads(load)["fetches_per_key_per_ttl"] <= 1.05
