"""The rules of RFC 9111 and RFC 5861 that `peerage.http` and `ResponseCache` have in common, without I/O.

The two caches differ on purpose in these ways, and each is an argument here:

- `peerage.http` stores no status that answers the request's credentials or conditions, because it can't trust a foreign
  upstream to mean its lifetime there. `ResponseCache` stores what its own application asks it to store.
- Only `peerage.http` reads `Expires`. For `ResponseCache`, an application opts in with `max-age` or `s-maxage`.
- Only `peerage.http` has a network between it and the response, whose delay counts as age.

Both deviate in that `s-maxage` does not forbid a stale response, since many servers send it beside a stale window.
"""

from __future__ import annotations

from .headers import Headers, number, stated_age

Directives = dict[bytes, bytes]

# These concern one request: partial content, 304, and two of RFC 6585.
_SINGLE_STATUSES = {206, 304, 428, 431}
_REFUSAL_STATUSES = {401, 407, 408, 412, 416}


def is_failure(status: int) -> bool:
    """Return whether a status is never stored, and may be hidden by a stale response."""
    return status >= 500 or status == 429


def is_storable(status: int, *, stores_refusals: bool) -> bool:
    """Return whether a response with this status may be stored, if it has a lifetime (3)."""
    if status < 200 or status in _SINGLE_STATUSES or is_failure(status):
        return False
    return stores_refusals or status not in _REFUSAL_STATUSES


def stated_lifetime_s(said: Directives, *, expires_in_s: float | None = None) -> float | None:
    """Return for how long a shared cache may call a response fresh (4.2.1), or None if it states no lifetime."""
    if b"no-cache" in said:
        return None
    for name in b"s-maxage", b"max-age":
        if name in said:
            return number(said[name])
    return expires_in_s


def initial_age_s(headers: Headers, date: float | None, *, now: float, delay_s: float = 0.0) -> float:
    """Return the age of a response on its arrival (4.2.3). `date` is the latest time that its `Date` can mean."""
    age_s = stated_age(headers) + max(delay_s, 0.0)
    return age_s if date is None else max(age_s, now - date)


def must_revalidate(said: Directives) -> bool:
    """Return whether the response forbids any use after its expiry (5.2.2.2)."""
    return b"must-revalidate" in said or b"proxy-revalidate" in said


def while_revalidating_s(said: Directives) -> int:
    """Return the stated window in which an expired response may be served during its revalidation."""
    return number(said.get(b"stale-while-revalidate", b"")) or 0


def after_error_s(said: Directives) -> int:
    """Return the stated window in which an expired response may hide a failure."""
    return number(said.get(b"stale-if-error", b"")) or 0
