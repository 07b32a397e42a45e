"""From a row of the benchmark to the tables of the manual."""

import re
import shutil
from pathlib import Path

import bench
from benching import figures, tables
from benching.measure import Row


def test_recording_a_row_changes_its_line_and_no_other(tmp_path):
    file = Path(shutil.copy(figures.FILE, tmp_path))
    page = "<!-- figures: verbs -->\n<!-- end -->\nText\n<!-- figures: setups -->\n<!-- end -->\n"
    before = tables.fill(page, figures.read(file))
    figures.record(Row("verbs_4_set", "us", 1234.56, {"django-redis": 7.891}, "django-redis"), "a toaster", file)
    after = tables.fill(before, figures.read(file))
    assert [line for line in after.splitlines() if line.startswith("|") and line not in before] == [
        "| `set` | 1,235 µs | 7.89 µs | – | – | – |"
    ]
    assert "\nText\n" in after and "a toaster" in after
    assert figures.read(file) | {"verbs_4_set": None} == figures.read() | {"verbs_4_set": None}


def test_every_table_is_shown_and_every_row_has_its_command_on_a_page():
    shown = re.findall(r"<!-- figures: (\w+) -->", "".join(tables.pages().values()))
    assert sorted(shown) == sorted([*tables.TABLES, "setups"])
    unrecorded = Path(tables.__file__).with_name("README.md").read_text()
    options = re.findall(r"--only (\w+)", "".join([*tables.pages().values(), unrecorded]))
    assert bench.chosen(options) == bench.ROWS
