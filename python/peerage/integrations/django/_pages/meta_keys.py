"""Says which keys of `request.META` are inputs of a page.

A key that a view reads by its name is an input, unless it follows from the URL or is the id of the request.

A view that lists or copies META reads all keys. The keys that web servers add are then no inputs, because their values
differ for each request.

A request id or a server's key becomes an input after all if its value appears in the page.
"""

from __future__ import annotations

from ..._read_headers import TRACING

CSRF_SECRET = "CSRF_COOKIE"
CSRF_FLAG = "CSRF_COOKIE_NEEDS_UPDATE"  # set whenever a token is made
# Without these, a view with Django's @condition answers with the whole page.
CONDITIONS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_MODIFIED_SINCE", "HTTP_IF_UNMODIFIED_SINCE")
# These follow from the URL, are the same for all requests that ask the cache, or are hidden from the view.
NEVER_INPUTS = frozenset(
    {
        "REQUEST_METHOD",
        "REQUEST_URI",
        "RAW_URI",
        "SCRIPT_NAME",
        "PATH_INFO",
        "QUERY_STRING",
        "CONTENT_LENGTH",
        CSRF_FLAG,
        *CONDITIONS,
        "HTTP_IF_RANGE",
        "wsgi.version",
        "wsgi.url_scheme",
        "wsgi.input",
        "wsgi.input_terminated",
        "wsgi.errors",
        "wsgi.file_wrapper",
        "wsgi.multithread",
        "wsgi.multiprocess",
        "wsgi.run_once",
    }
)
OF_TRACING = frozenset(f"HTTP_{name.upper().replace('-', '_')}" for name in TRACING)
REQUEST_IDS = OF_TRACING | {"UNIQUE_ID", "REQUEST_ID"}  # views read these for their logs
# The prefixes of the keys that servers and Django put into META for each request. Keys with a dot are theirs too.
OF_SERVERS = (
    "SERVER_",
    "REQUEST_",
    "PATH_",
    "SCRIPT_",
    "CONTENT_LENGTH",
    "QUERY_STRING",
    "RAW_URI",
    "CSRF_",
    "HTTP_IF_",
    "UNIQUE_ID",
)


def counts_in_listing(key: str, is_client: bool) -> bool:
    """Return whether a key is an input of a view that lists or copies META."""
    # WSGI middleware may store an API client's claims under a name with a dot, so for clients such keys are inputs.
    is_of_server = key.startswith("wsgi.") if is_client else "." in key
    return not is_of_server and not key.startswith(OF_SERVERS) and key not in OF_TRACING
