"""Says which feature fills each seam (_base/seam.py). Importing this module imports no feature."""

from __future__ import annotations

import importlib

from .._base import seams as base
from .._base.patches.catalog import CATALOG, Patch
from .._base.seam import optional_feature
from .._cache import seams as cache
from .._keys import seams as keys
from .._node import seams as node
from .._values import seams as values

FEATURES_WITH_PATCHES = "_adapters", "_coordination", "_databases", "http"


@base.errors.filled_by
def _errors() -> base.Errors:
    from .._adapters.http.plugin import ClientErrors

    return ClientErrors()


@values.libraries.filled_by
def _libraries() -> values.Libraries:
    from .._adapters.values import LibraryValues

    return LibraryValues()


@values.rows.filled_by
def _rows_of_values() -> values.Rows:
    from .._databases.rows.stored_forms import StoredRows

    return StoredRows()


@keys.rows.filled_by
def _rows_of_keys() -> keys.Rows:
    from .._databases.keys import plugin

    return plugin


@keys.databases.filled_by
def _databases_of_keys() -> keys.Databases:
    from .._databases.keys.sources import Databases

    return Databases()


@keys.safety_net.filled_by
def _safety_net() -> keys.SafetyNet:
    from .._adapters.safety_net import held

    return held


@keys.frameworks.filled_by
def _frameworks_of_keys() -> keys.Frameworks:
    from .._adapters import keys as plugin

    return plugin


@node.jobs.filled_by
def _jobs() -> node.Jobs:
    from .._adapters.frameworks import FrameworkJobs

    return FrameworkJobs()


@node.frameworks.filled_by
def _frameworks_of_node() -> node.Frameworks:
    from .._adapters.frameworks import WebFrameworks

    return WebFrameworks()


@node.monitor.filled_by
def _monitor() -> node.Monitor:
    from .._monitoring.plugin import FleetMonitor

    return FleetMonitor()


@cache.databases.filled_by
def _databases_of_cache() -> cache.Databases:
    from .._databases.plugin import Databases

    return Databases()


@cache.chosen_databases.filled_by
def _chosen_databases() -> cache.ChosenDatabases:
    from .._databases.plugin import ChosenDatabases

    return ChosenDatabases()


@cache.transactions.filled_by
def _transactions() -> cache.Transactions:
    from .._databases.entry import Transactions

    return Transactions()


@cache.sessions.filled_by
def _sessions() -> cache.Sessions:
    from .._databases.rows.plugin import Sessions

    return Sessions()


@cache.rows.filled_by
def _rows_of_cache() -> cache.Rows:
    from .._databases.rows.plugin import Rows

    return Rows()


@cache.frameworks.filled_by
def _frameworks_of_cache() -> cache.Frameworks:
    from .._adapters.run_inputs import Frameworks

    return Frameworks()


def whole_catalog() -> dict[str, Patch]:
    """Return the patches of the core, and of each feature that the package has."""
    for feature in FEATURES_WITH_PATCHES:
        with optional_feature():
            importlib.import_module(f"peerage.{feature}")
    return CATALOG
