"""Defines the object from which a program gets every feature.

`peers.py` has `Peers`, which owns a node and makes its caches, throttles, leases and buses. `default.py` has the
process's own `Peers`, behind `peerage.cache()` and the other functions of the package. `plugins.py` connects the
features to the seams of the core. No other package of the core imports a feature.
"""

from . import plugins  # noqa: F401
