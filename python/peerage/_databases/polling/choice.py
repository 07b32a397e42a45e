"""Says which tables are polled."""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Collection, Iterable

from ... import checks
from ..sql.names import names_for


class Choice:
    """Holds the names and patterns of the tables that other programs write, and those of the skipped tables."""

    def __init__(self, option: str, tables: object, skip_tables: Iterable[str]) -> None:
        """Validate `tables`, which is True or a list. `option` is the name of that setting, for error messages."""
        if tables is not True and (isinstance(tables, (str, bytes)) or not isinstance(tables, Iterable)):
            raise TypeError(f"{option} takes True or a list of tables, not {checks.shown(tables)}")
        self.listed = ("*",) if tables is True else checks.table_names(option, tables)
        self.skipped = checks.table_names("skip_tables", skip_tables)
        self._by_entry = {entry: _compiled(names_for(entry)) for entry in self.listed}
        self._listed = _compiled(form for entry in self.listed for form in names_for(entry))
        self._skipped = _compiled(self.skipped)

    def covers(self, names: Collection[str]) -> bool:
        """Return whether a table is polled, given its own name and those of the tables that it is a partition of."""
        return any(map(self._listed.match, names)) and not any(map(self._skipped.match, names))

    def unmatched(self, polled: Collection[str]) -> list[str]:
        """Return the entries of the list that match none of the polled tables."""
        return [entry for entry, pattern in self._by_entry.items() if not any(map(pattern.match, polled))]


def _compiled(patterns: Iterable[str]) -> re.Pattern[str]:
    return re.compile("|".join(map(fnmatch.translate, patterns)) or "(?!)")
