"""docs/dev/figures.json: the latest result of each row, and the setup that it was measured on. The tables of the manual
are made from it (tables.py)."""

from __future__ import annotations

import json
import os
import platform
import re
import sys
from pathlib import Path
from typing import Any

from . import rivals
from .measure import Row

FILE = Path(__file__).resolve().parents[2] / "docs/dev/figures.json"

Figures = dict[str, dict[str, Any]]


def setup() -> str:
    """This machine and its software."""
    import peerage

    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    kernel = ".".join(platform.release().split(".")[:2])
    text = (
        f"peerage {peerage.__version__} on {len(os.sched_getaffinity(0))} cores "
        f"({model[1] if model else platform.machine()}), Linux {kernel}, "
        f"Python {platform.python_version()}{sys.abiflags}"
    )
    try:
        return f"{text}, {rivals.versions()}"
    except (rivals.Missing, ModuleNotFoundError):
        return text


def read(file: Path = FILE) -> Figures:
    return json.loads(file.read_text())


def record(row: Row, measured_on: str, file: Path = FILE) -> None:
    """Replace the figures of this row, and keep all others."""
    figures = read(file)
    rounded = json.loads(json.dumps(row.as_json()), parse_float=lambda text: float(f"{float(text):.6g}"))
    del rounded["name"]
    figures[row.name] = rounded | {"setup": measured_on}
    lines = (f"{json.dumps(name)}: {json.dumps(figures[name])}" for name in sorted(figures))
    file.write_text("{\n" + ",\n".join(lines) + "\n}\n")
