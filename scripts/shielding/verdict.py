"""Judges histories, and words what it has found."""

from __future__ import annotations

import dataclasses
from collections import Counter

from shielding.exemptions import EXEMPTIONS
from shielding.history import Call, Event, History, Run
from shielding.rules import JUDGES, Breach
from shielding.timeline import Timeline, timelines_of


class Verdict:
    """Counts the cases and breaches of each rule, over any number of histories."""

    def __init__(self) -> None:
        self.cases: Counter[str] = Counter()
        self.breaches: Counter[str] = Counter()
        self.exempted: Counter[str] = Counter()  # by the name of the exemption

    def judge(self, history: History) -> dict[str, str]:
        """Return a report of the first breach of each broken rule."""
        reports = {}
        for key in timelines_of(history):
            for rule, judges in JUDGES.items():
                cases = [case for judge in judges for case in judge(key)]
                breaches = [case for case in cases if case and not self._exempt(rule, key, case)]
                self.cases[rule] += len(cases)
                self.breaches[rule] += len(breaches)
                if breaches and rule not in reports:
                    reports[rule] = report(rule, key, breaches[0])
        return reports

    def _exempt(self, rule: str, key: Timeline, breach: Breach) -> bool:
        for exemption in EXEMPTIONS:
            if rule in exemption.rules and exemption.applies(key, breach):
                self.exempted[exemption.applies.__name__] += 1
                return True
        return False

    def summary(self) -> str:
        lines = [f"{rule:18}{self.cases[rule]:8} cases{self.breaches[rule]:8} breaches" for rule in JUDGES]
        lines += [f"exempted by {name}: {count}" for name, count in self.exempted.most_common()]
        return "\n".join(lines)


def describe(event: Event) -> str:
    verb = event.verb if isinstance(event, Call) else "RUN"
    text = f"{event.began:7.3f} {event.ended:7.3f}  worker {event.worker}  {verb} {event.name}: {event.outcome}"
    if isinstance(event, Run) and event.call:
        text += f", in {event.call}"
    if isinstance(event, Call):
        if event.run:
            text += f" of {event.run}"
        if event.stale:
            text += ", stale"
        if event.ttl_ms is not None:
            text += f", ttl_ms={event.ttl_ms}"
    if len(event.keys) > 1:
        text += f", ids {[key.item for key in event.keys]}"
    return text


def report(rule: str, key: Timeline, breach: Breach) -> str:
    """Describe a breach, with the key's history up to it. Reads that ended well before its cause are left out."""
    history = key.history
    options = ", ".join(f"{name}={value}" for name, value in dataclasses.asdict(key.function).items() if value)
    lines = [
        f"Rule {list(JUDGES).index(rule) + 1}, {rule}: {breach.event.name} {breach.complaint}",
        f"  {history.setting}; item {key.key.item}, tenant {key.key.tenant!r}; {options}",
    ]
    events: list[Event] = [*key.runs]
    events += [
        call
        for call in key.calls
        if call.ended >= history.before(breach.since) or call.verb in ("refresh", "invalidate")
    ]
    for event in sorted(events, key=lambda event: event.began):
        if event.began <= breach.until:
            mark = ">" if event is breach.event or event is breach.basis else " "
            lines.append(f"{mark} {describe(event)}")
    for name, periods in (("a stall", history.stalls), ("a change of members", history.changes)):
        lines += [
            f"  {each.began:7.3f} {each.ended:7.3f}  {name}"
            for each in periods
            if each.overlaps(breach.since, breach.until)
        ]
    return "\n".join(lines)
