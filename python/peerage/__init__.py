"""peerage: a fleet of Python workers fetches each key once.

    cache = peerage.cache(ttl="10m")

    @cache.cached
    def report(user_id): ...
"""

from ._native import VERSION as __version__
from ._native import (
    ClosedError,
    Error,
    ForkedError,
    FullError,
    Hit,
    LoadLostError,
    LoadTimeout,
    MissingError,
    NumberError,
    RecursiveLoadError,
    SettingError,
    SystemCallError,
    TooBigError,
    UnreachableError,
    UnsupportedError,
)
from .asking import Report
from .bus import Bus, LostError, Subscription
from .cache import Cache
from .errors import RemoteLoadError, RemoteTraceback
from .explain import Place
from .functions import CacheInfo
from .keys import Key
from .leases.lease import Held, Lease, LeaseLost, LeaseTimeout
from .leases.once import Once
from .owned._upstream.target import Tls
from .owned._upstream.upstreams import Upstream
from .owned.owned import Owned
from .peers import Member, Peers
from .presence import Here, Holder, Presence
from .counters import Taken, Counter
from .options import Options
from .terms import Loaded
from .default import (  # last: a submodule is named cache, too
    bus, cache, configure, counter, cron, every, get_peers, lease, once, owned, presence,
)  # fmt: skip
from ._compat.forwards import install as _install_forwards

_install_forwards()

__all__ = [
    "Bus", "Cache", "CacheInfo", "ClosedError", "Counter", "Error", "ForkedError", "FullError",
    "Held", "Here", "Hit", "Holder", "Key", "Lease", "LeaseLost", "LeaseTimeout", "LoadLostError",
    "LoadTimeout", "Loaded", "LostError", "Member", "MissingError", "NumberError", "Once", "Owned", "Options", "Peers",
    "Place", "Presence", "RecursiveLoadError", "RemoteLoadError", "RemoteTraceback", "Report", "SettingError",
    "Subscription", "SystemCallError", "Taken", "Tls", "TooBigError", "UnreachableError", "UnsupportedError", "Upstream", "bus",
    "cache", "configure", "counter", "cron", "every", "get_peers", "lease", "once", "owned", "presence", "__version__",
]  # fmt: skip
