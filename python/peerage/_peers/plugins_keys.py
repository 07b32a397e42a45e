"""Says which feature fills each seam of `_keys`."""

from .._keys import seams


@seams.rows.filled_by
def _rows() -> seams.Rows:
    from .._databases.keys import plugin

    return plugin


@seams.databases.filled_by
def _databases() -> seams.Databases:
    from .._databases.keys.sources import Databases

    return Databases()


@seams.safety_net.filled_by
def _safety_net() -> seams.SafetyNet:
    from .._adapters.safety_net import held

    return held


@seams.frameworks.filled_by
def _frameworks() -> seams.Frameworks:
    from .._adapters import keys

    return keys
