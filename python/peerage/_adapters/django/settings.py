"""Reads peerage's switches among Django's settings, and logs each name that looks like a setting but has no effect."""

from __future__ import annotations

import os
import sys
from collections.abc import Collection

from ..._base import checks
from ..._base.suggestions import nearest
from ..._base.warn_once import warn_once
from ..._config.settings import FLAGS, SETTINGS

WATCH_TABLES = "PEERAGE_WATCH_TABLES"
WATCH_ROWS = "PEERAGE_WATCH_ROWS"
OTHER_WRITES = "PEERAGE_WATCH_OTHER_WRITES"
SKIP_TABLES = "PEERAGE_SKIP_TABLES"
IGNORE_LOCKS = "PEERAGE_IGNORE_LOCKS"
UPSTREAMS = "PEERAGE_UPSTREAMS"
NAMES = (
    WATCH_TABLES,
    WATCH_ROWS,
    OTHER_WRITES,
    SKIP_TABLES,
    IGNORE_LOCKS,
    UPSTREAMS,
    "PEERAGE_PAGE_VARY",
    "PEERAGE_PAGE_IGNORE",
    "PEERAGE_KEYS_NEED_THREAD",
)

SIMILARITY_MIN = 0.85  # the threshold for a misspelling, if the name may belong to another library


def truth_of(value: object) -> bool | None:
    """Parse a boolean by the rules of the PEER_ variables. Return None if the value is not a boolean."""
    if not isinstance(value, (str, int)):
        return None
    return FLAGS.get(str(value).strip().lower())


def switch(settings: object, name: str, *, default: bool = False) -> bool:
    """Return a boolean setting. An unrecognized truthy value counts as True, with a warning."""
    value = getattr(settings, name, default)
    if value is True or not value:
        return bool(value)
    if (truth := truth_of(value)) is None:
        warn_once(f"The setting {name} takes True or False, and {checks.shown(value)} counts as True")
    return truth is not False


def warn_of_ignored(settings: object, configured: Collection[str]) -> None:
    """Warn of misspelt settings and of those in the wrong place. `configured` holds the keywords passed to `Peers`."""
    module = sys.modules.get(getattr(settings, "SETTINGS_MODULE", None) or "")
    given = {*dir(settings), *(name for name in dir(module) if name.upper() in NAMES)}
    variables = {setting.variable: setting.keyword for setting in SETTINGS if "PEER" in setting.variable}
    for name in sorted(given.difference(NAMES)):
        if name in variables:
            if name not in os.environ and variables[name] not in configured:
                warn_once(f"peerage ignores {name} in Django's settings. Set it in the environment")
        elif name.startswith("PEERAGE") or _meant_by(name):
            right = _meant_by(name) or nearest(name, [*NAMES, *variables], 0.0)
            where = " in the environment" if right in variables else ""
            warn_once(f"Misspelt setting: peerage ignores {checks.line(name)} (did you mean {right}{where}?)")
    for name in sorted(os.environ):
        if name.startswith("PEERAGE") and (right := _meant_by(name)) and right not in given:
            warn_once(f"peerage ignores {checks.line(name)} in the environment. Set {right} in Django's settings")


def _meant_by(name: str) -> str | None:
    """Return the setting that a name closely resembles, or that it matches apart from the missing prefix."""
    if f"PEERAGE_{name}" in NAMES and name.startswith("WATCH"):
        return f"PEERAGE_{name}"
    if name[0] not in "Pp":
        return None
    return nearest(name, NAMES, SIMILARITY_MIN)
