"""Workers that note when each member comes and goes."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence

from rig.processes import DEADLINE_S, Process, until


class Witness(Process):
    """A worker that records each change of its members.

    It runs tests/support/membership_worker.py. `python` is the command that starts an interpreter.
    """

    def __init__(self, env: Mapping[str, str], python: Sequence[object] = (sys.executable,)) -> None:
        super().__init__(
            [*python, "-m", "membership_worker"], env, text=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        )
        self.address = self.state = ""
        self._seen: list[tuple[float, frozenset[str]]] = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for said in map(json.loads, self.stdout or ()):
            self.address, self.state = said["self"], said["state"]
            self._seen.append((said["t"], frozenset(said["live"])))

    def members(self) -> frozenset[str]:
        return self._seen[-1][1] if self._seen else frozenset()

    def lost_since(self, began: float, address: str) -> float | None:
        """Return when, after `began`, this worker first did not list the address as live, or None."""
        return next((at for at, live in self._seen if at >= began and address not in live), None)


def agree(workers: Sequence[Witness], seconds: float = DEADLINE_S) -> None:
    """Wait until every worker is ready, and lists all the others."""
    until(
        lambda: (
            all(len(w.members()) == len(workers) and w.state == "ready" for w in workers)
            and len({w.members() for w in workers}) == 1
        ),
        seconds,
        lambda: f"no agreement: {[sorted(w.members()) for w in workers]}",
    )
