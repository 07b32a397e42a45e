"""Logs why an origin gets no hits, once that has happened often enough.

native/core/http/counts.h says when to look. Nothing here keeps or shows a path, a query, or the value of a header or
a cookie.
"""

from __future__ import annotations

from ..._adapters.http.headers import Headers
from ..._base.bounded import BoundedDict
from ..._monitoring.diagnosis import origins
from ..._monitoring.diagnosis.rows import OTHER_ORIGINS
from ..._monitoring.diagnosis.traffic import Traffic
from .._keys.request_keys import CREDENTIAL_HEADERS
from .._model import cookies
from .._options.options import Options

LIFELESS_MIN = 5  # this many responses without a lifetime, and none with one, get a line in the log
UNFITTED_MIN = 20  # the same threshold for unstored responses, if no pattern of `ttl` has ever matched
PASSED_MIN = 20  # the same for reads whose caller bypasses the cache, unless there are more hits
COOKIES_MIN = 20  # the same for responses that are not stored because they set a cookie
VALUES_MIN = 20  # the same for distinct values of one header among the misses of one URL
URLS_MAX = 32  # the most URLs of one origin whose misses are compared
HEADERS_MAX = 64  # the most headers of one URL that are compared


class Hints:
    """What the log needs to know about the misses of one origin."""

    def __init__(self, usage: Traffic) -> None:
        self.usage = usage
        self.name = usage.function
        self._unfitted = 0
        self._with_cookies = 0
        self._values_by_url: dict[int, dict[bytes, set[int]]] = BoundedDict(URLS_MAX)  # URLs and values are hashes

    def note_passed(self, reason: str) -> None:
        """Record that PASSED_MIN more reads have bypassed the cache, which their callers may not intend."""
        if self.name != OTHER_ORIGINS:
            advice = origins.UNCACHED[reason].replace("`", "").removesuffix(".")
            self.usage.report(f"Requests to {self.name} get no hits, because they {advice}")

    def note_unstored(self, why: str, options: Options, headers: Headers) -> None:
        """Record that LIFELESS_MIN more responses were not stored, all for the reason `why`."""
        if self.name == OTHER_ORIGINS:
            return
        patterns = options.patterns
        if why == "set-cookie":
            self._note_cookies(options, headers)
        elif not patterns.listed:
            if why == "no-lifetime" and not self.usage.read().has_stored:
                self._note_lifeless()
        elif not patterns.has_fitted and why in ("no-lifetime", "no-store", "private"):
            self._note_unfitted()

    def _note_cookies(self, options: Options, headers: Headers) -> None:
        self._with_cookies += LIFELESS_MIN
        if self._with_cookies % COOKIES_MIN == 0:
            for name in filter(None, cookies.blocking(headers, options.ignores_cookie)):
                self.usage.report(
                    f"Some responses of {self.name} are not shared, because they set the cookie {name}. If it starts "
                    "no session, put it into ignore_cookies",
                    is_about_some=True,
                )

    def _note_unfitted(self) -> None:
        self._unfitted += LIFELESS_MIN
        if self._unfitted % UNFITTED_MIN == 0:
            self.usage.report(
                f"No pattern of ttl has fitted a request to {self.name}, so its responses are not shared. A pattern "
                "must fit the whole path, including the part that a base URL gives"
            )

    def _note_lifeless(self) -> None:
        self.usage.report(
            f"No response of {self.name} has stated a lifetime, so none is shared. Give the paths that may be "
            'cached a lifetime, as in ttl={"/feeds/*": "1m"}'
        )

    def note_new_key(self, url: str, keyed: Headers) -> None:
        """Note that a URL has missed again under a new key, and name a header that keeps making such keys."""
        values_by_name = self._values_by_url.get(hash(url))
        if values_by_name is None:
            values_by_name = self._values_by_url[hash(url)] = {}
        for name, value in keyed:
            if name in CREDENTIAL_HEADERS or (name not in values_by_name and len(values_by_name) >= HEADERS_MAX):
                continue
            values = values_by_name.setdefault(name, set())
            values.add(hash(value))
            if len(values) + 1 >= VALUES_MIN:
                values.clear()
                self.usage.report(
                    f"Requests to {self.name} keep missing, because their header {name.decode('latin-1')} differs. If "
                    "it names no user and changes no response, put it into ignore_headers"
                )
