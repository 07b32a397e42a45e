"""Adds the patches of schedules to the catalog."""

from .._base.patches.catalog import CATALOG, Patch

CATALOG |= {
    "python.exit": Patch(
        "ends schedules before thread pools refuse work",
        "A scheduled run can't use a thread pool while the program exits",
    ),
}
