"""Records what curl_cffi tells each handle of libcurl, which has no way to read an option back.

Everything that libcurl sends or trusts comes from `setopt`, `impersonate`, files and the environment. A handle that has
ever had an unlisted option stays uncached, because logins, shares and addresses survive its `reset`.
"""

from __future__ import annotations

import functools
import re
import threading
from collections.abc import Callable
from typing import Any

from ..._base.patches import Changes

# These patterns match option names. The cache key includes a FILE option's file content, and a KEYED option's value.
FILE = re.compile(r"(PROXY_)?(SSLCERT|SSLKEY|CAINFO|CAPATH)")
KEYED = re.compile(
    r"POST|POSTFIELDSIZE|NOBODY|CUSTOMREQUEST|FOLLOWLOCATION|MAXREDIRS|REFERER|USERAGENT|ACCEPT_ENCODING|COOKIEFILE"
    r"|(PROXY)?(USERNAME|PASSWORD)|(NO)?PROXY|HTTPPROXYTUNNEL|PROXY_CREDENTIAL_NO_REUSE|(REDIR_)?PROTOCOLS_STR"
    r"|IPRESOLVE|INTERFACE|DNS_SERVERS|DOH_URL|HTTP_VERSION|SSLVERSION|KEYPASSWD|ECH|SPLIT_COOKIES|FORM_BOUNDARY"
    r"|STREAM_(WEIGHT|EXCLUSIVE)|(PROXY_)?SSL_(?!CTX)\w+|(TLS|HTTP2|HTTP3|QUIC|WS|HTTPHEADER)_\w+|IMPERSONATE"
)
_COMPARED = re.compile(rf"URL|HTTPHEADER|COOKIELIST|POSTFIELDS|{FILE.pattern}|{KEYED.pattern}")
_UNKEYED = re.compile(  # these change no response, or belong to a request that is never cached
    r"(CONNECT)?TIMEOUT(_MS)?|LOW_SPEED_\w+|MAX_RECV_SPEED_LARGE|TCP_\w+|FORBID_REUSE|FRESH_CONNECT|PIPEWAIT|VERBOSE"
    r"|(WRITE|HEADER|READ|SEEK)DATA|(WRITE|HEADER|DEBUG)FUNCTION|MIMEPOST|UPLOAD|INFILESIZE_LARGE|CONNECT_ONLY"
)


class Record:
    """What is known of one handle. The record of an `AsyncCurl` uses only `hidden_by` and `files`, for its pool."""

    hidden_by = ""  # the reason why the handle is permanently uncached
    thread = 0  # the id of the thread that has set the URL
    task: Any = None  # our task for the handle's unfinished async transfer; `remove_handle` cancels it
    write: Any = None  # the `StreamedWrite` of a sync stream

    def __init__(self) -> None:
        self.files: dict[object, object] = {}  # each file's first digest; an open connection may still use it
        self.begin(is_whole=False)

    def begin(self, *, is_whole: bool) -> None:
        """Forget the settings, after a `reset` or a transfer."""
        self.settings: list[tuple[str, Any]] = []  # the options in their order, with bytes for any text
        self.is_whole = is_whole  # the handle has no other options
        self.user: object = None  # the call that may send with the handle, until anybody changes the handle
        self.infos: dict[int, object] = {}  # what `getinfo` says of a response that peerage has made

    def note(self, name: str, value: Any) -> None:
        self.user = None
        if name == "URL":
            self.thread = threading.get_ident()
        is_plain = value is None or isinstance(value, (int, str, bytes, tuple))
        is_known = _UNKEYED.fullmatch(name) or (is_plain and _COMPARED.fullmatch(name))
        if is_known and not (name == "COOKIEFILE" and value):
            self.settings.append((name, value.encode() if isinstance(value, str) else value))
        else:
            self.hidden_by = f"the option {name}"


def record_of(handle: Any) -> Record:
    record: Record = vars(handle).get("_peerage_record") or vars(handle).setdefault("_peerage_record", Record())
    return record


def record_handles(module: Any, patch: Changes) -> None:
    """Keep the record of each handle from now on, and let its `infos` answer `getinfo`."""
    names = {option.value: option.name for option in module.CurlOpt}

    def note_new(curl: Any, cacert: object = "", debug: object = False, handle: object = None, **_: object) -> None:
        record_of(curl).is_whole = handle is None

    def note_reset(curl: Any) -> None:
        record_of(curl).begin(is_whole=not curl._headers)  # those stay, and are sent with the next ones

    def note_option(curl: Any, option: int, value: object) -> None:
        record_of(curl).note(names.get(option) or str(option), tuple(value) if isinstance(value, list) else value)

    def note_browser(curl: Any, *arguments: object, **options: object) -> None:
        record_of(curl).note("IMPERSONATE", (*arguments, *options.items()))

    def noting(note: Callable[..., None], original: Callable[..., Any]) -> Callable[..., Any]:
        def method(curl: Any, *arguments: Any, **options: Any) -> Any:
            note(curl, *arguments, **options)
            return original(curl, *arguments, **options)

        return functools.wraps(original)(method)

    def answering(original: Callable[..., Any]) -> Callable[..., Any]:
        def getinfo(curl: Any, option: int) -> Any:
            infos = record_of(curl).infos
            return infos[option] if option in infos else original(curl, option)

        return functools.wraps(original)(getinfo)

    patch.wrap(module.Curl, "__init__", functools.partial(noting, note_new), takes=["cacert", "debug", "handle"])
    patch.wrap(module.Curl, "reset", functools.partial(noting, note_reset))
    patch.wrap(module.Curl, "setopt", functools.partial(noting, note_option), takes=["option", "value"])
    patch.wrap(module.Curl, "impersonate", functools.partial(noting, note_browser))
    patch.wrap(module.Curl, "getinfo", answering, takes=["option"])
