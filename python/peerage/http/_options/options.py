"""Checks the options of `shield` and `upstream`."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable
from typing import Any

from ..._base import checks, durations
from ..._cache.cache import Cache
from ..._native import ignores_cookie
from ..._throttles._slots import quota_of
from ..._throttles._throttle import Throttle
from .callbacks import Function, amount, lifetime
from .throttle_patterns import ThrottlePattern
from .ttl_patterns import Patterns

MAX_BODY = 8_000_000
MAX_BODY_MAX = 100_000_000  # a chunked value has at most 128 MiB

_NAME_PATTERN = re.compile(r"[!-+\--9<>-~]+")  # printable ASCII, without what separates names from values
TIMEOUT_S_MAX = 86_400


class Options:
    """The checked options of one client or origin."""

    def __init__(
        self,
        *,
        ttl: Any = None,
        stale: Any = 0,
        timeout: Any = None,
        background: Any = False,
        force: Any = False,
        ignore_headers: Any = (),
        ignore_cookies: Any = (),
        max_body: Any = MAX_BODY,
        identity: Any = None,
        failed: Any = None,
        cost: Any = None,
        used: Any = None,
        throttle_patterns: Iterable[ThrottlePattern] = (),
    ) -> None:
        self.throttle_patterns = tuple(throttle_patterns)
        self.ttl_function = Function("ttl", ttl, lifetime, "that request is not cached") if callable(ttl) else None
        self.patterns = Patterns(None if callable(ttl) else ttl)
        self.has_ttl = bool(self.patterns.listed) or callable(ttl)
        self.failed = None if failed is None else Function("failed", failed, bool, "that response is not stored")
        self.cost = None if cost is None else Function("cost", cost, amount, "that request's estimate is 1")
        self.used = None if used is None else Function("used", used, amount, "that request keeps its estimate")
        self.is_priced = cost is not None or used is not None
        self.stale_s = durations.duration("stale", stale)
        self.timeout_s = None if timeout is None else durations.seconds("timeout", timeout)
        if self.timeout_s is not None and not 0 < self.timeout_s <= TIMEOUT_S_MAX:
            raise ValueError(f'timeout: more than 0 and at most a day, such as "10s", not {checks.shown(timeout)}')
        self.background = _flag("background", background)
        self.force = _flag("force", force)
        if self.force and not self.has_ttl:
            raise ValueError(
                "force lets a ttl overrule the upstream, and none is set; pass ttl= too, or leave force out"
            )
        self.max_body = checks.whole("max_body", max_body, MAX_BODY_MAX)
        self.identity = _identity(identity)
        headers = sorted({pattern.lower() for pattern in _name_patterns("ignore_headers", ignore_headers)})
        cookies = sorted(set(_name_patterns("ignore_cookies", ignore_cookies)))
        self.ignored = ",".join(headers).encode(), ",".join(cookies).encode()  # as native/core/http/keys.h takes them
        self.ignores_cookie = functools.partial(ignores_cookie, self.ignored)
        self.ignored_headers = headers
        self.ignored_cookies = cookies


def check_throttle(throttle: object, options: Options, other_forms: str = "") -> None:
    if not (throttle is None or isinstance(throttle, Throttle)):
        if callable(throttle):
            return
        raise TypeError(
            f"throttle: a result of peerage.throttle(), {other_forms}or a function that returns one, "
            f"not {checks.kind(throttle)}"
        )
    is_in_pattern = any(pattern.limits.get("quota") for pattern in options.throttle_patterns)
    if options.is_priced and not is_in_pattern and (throttle is None or not quota_of(throttle)):
        name = "used" if options.cost is None else "cost"
        raise ValueError(f'{name} needs a throttle with a quota; give it one such as "90000/m", or leave {name} out')


def check_cache(cache: object, options: Options, *, has_throttle: bool) -> None:
    if isinstance(cache, Cache):
        return
    if cache is not None:
        hint = "; pass a throttle as throttle=" if isinstance(cache, Throttle) else ""
        raise TypeError(f"cache: a result of peerage.cache(), not {checks.kind(cache)}{hint}")
    if not has_throttle:
        raise ValueError("shield() has neither a cache nor a throttle; pass at least one of them")
    given = {
        "ttl": options.has_ttl,
        "stale": options.stale_s,
        "background": options.background,
        "failed": options.failed,
    }
    for name, is_set in given.items():
        if is_set:
            raise ValueError(
                f"{name} needs a cache; pass peerage.cache(...) as the second argument, or leave {name} out"
            )


def _flag(what: str, value: object) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"{what}: True or False, not {checks.kind(value)}")
    return value


def _identity(identity: object) -> str | None:
    if identity is None:
        return None
    if not isinstance(identity, str):
        raise TypeError(f"identity: a str, not {checks.kind(identity)}")
    if not identity:
        raise ValueError("identity is empty; pass at least one character, or leave it out")
    return str.__str__(identity)


def _name_patterns(what: str, given: object) -> list[str]:
    patterns = list(checks.several(f"names for {what}", given))
    for pattern in patterns:
        if not isinstance(pattern, str):
            raise TypeError(f"{what}: each name is a str, not {checks.kind(pattern)}")
        if not _NAME_PATTERN.fullmatch(pattern):
            raise ValueError(f'{what}: each is one name or pattern, such as "x-trace-*", not {checks.shown(pattern)}')
    return patterns
