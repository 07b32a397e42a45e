"""Layer 7: the object from which a program gets every feature.

`peers.py` has `Peers`, which owns a node and makes its caches, throttles, leases and buses. `default.py` has the
process's own `Peers`, behind `peerage.cache()` and the other functions of the package.
"""

from . import plugins_cache, plugins_keys, plugins_node, plugins_values  # noqa: F401
