"""Names the imported HTTP clients whose requests peerage does not see, also unsupported versions of supported ones."""

from __future__ import annotations

import sys

from _peerage_startup import UNCOVERED

from ..._base import patches

# This maps each library to the module that its patches are named after.
_HOOKED = {name: name for name in ("aiohttp", "curl_cffi", "urllib3")} | {"httpx": "httpcore", "httpx2": "httpcore2"}
MODULES = {*UNCOVERED, *_HOOKED, *_HOOKED.values()}  # importing any of these may add an uncovered client


def clients() -> set[str]:
    found = {name for module, name in UNCOVERED.items() if module in sys.modules}
    for name, hooked in _HOOKED.items():
        version = str(getattr(sys.modules.get(name), "__version__", ""))
        lacks_httpcore = name == "httpx" and version.startswith("1.")  # 2.0 is httpx2 under that name
        if version and (lacks_httpcore or f"{hooked}.requests" in patches.failures):
            found.add(f"{name} {version}")
    return found
