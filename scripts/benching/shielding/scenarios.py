"""What the upstream allows, and how it fails. Times count from the first measured visit."""

from __future__ import annotations

from typing import Literal, NamedTuple

WORKERS = 4
CONCURRENCY = 8  # the fetches at once that each contender is told to keep to
FETCH_TIMEOUT_S = 4
FAILURES = 10  # after which nginx and peerage spare the upstream
REST_S = 2
TROUBLE_BEGINS_S = 1
TROUBLE_ENDS_S = 6
RELOAD_S = 2
VISITS_PER_S = 60


class Scenario(NamedTuple):
    seconds: float
    pages: int = 1000
    cached_pages: int = 50  # the most popular ones are visited beforehand
    ttl_s: int = 2
    latency_s: float = 0.03
    page_bytes: int = 2000
    quota_per_s: int = 0  # the upstream answers 429 beyond it
    trouble: Literal["", "hang", "error", "ban"] = ""
    reloads: bool = False


SCENARIOS = {
    "cold": Scenario(5, cached_pages=0, ttl_s=60, latency_s=0.2),
    "quota": Scenario(5, cached_pages=0, ttl_s=60, quota_per_s=20),
    "hang": Scenario(6, trouble="hang"),
    "reload": Scenario(6, trouble="hang", reloads=True),
    "outage": Scenario(10, trouble="error"),
    "ban": Scenario(6, trouble="ban"),
    "healthy": Scenario(5, pages=20, cached_pages=20, page_bytes=100_000),
}
