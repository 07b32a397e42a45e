"""Gets histories from the simulator (native/sim/function_chaos.h)."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator

from writing.history import build_checker

from shielding.history import Call, Function, History, Key, Period, Run

SLACK = 0.04  # a message takes up to 6 ms, and a caller notices its answer within 5 ms
KEYS = [Key("feed")]


def histories(seeds: range) -> Iterator[History]:
    command = [str(build_checker()), "--function-histories", "--seed", str(seeds.start), "--seeds", str(len(seeds))]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as simulator:
        assert simulator.stdout
        for found in map(json.loads, simulator.stdout):
            yield History(
                setting=f"{found['workers']} simulated workers",
                functions=[Function("feed", **found["function"])],
                ended=found["ended"],
                slack=SLACK,
                is_alone=found["workers"] == 1,
                has_python=False,
                runs=[Run(keys=KEYS, **run) for run in found["runs"]],
                calls=[Call(keys=KEYS, **call) for call in found["calls"]],
                changes=[Period(**change) for change in found["changes"]],
            )
    assert simulator.returncode == 0, f"the simulator ended with {simulator.returncode}"
