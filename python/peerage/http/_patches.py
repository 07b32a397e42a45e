"""Adds the patches of shielding and observing to the catalog."""

from .._base.patches.catalog import CATALOG, Patch

_UNCOVERED = "The requests of {} are neither cached nor throttled"
_UNOBSERVED = "`peerage upstreams` does not show the requests of {}"
_COUNTS = "counts the requests of {} for `peerage upstreams`"
_COVERS = "passes the requests of {} through upstream() and shield()"

CATALOG |= {
    "aiohttp.observing": Patch(_COUNTS.format("aiohttp"), _UNOBSERVED.format("aiohttp")),
    "aiohttp.requests": Patch(_COVERS.format("aiohttp"), _UNCOVERED.format("aiohttp") + ". Use aiohttp 3.12 or newer"),
    "botocore.signatures": Patch("notes who has signed each request", "Signed requests share no responses"),
    "curl_cffi.observing": Patch(_COUNTS.format("curl_cffi"), _UNOBSERVED.format("curl_cffi")),
    "curl_cffi.requests": Patch(_COVERS.format("curl_cffi"), _UNCOVERED.format("curl_cffi")),
    "httpcore.observing": Patch(_COUNTS.format("httpx"), _UNOBSERVED.format("httpx")),
    "httpcore.requests": Patch(_COVERS.format("httpx"), _UNCOVERED.format("httpx") + ". Use httpx 0.25.2 or newer"),
    "httpcore2.observing": Patch(_COUNTS.format("httpx2"), _UNOBSERVED.format("httpx2")),
    "httpcore2.requests": Patch(_COVERS.format("httpx2"), _UNCOVERED.format("httpx2")),
    "python.tls": Patch(
        "notices when a TLS context gets another certificate",
        "A client with a TLS context shares its responses with no other client",
    ),
    "python.urllib": Patch(_COVERS.format("urllib"), _UNCOVERED.format("urllib")),
    "python.urllib_observing": Patch(_COUNTS.format("urllib"), _UNOBSERVED.format("urllib")),
    "tornado.workers": Patch(
        "lets each worker join before it serves", "Its processes are guests, unless PEER_ROLE=worker is set"
    ),
    "urllib3.observing": Patch(_COUNTS.format("urllib3 and requests"), _UNOBSERVED.format("urllib3 and requests")),
    "urllib3.requests": Patch(
        _COVERS.format("urllib3 and requests"),
        _UNCOVERED.format("urllib3 and requests") + ". Use urllib3 1.26 or newer",
    ),
}
