"""Resolves a function's `skip_tables` by the catalogs, and warns of doubtful entries there and in the site's list."""

from __future__ import annotations

import weakref

from ..._warnings import warn_once
from ..catalog import typed_names
from ..catalog.refresh import Database, Reading

# For each reading of a catalog, the lists that have been resolved since it was made.
_resolved: weakref.WeakKeyDictionary[Reading, dict[tuple[str, ...], typed_names.Matcher]] = weakref.WeakKeyDictionary()


def skipped_in(database: Database, skip_tables: tuple[str, ...]) -> typed_names.Matcher:
    """Return the matcher for a function's `skip_tables`, when that function queries this database.

    The site's list is checked only now, because during a first migration its tables don't exist yet."""
    if (reading := database.reading) is None:
        return typed_names.matcher_of(skip_tables)
    known = _resolved.setdefault(reading, {})
    if skip_tables not in known:
        catalogs = database.site.catalogs()
        for typed in (*skip_tables, *database.options.skip_tables):
            if doubt := typed_names.doubt_about_skipping(typed, catalogs, with_views=typed in skip_tables):
                warn_once(f"Check skip_tables or PEERAGE_SKIP_TABLES: {doubt}")
        known[skip_tables] = typed_names.skipped_by(skip_tables, catalogs, with_views=True)
    return known[skip_tables]
