"""Records calls and faults for the simulator's checker. native/sim/history.h explains the fields."""

from __future__ import annotations

import enum
import subprocess
import time
from collections import defaultdict
from dataclasses import astuple, dataclass
from pathlib import Path

NATIVE = Path(__file__).resolve().parents[2] / "native"
VALUE_STEP = 10_000


class Level(enum.IntEnum):
    CALM = 0
    LOSS = 1
    STALL = 2
    SPLIT = 3


class CallResult(enum.IntEnum):
    NO = 0
    YES = 1
    UNKNOWN = 2


@dataclass
class Period:
    name: str
    level: Level
    begin_ms: int
    healed_ms: int = 0
    end_ms: int = 0
    loss_ms: int = 0
    apart_ms: int = 0
    first_side: int = 0
    second_side: int = 0


@dataclass
class RecordedCall:
    verb: str
    result: CallResult
    node: int
    begin_ms: int
    end_ms: int = 0
    value: int = 0
    ttl_ms: int = 0
    confirmed: bool = False
    offered: int = 0


def now_ms() -> int:
    return int(time.monotonic() * 1000)


def build_checker() -> Path:
    program = "build/check/peerage-sim"
    subprocess.run(
        ["make", "-C", NATIVE, "BUILD=build/check", "WERROR=-Werror", program], check=True, stdout=subprocess.DEVNULL
    )
    return NATIVE / program


def _line(kind: str, record: Period | RecordedCall) -> str:
    name, *numbers = astuple(record)
    return f"{kind} {name} {' '.join(str(int(number)) for number in numbers)}\n"


class History:
    def __init__(self, with_redis: bool = False) -> None:
        self.with_redis = with_redis
        self.periods: list[Period] = []
        self.calls: dict[str, list[RecordedCall]] = defaultdict(list)

    def note(self, key: str, verb: str, value: int = 0) -> None:
        """Add a fact that is no call: "agreed" or "forfeit"."""
        self.calls[key].append(RecordedCall(verb, CallResult.YES, 0, now_ms(), now_ms(), value, confirmed=True))

    def text(self) -> str:
        lines = ["with redis\n"] if self.with_redis else []
        lines += [_line("fault", period) for period in self.periods]
        for key, calls in self.calls.items():
            lines += [f"key {key}\n", *(_line("call", call) for call in calls)]
        return "".join(lines)

    def violations(self, checker: Path) -> str:
        """Run the checker, and return the first broken promise of each key, with the calls that led to it.

        The text is empty if no promise was broken.
        """
        done = subprocess.run([checker, "--history"], input=self.text(), text=True, stdout=subprocess.PIPE)
        if not done.stdout:
            done.check_returncode()
        return done.stdout
