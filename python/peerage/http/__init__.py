"""Shields an upstream with one line, for every HTTP client. docs/shield/http-clients.md is the manual.

    import peerage.http

    peerage.http.upstream("https://api.github.com", ttl={"/repos/*": "1m"}, stale="1h", throttle={"failures": 10})

Each module or folder in this list imports only those below it, and pyproject.toml has that import contract. A folder's
`__init__.py` lists its files.

- `_file/`: applies the TOML file in `PEER_UPSTREAMS`, each of whose tables is a call of `upstream`
- `_observing/`: counts the requests of a program by route
- `_shield.py` and `_upstreams.py`: the public calls that cover requests, which check their arguments
- `_dropping.py`: the public call that removes responses
- `_scopes/`: for `shield` only: a scope around one client's transport
- `_hooks/`: one hook at the lowest layer of each library
- `_registry.py`: finds the shield of a request's client, and that of its origin
- `_dispatch.py`: says which caches and throttles apply to a request
- `_shield_settings.py`: the cache, the options and the throttle that one public call has set
- `_caching/`: the cache's lookups, its waits and its rarely needed rules
- `_sending/`: the waits and rarely needed rules of a fetch and its throttles
- `_keys/`: decides who may get whose response
- `_paths/`: the generations by which responses are invalidated
- `_routes/`: the counts of observed requests, which `peerage upstreams` shows
- `_options/`: checks the options
- `_model/`: the records and rules that all share, without I/O
- `_patches.py`: describes the hooks for the log and `peerage doctor`

The *exchange* in native/core/http decides how each request is handled, and the *driver* in native/binding runs its
steps. The driver calls Python to send, to wait, and for rare rules. Each such step is written once, as a coroutine that
never suspends for a sync client.
"""

from . import _patches  # noqa: F401
from ._dropping import drop
from ._model.views import RequestView, ResponseView
from ._shield import shield
from ._upstreams import Upstream, upstream

__all__ = ["RequestView", "ResponseView", "Upstream", "drop", "shield", "upstream"]
