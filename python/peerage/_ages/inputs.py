"""Stands at an import path of 0.7.0, whose code has moved to `_databases`.

A server's master that still holds 0.7.0 may import this file. `_release.py` then asks for a restart.
"""

import importlib

# A plain import would do nothing if the master has already imported the `_release.py` of 0.7.0.
importlib.reload(importlib.import_module("peerage._release"))
