"""Prints a progress bar during a run, and then a table with medians."""
from __future__ import annotations

import statistics
from collections.abc import Iterable, Sequence

from rich import box
from rich.console import Console, Group
from rich.progress import BarColumn, Progress, TaskID, TextColumn, TimeRemainingColumn
from rich.table import Table

from .run import Plan, Result, Outcomes, percentile

# If requests were sent later than this, the machine was too busy. Latencies count from the time when a
# request was due, so then they tell more about the machine than about the fleet.
LATE_P99_MS = 50.0


class Live:
    """Shows the progress on standard error: on a terminal a bar, otherwise a line for each phase."""

    def __init__(self, console: Console, title: str, seconds: float) -> None:
        self.console, self.title = console, title
        self.bar = Progress(
            TextColumn("[bold]{task.description}"), BarColumn(), TimeRemainingColumn(),
            TextColumn("{task.fields[seen]}"), console=console, transient=True,
            disable=not console.is_terminal)
        self.task: TaskID = self.bar.add_task(title, total=seconds, seen="")

    def __enter__(self) -> Live:
        self.bar.start()
        return self

    def __exit__(self, *error: object) -> None:
        self.bar.stop()

    def said(self, line: str) -> None:
        self.bar.console.print(f"[dim]{self.title}:[/dim] {line}", highlight=False, soft_wrap=True)

    def progressed(self, gone_s: float, outcomes: Outcomes) -> None:
        events = "".join(f", {count} {kind}s" for kind, count in outcomes.events.items())
        self.bar.update(self.task, completed=gone_s, seen=(
            f"{outcomes.requests} requests, {sum(outcomes.errors.values())} errors{events}"))


def title(plan: Plan) -> str:
    sealed = ", encrypted" if plan.settings.encryption else ""
    away = f", {plan.settings.redis_delay_ms:g} ms away" if plan.settings.redis_delay_ms else ""
    where = ", at the caller" if plan.settings.at_caller else ""
    kept = (", with a journal" if plan.settings.journal else "") + ("" if plan.settings.backup else ", no backup")
    return f"{plan.settings.nodes} nodes, {plan.settings.coordination}{away}{sealed}{where}{kept}"


def remarks(result: Result) -> list[str]:
    """Details that the table does not show: the kinds of errors, where the answers came from, and how late
    requests were sent."""
    outcomes = result.outcomes
    lines = []
    if outcomes.errors:
        kinds = ", ".join(f"{count} x {kind}" for kind, count in outcomes.errors.most_common())
        lines.append(f"errors: {kinds}")
    tiers = ", ".join(f"{count} {tier}" for tier, count in outcomes.tiers.most_common())
    late = percentile(outcomes.late_ms, 99)
    lines.append(f"answers from: {tiers or 'nowhere'}; requests were sent {late:g} ms late at p99")
    if late > LATE_P99_MS:
        lines.append(f"the machine was too busy (more than {LATE_P99_MS:g} ms late): "
                     "the latencies tell more about it than about the fleet")
    return lines


_NOT_NUMBERS = ("nodes", "coordination", "encryption", "rate", "seconds", "ttl_s")


def medians(runs: Iterable[dict[str, object]]) -> dict[str, dict[str, object]]:
    """For each kind of coordination, the median of every field over its runs."""
    grouped: dict[str, list[dict[str, object]]] = {}
    for run in runs:
        grouped.setdefault(str(run["coordination"]), []).append(run)
    return {mode: {name: each[0][name] if name in _NOT_NUMBERS
                   else round(statistics.median([float(str(run[name])) for run in each]), 3)
                   for name in each[0]}
            for mode, each in grouped.items()}


_GAP = 2        # between two columns

# Headers are short, so that most rows fit into 80 columns.
_SHOWN = {
    "errors": "errors", "wrong": "wrong", "retried": "retried", "kills": "kills",
    "recycles": "recycled", "joins": "joined", "fetches": "fetches", "lost": "lost",
    "needed": "needed", "fetches_per_key_per_ttl": "per\nTTL", "age_ms_max": "oldest\nms",
    "p50_ms": "p50\nms", "p99_ms": "p99\nms", "p99_hit_ms": "hits\np99",
}
_SHOWN_IF_ANY = ("wrong", "retried", "kills", "recycles", "joins", "lost")


def table(runs: Sequence[dict[str, object]], medians_of: dict[str, dict[str, object]], width: int = 80) -> Group:
    """Columns that don't fit into `width` go into a further table, so that no figure is cut."""
    first = runs[0]
    rows = [*runs, *medians_of.values()]
    labels = [*map(_mode, runs), *(f"median {_mode(run)}" for run in medians_of.values())]
    shown = [name for name in _SHOWN
             if name in first and (name not in _SHOWN_IF_ANY or any(run[name] for run in runs))]
    widths = {name: _GAP + max(map(len, [*_SHOWN[name].split(), *(_cell(name, row[name]) for row in rows)]))
              for name in shown}
    title = (f"{first['nodes']} workers, {first['requests']} requests in {first['seconds']:g} s, "
             f"{first['distinct']} distinct upstream requests, TTL {first['ttl_s']:g} s")
    tables: list[Table] = []
    for names in _fitting(widths, width - _GAP - 1 - max(map(len, ["layer", *labels]))):
        made = Table(title=None if tables else title, box=box.SIMPLE, padding=(0, 1, 0, 0))
        made.add_column("layer", no_wrap=True)
        for name in names:
            made.add_column(_SHOWN[name], justify="right", no_wrap=True)
        for number, (label, row) in enumerate(zip(labels, rows), 1):
            made.add_row(label, *(_cell(name, row[name]) for name in names),
                         style="bold" if number > len(runs) else None, end_section=number == len(runs))
        tables.append(made)
    return Group(*tables)


def _fitting(widths: dict[str, int], room: int) -> list[list[str]]:
    """The names in their order, in groups that fit into the room."""
    groups: list[list[str]] = [[]]
    for name in widths:
        if groups[-1] and sum(widths[each] for each in [*groups[-1], name]) > room:
            groups.append([])
        groups[-1].append(name)
    return groups


def _mode(run: dict[str, object]) -> str:
    return f"{run['coordination']}{' sealed' if run['encryption'] else ''}"


def _cell(name: str, value: object) -> str:
    if name == "fetches_per_key_per_ttl":
        return f"{value:.2f}"
    if name.endswith("_ms") or name == "age_ms_max":
        return f"{value:.0f}" if float(str(value)) >= 100 else f"{value:.1f}"
    return f"{value:g}"
