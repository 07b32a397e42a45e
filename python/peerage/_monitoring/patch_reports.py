"""Tells `peerage doctor` which patches the workers have.

The doctor runs in a process of its own, which has neither the application nor its server. So it asks the workers.
"""

from __future__ import annotations

import collections
import contextlib
import importlib.util
import json
import shutil
import sysconfig
from collections.abc import Iterable, Iterator

from .._base.patches import failures, installed
from .._base.patches.catalog import Patch
from .._node.processes._servers import SERVERS

QUESTION = "patches"
FIX = "Upgrade peerage, or use an earlier version of that library (docs/reference/settings.md)"

Report = dict[str, str]  # maps each patch's name to the reason of its failure, or to "" if it works


def answer() -> bytes:
    """Return this process's report, as it is sent to another node."""
    return json.dumps(dict.fromkeys(installed.copy(), "") | failures.copy()).encode()


def findings(answers: Iterable[bytes | None], catalog: dict[str, Patch]) -> Iterator[tuple[str, str, str, str]]:
    """Yield the level, kind, text and fix of the doctor's findings. None stands for a worker without an answer."""
    reports: list[Report] = [json.loads(said) for said in answers if said]
    if not reports:
        names = ", ".join(name for name in sorted(catalog) if _is_available(name.partition(".")[0]))
        yield "ok", "patches-possible", f"no worker has listed its patches. These may apply here: {names}", ""
        for server in SERVERS:  # the processes of a server that peerage does not recognize don't count as workers
            if _is_available(server.package) and (problem := server.missing_function()):
                name = f"{server.package}.names"
                yield "note", "patch-failed", f"{name} has failed here ({problem}). {catalog[name].loss}", FIX
        return
    counts = collections.Counter(outcome for report in reports for outcome in report.items())
    if not counts:
        yield "ok", "patches-none", "no worker has patched anything", ""
    for (name, reason), count in sorted(counts.items()):
        where = f"in {count} of {len(reports)} workers"
        patch = catalog.get(name)  # a worker of a later release may have others
        if reason:
            said = f"{name} has failed {where} ({reason}). {patch.loss if patch else ''}".strip()
            yield "note", "patch-failed", said, FIX
        else:
            yield "ok", "patch", f"{name} {patch.purpose if patch else 'is installed'} ({where})", ""


def _is_available(package: str) -> bool:
    """Return whether the application could run with this library, as far as the doctor's environment shows."""
    if package == "uwsgi":  # only the server provides this module, so look for its executable
        return bool(shutil.which(package) or shutil.which(package, path=sysconfig.get_path("scripts")))
    with contextlib.suppress(ImportError, ValueError):
        return package == "python" or importlib.util.find_spec(package) is not None
    return False
