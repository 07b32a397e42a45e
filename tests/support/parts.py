"""Divides the tests into two parts: `--part plain`, which scripts/test.sh runs without options, and `--part rest`.

A test is plain if it is marked `quick` or tests/plain.txt lists it, unless it is marked `slow` or `alone`, or uses the
browser or PostgreSQL.
"""

from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]


def read_list():
    """Return the names of the tests that plain.txt lists, by file. An empty set means all tests of the file."""
    listed, names = {}, None
    for line in (TESTS / "plain.txt").read_text().splitlines():
        if line.startswith(" "):
            names.add(line.strip())
        elif line and not line.startswith("#"):
            names = listed.setdefault(TESTS / line, set())
    return listed


LISTED = read_list()


def may_have_plain_tests(file):
    """Return whether a file may have plain tests.

    Other files are not imported, because they may need packages that the plain part does not install.
    """
    return file in LISTED or "mark.quick" in file.read_text()


def is_plain(item):
    markers = {marker.name for marker in item.iter_markers()}
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    uses_postgresql = any(type(value) is str and value == "postgresql" for value in parameters)
    if markers & {"slow", "alone"} or "open_page" in item.fixturenames or uses_postgresql:
        return False
    names = LISTED.get(item.path)
    return "quick" in markers or names is not None and (not names or bool(names & {item.name, item.originalname}))
