"""Recognizes the headers that state a rate limit, for `peerage.http` and for the exceptions of HTTP clients."""

from __future__ import annotations

import re
from typing import NamedTuple

from .headers import Headers, value_of

# Each entry names the header with a limit's remaining count, then those for its reset, of which the first found wins.
_COUNTS_AND_RESETS = (
    ("x-ratelimit-remaining", "x-ratelimit-reset-after", "x-ratelimit-reset"),  # GitHub, Reddit, Discord
    ("x-rate-limit-remaining", "x-rate-limit-reset"),  # X, Okta
    ("ratelimit-remaining", "ratelimit-reset"),  # GitLab, and the IETF's early drafts
    *(
        (f"x-ratelimit-remaining-{unit}", f"x-ratelimit-reset-{unit}")  # OpenAI
        for unit in ("requests", "tokens", "project-tokens")
    ),
    *(
        (f"anthropic-ratelimit-{unit}-remaining", f"anthropic-ratelimit-{unit}-reset")
        for unit in ("requests", "tokens", "input-tokens", "output-tokens")
    ),
)
_QUOTED = re.compile(r'"[^"]*"')
_PARAMETER = re.compile(r"(?<![^\s,;])([a-z]+)=([^\s,;]+)")
_NONE_LEFT = re.compile(r"-[0-9]+(\.[0-9]*)?|0+(\.0*)?")


class Window(NamedTuple):
    """One rate limit that a response reports on. A field that the response lacks is an empty string."""

    remaining: str
    reset: str
    header: str = "RateLimit"  # the header that holds the reset

    @property
    def is_spent(self) -> bool:
        return bool(_NONE_LEFT.fullmatch(self.remaining))


def is_limit(status: int, headers: Headers) -> bool:
    """Return whether a response is a 429, or a 403 that means one, as at GitHub. Header names must be lower case."""
    if status != 403:
        return status == 429
    return any(name == b"retry-after" for name, _ in headers) or any(each.is_spent for each in windows_of(headers))


def windows_of(headers: Headers) -> list[Window]:
    """Return all limits that the headers report on."""
    windows = _windows_of_ietf(text_of(headers, "ratelimit"))
    for count, *resets in _COUNTS_AND_RESETS:
        header = next((name for name in resets if text_of(headers, name)), resets[0])
        windows.append(Window(text_of(headers, count), text_of(headers, header), header))
    return [window for window in windows if window.remaining or window.reset]


def text_of(headers: Headers, name: str) -> str:
    return value_of(headers, name.encode()).decode("latin-1").strip()


def _windows_of_ietf(text: str) -> list[Window]:
    """Return the limits in the IETF's `RateLimit` header, such as `day;a=0;w=30, hour;a=5;w=9`.

    Earlier drafts have `"day";r=0;t=30`, or `remaining=0, reset=30`.
    """
    text = _QUOTED.sub("", text)
    whole = dict(_PARAMETER.findall(text))
    items = [dict(_PARAMETER.findall(item)) for item in text.split(",")]
    windows = [Window(item.get(count, ""), item.get(reset, "")) for item in items for count, reset in ("aw", "rt")]
    return [*windows, Window(whole.get("remaining", ""), whole.get("reset", ""))]
