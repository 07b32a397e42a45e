"""Completes the catalog of patches, for a process that describes those of others."""

from __future__ import annotations

import importlib

from .._base.patches.catalog import CATALOG, Patch
from .._base.seam import is_absent_feature

FEATURES_WITH_PATCHES = "_adapters", "_coordination", "_databases", "http"


def whole_catalog() -> dict[str, Patch]:
    """Return the patches of the core, and of each feature that the package has."""
    for feature in FEATURES_WITH_PATCHES:
        try:
            importlib.import_module(f"peerage.{feature}")
        except ModuleNotFoundError as error:
            if not is_absent_feature(error):
                raise
    return CATALOG
