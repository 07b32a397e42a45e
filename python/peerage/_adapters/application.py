"""Tells the application's modules from those of libraries, for the checks of state that a cache key lacks."""

from __future__ import annotations

import os
import sys
from types import ModuleType


def is_of_application(name: str, package: str = "") -> bool:
    module = sys.modules.get(name)
    if type(module) is not ModuleType:
        return False
    top = name.partition(".")[0]
    file = vars(module).get("__file__") or ""
    if top in ("django", "peerage") or file.startswith(os.path.dirname(os.__file__)) and "-packages" not in file:
        return False
    settings_package = os.environ.get("DJANGO_SETTINGS_MODULE", "").partition(".")[0]
    is_of_tenants = "tenant" in top or top.startswith("django_scopes")
    return top in (package, settings_package) or bool(file and "-packages" not in file) or is_of_tenants
