"""Stands at an import path of 0.7.0, whose code has moved to `_databases`.

A server's master that still holds 0.7.0 may import this file. `_release.py` then asks for a restart.
"""

from peerage._installed import same_release  # noqa: F401
