"""What programs and data of earlier releases need. docs/UPGRADING.md tells users what to write instead.

    renamed.py      old names of settings and statistics
    arguments.py    old arguments of caches and decorators
    forwards.py     attaches old names to today's modules and classes, when `peerage` is imported
    modules/        old module paths
    redis_values.py `peerage migrate`
    django_names.py its part for the Django caches of f43e0bc

A cache hit runs none of this.
"""

from __future__ import annotations

import inspect
import warnings


def warn(old: str, advice: str) -> None:
    """A DeprecationWarning for the application's line, however many of our frames lie between."""
    frame, level = inspect.currentframe(), 1
    while frame is not None and frame.f_globals.get("__name__", "").partition(".")[0] == "peerage":
        frame, level = frame.f_back, level + 1
    warnings.warn(f"peerage: {old} is deprecated; {advice}", DeprecationWarning, stacklevel=level)
