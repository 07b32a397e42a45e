"""Rules for the source files: which file may include which, what the core may call, and how files begin.

The layers are native/core <- native/shell <- native/binding. No layer includes one above it. Within a layer,
no two folders include each other, directly or in a circle. The tests read the #include lines, so there is no
list to maintain.
"""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.quick
ROOT = Path(__file__).resolve().parents[2]
NATIVE = ROOT / "native"

# Layer -> the layers that it may include.
LAYERS = {
    "core": ("core",),
    "shell": ("core", "shell", "include"),
    "binding": ("core", "shell", "include", "binding"),
    "include": ("include",),
    "sim": ("core", "sim"),
    "fuzz": ("core", "fuzz"),
    "examples": ("include",),
}
SYSTEM_HEADERS = re.compile(
    r"(assert|inttypes|limits|math|stdatomic|stdbool|stddef|stdint|stdlib|string)\.h|openssl/\w+\.h|sodium\.h"
)
# The core may call only these functions: memory and strings of the C library, the two crypto libraries, and
# what the compiler adds by itself. It may not use sockets, clocks, threads, files, random numbers or output.
CALLS = re.compile(
    r"mem(cpy|move|set|cmp|chr|mem)|str(len|cmp|ncmp|chr|nlen)|qsort|bsearch"
    r"|log|log2|log10|ceil|floor|exp|exp2|pow|sqrt|fmin|fmax"
    r"|__assert_fail|__stack_chk_fail|__(mem|str)\w+_chk|_GLOBAL_OFFSET_TABLE_"
    r"|(EVP|HMAC|CRYPTO|OPENSSL|OSSL|ERR|SHA256)\w*"
    r"|(crypto|sodium)_\w+"
)
# Single files of the core may also call these.
OWN_HEADERS = {"address": {"arpa/inet.h", "stdio.h"}}
OWN_CALLS = {
    "memory": {"malloc", "calloc", "realloc", "free", "explicit_bzero"},
    # conversions between text and numbers
    "address": {"inet_ntop", "inet_pton", "snprintf", "strtoul", "__isoc23_strtoul"},
}


def sources(native, layer):
    return sorted((native / layer).rglob("*.[ch]"))


def includes(path):
    """[(line number, '"' or '<', name)]"""
    found = []
    for number, line in enumerate(path.read_text().splitlines(), 1):
        match = re.match(r'\s*#\s*include\s*(["<])([^">]+)[">]', line)
        if match:
            found.append((number, *match.groups()))
    return found


def included(native, path, name):
    """The file that this line includes, or None if there is no such file."""
    homes = [path.parent / name, native / name, native / "include" / name]
    return next((home.resolve() for home in homes if home.is_file()), None)


def broken_includes(native):
    """Lines that include a file of a higher layer, or an internal file of another folder."""
    for layer, below in LAYERS.items():
        for path in sources(native, layer):
            for number, kind, name in includes(path):
                where = f"{path.relative_to(native)}:{number}: "
                if kind == "<":
                    if layer == "core" and not SYSTEM_HEADERS.fullmatch(name) and (
                        name not in OWN_HEADERS.get(path.stem, ())
                    ):
                        yield where + f"core must not include <{name}>"
                    continue
                home = included(native, path, name)
                if home is None:
                    yield where + f"{name} is nowhere"
                elif home.relative_to(native.resolve()).parts[0] not in below:
                    yield where + f"{layer} must not include {name}"
                elif layer != "sim" and home.stem.endswith("_state") and home.parent != path.parent.resolve():
                    yield where + f"{name} is for its own folder alone"


def circles(native):
    """Folders that include each other, as [folder, folder, ...]."""
    arrows = {}
    for layer in ("core", "shell"):
        for path in sources(native, layer):
            folder = path.parent.resolve()
            for _, kind, name in includes(path):
                home = included(native, path, name) if kind == '"' else None
                if home and home.parent != folder:
                    arrows.setdefault(folder, set()).add(home.parent)
    found = []

    def visit(folder, way):
        if folder in way:
            found.append([f.name for f in way[way.index(folder):]])
        elif folder in arrows:
            for other in sorted(arrows.pop(folder)):
                visit(other, [*way, folder])

    for folder in sorted(arrows):
        visit(folder, [])
    return found


def test_no_layer_includes_one_above_it():
    assert list(broken_includes(NATIVE)) == []


def test_no_two_folders_include_each_other():
    assert circles(NATIVE) == []


def test_the_nodes_lock_is_taken_only_where_posts_are_read_first():
    """A thread that took it elsewhere could serve a value whose delete has returned (core/cache/posts.h)."""
    takers = {
        path.name
        for path in [*sources(NATIVE, "shell"), *sources(NATIVE, "binding")]
        if re.search(r"pthread_mutex_\w*lock\(&(p|\S*peerage)->lock\)", path.read_text().replace("_unlock", ""))
    }
    assert takers == {"locked.c", "runtime.h", "idle_connections.c"}  # the `p` of the last is a pool


def test_each_folder_says_what_is_in_it():
    for layer in ("core", "shell"):
        for folder in sorted(p for p in (NATIVE / layer).iterdir() if p.is_dir()):
            readme = folder / "README.md"
            assert readme.is_file(), f"{folder.relative_to(ROOT)} has no README.md"


@pytest.mark.parametrize(
    "path, line",
    [
        ("core/store/a.c", '#include "shell/loop/loop.h"'),
        ("core/store/a.c", "#include <sys/socket.h>"),
        ("core/store/a.c", "#include <stdio.h>"),
        ("core/store/a.c", '#include "core/cache/cache_state.h"'),
        ("shell/loop/a.c", '#include "binding/module.h"'),
        ("shell/loop/a.c", '#include "nowhere.h"'),
        ("include/a.h", '#include "core/store/store.h"'),
        ("examples/a.c", '#include "shell/loop/loop.h"'),
        ("sim/a.c", '#include "shell/loop/loop.h"'),
    ],
)
def test_the_check_of_includes_finds_a_wrong_include(tmp_path, path, line):
    """It is tried with a small tree that has each kind of wrong line."""
    tree(tmp_path)
    assert list(broken_includes(tmp_path)) == []
    (tmp_path / path).write_text(f"/* . */\n{line}\n")
    assert len(list(broken_includes(tmp_path))) == 1


def tree(native):
    for name in (
        "core/store/store.h", "core/cache/cache.h", "core/cache/cache_state.h", "shell/loop/loop.h",
        "binding/module.h", "include/peerage.h", "examples/x.h", "sim/x.h",
    ):  # fmt: skip
        (native / name).parent.mkdir(parents=True, exist_ok=True)
        (native / name).write_text("/* . */\n")


def test_the_check_of_folders_finds_a_circle(tmp_path):
    tree(tmp_path)
    (tmp_path / "core/cache/a.c").write_text('#include "core/store/store.h"\n')
    assert circles(tmp_path) == []
    (tmp_path / "core/base").mkdir()
    (tmp_path / "core/base/base.h").write_text('#include "core/cache/cache.h"\n')
    (tmp_path / "core/store/a.c").write_text('#include "core/base/base.h"\n')
    assert len(circles(tmp_path)) == 1


def symbols(option, *objects):
    listed = subprocess.run(
        ["nm", option, "-P", *map(str, objects)], check=True, text=True, stdout=subprocess.PIPE
    ).stdout
    return {line.split()[0].split("@")[0] for line in listed.splitlines() if len(line.split()) > 1}


def test_core_makes_no_system_calls(native_build):
    """The core has no sockets, clocks, threads or output. The test reads the undefined symbols of its
    objects, which no macro can hide."""
    build = native_build("check")
    # objects of sources that were moved may still be in the build folder
    objects = sorted(path for path in (build / "core").rglob("*.o")
                     if (NATIVE / path.relative_to(build)).with_suffix(".c").exists())  # fmt: skip
    assert len(objects) >= 5
    own = symbols("--defined-only", *objects)
    for path in objects:
        for name in sorted(symbols("--undefined-only", path) - own):
            name = name.removeprefix("__isoc23_")       # the name of strtoul for C23 in glibc 2.38 and newer
            if name in OWN_CALLS.get(path.stem, ()):
                continue
            assert CALLS.fullmatch(name), f"core/{path.stem}.c calls {name}"


def test_the_check_of_calls_finds_a_wrong_call():
    for name in ("socket", "clock_gettime", "pthread_create", "malloc", "printf", "rand", "time"):
        assert not CALLS.fullmatch(name)


def tracked_files():
    if shutil.which("git") and (ROOT / ".git").exists():
        listed = subprocess.run(
            ["git", "-C", str(ROOT), "-c", f"safe.directory={ROOT}", "ls-files"],
            check=True, text=True, stdout=subprocess.PIPE,
        ).stdout
        return [ROOT / name for name in listed.splitlines() if (ROOT / name).is_file()]
    ignored = {".git", ".venv", "build", "dist", "__pycache__", ".pytest_cache"}
    return [p for p in ROOT.rglob("*") if p.is_file() and not ignored & set(p.relative_to(ROOT).parts)]


def opening(path):
    """The first line of a file that is not empty and not a #! line."""
    lines = [line.strip() for line in path.read_text().splitlines() if line.strip()]
    while lines and (lines[0].startswith("#!") or "# shellcheck" in lines[0]):
        lines.pop(0)
    return lines[0] if lines else ""


BEGINNINGS = {
    ".c": ("/*",), ".h": ("/*",), ".map": ("/*",),
    ".py": ('"""', "#", 'r"""'), ".pyi": ('"""', "#"),
    ".sh": ("#",), ".bats": ("#",), ".yml": ("#",), ".yaml": ("#",),
    "Makefile": ("#",), "Dockerfile": ("#",), "run": ("#",),
}  # fmt: skip


def test_every_source_file_begins_with_what_it_is():
    checked = 0
    for path in tracked_files():
        wanted = BEGINNINGS.get(path.suffix or path.name)
        if wanted is None or path.stat().st_size == 0:
            continue
        checked += 1
        assert opening(path).startswith(wanted), f"{path.relative_to(ROOT)} begins without a comment"
    assert checked > 20


@pytest.mark.slow
def test_shellcheck_finds_nothing_in_the_scripts():
    if shutil.which("shellcheck") is None:
        pytest.skip("no shellcheck")
    scripts = [
        path
        for path in tracked_files()
        if path.suffix in (".sh", ".bats")
        or (not path.suffix and path.read_bytes()[:2] == b"#!" and b"sh" in path.read_bytes()[:30])
    ]
    assert len(scripts) >= 4
    checked = subprocess.run(
        ["shellcheck", "-x", *map(str, scripts)],
        cwd=ROOT, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )
    assert checked.returncode == 0, checked.stdout


def test_the_public_header_compiles_alone(tmp_path):
    """peerage.h compiles as C11 with all warnings, without the project's include paths."""
    source = tmp_path / "alone.c"
    source.write_text("#include <peerage.h>\n#include <peerage.h>\nint main(void) { return 0; }\n")
    done = subprocess.run(
        ["cc", "-std=c11", "-Wall", "-Wextra", "-Wpedantic", "-Werror", "-fsyntax-only"]
        + [f"-I{NATIVE / 'include'}", str(source)],
        text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    )
    assert done.returncode == 0, done.stdout
