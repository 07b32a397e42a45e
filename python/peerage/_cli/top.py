"""`peerage top`: the fleet in a terminal, with the same figures and words as the dashboard. It needs Textual."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from rich.cells import cell_len
from rich.text import Text
from textual import events, work
from textual.app import App, ComposeResult
from textual.binding import BindingType
from textual.containers import Container
from textual.widgets import DataTable, Footer, Sparkline, Static

from .._monitoring import throttle_rows, throttle_text, upstream_rows, usage_text
from .._base.log_lines import printable
from .._monitoring.usage_text import duration, mib, part

if TYPE_CHECKING:
    from .._monitoring.fleet import Fleet

EVERY_S = 1.0
SIDE_BY_SIDE_COLUMNS = 140      # in a narrower terminal, the caches stand below the functions
NAME_WIDTH_MIN = 16
TALL_LINES = 30                 # a lower terminal has no chart and less advice, so that the tables have room
COLOURS = {"well": "green", "care": "yellow", "bad": "bold red"}
LEVELS = {"silent": "bad", "dead": "bad", "busy": "care"}       # of a worker's state
Row = Mapping[str, Any]


def rate(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}" if value >= 9.95 else f"{value:.1f}"


def _from_cache(row: Row) -> str:
    """Format the share of the requests that were hits, or have waited for another caller's run."""
    return part(row.get("hits", 0) + row.get("waited", 0), row.get("requests"))


def _level_of(row: Row) -> str:
    """Return "care" or "bad" for a worker or an upstream that needs attention."""
    level = row.get("level", LEVELS.get(row.get("state", ""), ""))
    return "" if level == "well" else str(level)


def _worker_id(row: Row) -> str:
    """Tell a worker that has ended from the one that has its address now."""
    return f"{row['address']}\0ended" if "ended" in row else str(row["address"])


def with_code(lines: Iterable[str]) -> Text:
    """Return lines as text, in which the words between backticks are bold."""
    parts = re.split(r"`([^`\n]+)`", "\n".join(map(printable, lines)))
    return Text.assemble(*((words, "bold" if at % 2 else "") for at, words in enumerate(parts)))


def end_of(name: str, width: int) -> str:
    """Shorten a name at its start, because the end is the function itself."""
    if cell_len(name) <= width:
        return name
    name = name[1 - width :]
    while cell_len(name) >= width:
        name = name[1:]
    return f"…{name}"


class Table(DataTable[Text]):
    """A table whose rows stay where they are while their figures change.

    If it lacks room, it leaves out the `optional` columns in their order, and then shortens the names."""

    def __init__(self, id: str, names: Callable[[Row], str], columns: Mapping[str, Callable[[Row], str]],
                 name_width: int = 24, optional: tuple[str, ...] = ()) -> None:
        super().__init__(id=id, cursor_type="row", zebra_stripes=False)
        self._names, self._columns, self._name_width = names, columns, name_width
        self.shown: dict[str, Row] = {}
        self.left_out: set[str] = set()         # the columns that have nothing to show, and are not optional
        self._optional = optional
        self._widest = {title: cell_len(title) for title in columns}
        self._widths: dict[str, int] = {}       # of the columns that are shown

    def on_resize(self) -> None:
        self.show(list(self.shown.values()))

    def _fit(self, texts: Iterable[Mapping[str, str]]) -> dict[str, int]:
        """Return the width of each column that has room. None gets narrower with its figures, or the table would jitter."""
        for row in texts:
            self._widest = {title: max(width, cell_len(row[title])) for title, width in self._widest.items()}
        name = next(iter(self._columns))
        widths = self._widest | {name: min(self._widest[name], self._name_width)}
        widths = {title: width for title, width in widths.items() if title not in self.left_out}

        def spare() -> int:
            room = self.size.width - self.styles.scrollbar_size_vertical
            return room - sum(widths.values()) - 2 * self.cell_padding * len(widths)

        for title in self._optional:
            if spare() < 0:
                del widths[title]
        widths[name] = max(min(widths[name] + spare(), self._name_width), min(widths[name], NAME_WIDTH_MIN))
        return widths

    def _set_columns(self, widths: dict[str, int]) -> None:
        self._widths = widths
        self.clear(columns=True)
        for at, (title, width) in enumerate(widths.items()):
            self.add_column(Text(title, justify="right" if at else "left"), key=title, width=width)

    def show(self, rows: Iterable[Row]) -> None:
        found = self.shown = {self._names(row): row for row in rows}
        for key in [key.value for key in self.rows if key.value not in found]:
            self.remove_row(str(key))
        order = dict.fromkeys([*(str(row.key.value) for row in self.ordered_rows), *found])
        texts = {name: {title: printable(say(found[name])) for title, say in self._columns.items()} for name in order}
        selected = self.cursor_row
        if (widths := self._fit(texts.values())) != self._widths:
            self._set_columns(widths)
        for name in order:
            style = COLOURS.get(_level_of(found[name]), "")
            first, *others = (texts[name][title] for title in widths)
            cells = [Text(end_of(first, next(iter(widths.values()))), style=style, justify="left"),
                     *(Text(text, style=style, justify="right") for text in others)]
            if name not in self.rows:
                self.add_row(*cells, key=name)
                continue
            for title, cell in zip(widths, cells):
                if self.get_cell(name, title) != cell:
                    self.update_cell(name, title, cell)
        if self.cursor_row != selected:
            self.move_cursor(row=selected)


class Top(App[None]):
    TITLE = "peerage"
    AUTO_FOCUS = "#workers"
    ENABLE_COMMAND_PALETTE = False
    VERTICAL_BREAKPOINTS = [(0, "short"), (TALL_LINES, "tall")]  # noqa: RUF012
    BINDINGS: ClassVar[list[BindingType]] = [
        ("q", "quit", "End"), ("space", "hold", "Pause"), ("tab", "focus_next", "Next table")]
    CSS = """
    Screen { background: $background; }
    #state, #total, #chosen { height: 1; padding: 0 1; }
    #state, #total { height: auto; max-height: 3; }
    #paused { display: none; dock: top; padding: 0 1; text-style: bold reverse; }
    Sparkline { height: 2; margin: 0 1 1 1; }
    DataTable { height: auto; max-height: 40%; background: $background; }
    #pair { height: auto; }
    #pair DataTable { max-height: 20vh; margin-top: 1; }
    #pair.wide { layout: horizontal; }
    #pair.wide DataTable { width: 1fr; max-height: 30vh; }
    #pair.wide #functions { width: 1.3fr; }
    #throttles, #upstreams { display: none; max-height: 20%; margin-bottom: 1; }
    #usage { max-height: 25%; margin-top: 1; }
    #selected { dock: bottom; height: auto; max-height: 30%; margin-bottom: 1; padding: 0 1; background: $surface; }
    .short Sparkline, .short #chosen { display: none; }
    .short #selected { max-height: 3; }
    #events { height: 1fr; min-height: 4; padding: 1; color: $text-muted; }
    """

    def __init__(self, fleet: Fleet) -> None:
        super().__init__()
        self._fleet = fleet
        self._held = False
        self._blocked: set[str] = set()         # the names of the throttles that let nobody in
        self._chosen: dict[str, str] = {}       # whose history is shown: arguments of Fleet.history

    def compose(self) -> ComposeResult:
        yield Static(id="paused")
        yield Static("Asking the workers", id="state")
        yield Static(id="total")
        yield Static("Requests/s of all workers, in the last five minutes", id="chosen")
        yield Sparkline([0.0])
        yield Table("throttles", lambda row: str(row["name"]), throttle_text.COLUMNS,       # type: ignore[arg-type]
                    optional=("Cause", "Entered", "Waiting"))
        yield Table("upstreams", lambda row: str(row["id"]), upstream_rows.COLUMNS, name_width=40,
                    optional=("Quota left", "Open"))
        yield Table("workers", _worker_id, {
            "Worker": lambda row: str(row["address"]) or "this worker", "Process": lambda row: str(row.get("pid", "-")),
            "State": lambda row: str(row["says"]),
            "Up for": lambda row: duration(time.time() - row["started"] if row["started"] else None),
            "Requests/s": lambda row: rate(row.get("requests")),
            "From cache": _from_cache,
            "Runs/s": lambda row: rate(row.get("runs")), "Memory": lambda row: mib(row.get("cache_bytes")),
        }, optional=("Up for", "Process", "Memory"))  # fmt: skip
        with Container(id="pair"):
            yield Table("functions", lambda row: f"{row['cache']}\0{row['name']}", {
                "Function": usage_text.label_of, "Takes": lambda row: duration(max(row["mean"], row["oldest"])),
                "From cache": _from_cache,
                "Waited": lambda row: part(row["waited"], row["requests"]),
                "Runs": lambda row: f"{row['runs']:,.0f}", "Failed": lambda row: f"{row['failed']:,.0f}",
            }, optional=("Waited", "Takes"))  # fmt: skip
            yield Table("caches", lambda row: str(row["name"]), {
                "Cache": lambda row: str(row["name"]), "Requests/s": lambda row: rate(row["requests"]),
                "From cache": _from_cache,
            })  # fmt: skip
        yield Table("usage", usage_text.identity, usage_text.COLUMNS, name_width=32,
                    optional=("Waited", "Causes", "Net gain"))
        yield Static(id="selected")
        yield Static(id="events")
        yield Footer()

    def on_mount(self) -> None:
        self.query("#pair").set_class(self.size.width >= SIDE_BY_SIDE_COLUMNS, "wide")
        self.set_interval(EVERY_S, self.ask)
        self.ask()

    def action_hold(self) -> None:
        self._held = not self._held
        banner = self.query_one("#paused", Static)
        banner.update(f"Paused at {time.strftime('%H:%M:%S')}. Press space to go on")
        banner.display = self._held

    def on_resize(self, event: events.Resize) -> None:
        self.query("#pair").set_class(event.size.width >= SIDE_BY_SIDE_COLUMNS, "wide")

    def on_data_table_row_selected(self, event: DataTable.RowSelected) -> None:
        """Enter shows the history of that row, and of all workers if pressed again."""
        if event.data_table.id in ("throttles", "upstreams"):      # they have no history
            return
        name = str(event.row_key.value)
        cache, _, function = name.partition("\0")
        if event.data_table.id == "usage":
            row = self.query_one("#usage", Table).shown[name]
            name, function = cache, row["function"] or row["name"]
        if event.data_table.id == "workers":
            name, function = cache, ""
        chosen = {"member": name} if event.data_table.id == "workers" else {"cache": cache, "function": function}
        self._chosen = {} if chosen == self._chosen else chosen
        of = (function or name) if self._chosen else "all workers"
        self.query_one("#chosen", Static).update(Text(f"Requests/s of {printable(of)}, in the last five minutes"))

    def on_data_table_row_highlighted(self) -> None:
        self.show_selected()

    def on_descendant_focus(self) -> None:
        self.show_selected()

    def show_selected(self) -> None:
        """Show the selected row's full name, which its column may cut off. Also show its advice, or that of the fleet."""
        if not self.is_running:     # a table's message has arrived while the screen closes
            return
        table, usage = self.focused, self.query_one("#usage", Table)
        rows = list(usage.shown.values())
        lines = usage_text.failure_lines(rows)[: usage_text.ADVICE_SHOWN] + usage_text.advice(rows, usage_text.ADVICE_SHOWN)
        if isinstance(table, Table) and table.id != "workers" and table.is_valid_row_index(table.cursor_row):
            row = table.shown[str(table.ordered_rows[table.cursor_row].key.value)]
            if table.id == "throttles":
                lines = [row["name"], *throttle_text.advice(row)]       # type: ignore[arg-type]
            elif table.id == "upstreams":
                lines = upstream_rows.summary(row)
            else:
                lines = usage_text.summary(row) if table is usage else [row["name"], *lines]
        self.query_one("#selected", Static).update(with_code(lines))

    @work(thread=True, exclusive=True)
    def ask(self) -> None:
        """In a thread, because a worker that stands still takes a while."""
        if self._held:
            return
        found, history = self._fleet.snapshot(), self._fleet.history(**self._chosen)    # type: ignore[arg-type]
        self.call_from_thread(self.show, found, history)

    def show_throttles(self, rows: list[Any]) -> None:
        """Show the blocked throttles at the top of their table. Rows move only when those change."""
        table = self.query_one("#throttles", Table)
        blocked = {row["name"] for row in rows if throttle_rows.is_blocked(row)}
        if blocked != self._blocked:
            self._blocked = blocked
            table.clear()
        table.left_out = throttle_text.empty_columns(rows)
        table.show(rows)
        table.display = bool(rows)

    def show_upstreams(self, lines: list[Row]) -> None:
        """Show each part below its upstream. Rows move only when a part comes or goes."""
        table = self.query_one("#upstreams", Table)
        if [line["id"] for line in lines] != list(table.shown):
            table.clear()
        table.show(lines)
        table.display = bool(lines)

    def show(self, found: Row, history: Row) -> None:
        if self._held or not self.is_running:       # these figures were on their way
            return
        level, words = found["verdict"]
        self.query_one("#state", Static).update(Text(printable(words), style=COLOURS[level]))
        total = found["total"]
        self.query_one("#total", Static).update(Text(
            f"{rate(total['requests'])} requests/s, {_from_cache(total)} from cache "
            f"({part(total['waited'], total['requests'])} waited), "
            f"{rate(total['runs'])} function runs/s, {mib(total['cache_bytes'])} in memory"))  # fmt: skip
        self.query_one(Sparkline).data = [
            step["requests"] / history["step_s"] if step else 0.0 for _, step in history["steps"]]
        self.query_one("#workers", Table).show(found["members"])
        self.show_throttles(found.get("throttles", []))
        self.show_upstreams(upstream_rows.with_parts(found["upstreams"]))
        self.query_one("#functions", Table).show(found["functions"])
        self.query_one("#caches", Table).show(found["caches"])
        self.query_one("#usage", Table).show(found["usage"])
        self.show_selected()
        lines = [f"{time.strftime('%H:%M:%S', time.localtime(one['time']))}  {one['text']}" for one in found["events"]]
        self.query_one("#events", Static).update(with_code(lines))
