"""A worker of a small shop with made-up visitors, which shows the dashboard at `/fleet/`: for scripts/dashboard.sh and
its tests.

    python scripts/lib/shop.py PORT [--visits N] [--steady] [--bad-key] [--stock URL]

N visits a second (default 60); with `--steady` in even steps, for measurements. With `--bad-key`, visitors also call a
function that never hits. With `--stock`, they ask that shielded upstream. `/times` has the seconds that the visits since
the last such request took, as JSON.
"""

import argparse
import itertools
import json
import math
import random
import threading
import time
import urllib.request

import uvicorn

import peerage
import peerage.http
from peerage.dashboard import Dashboard
from peerage.integrations.asgi import Lifespan

PRODUCTS = range(1, 2000)
POPULAR = [1 / n for n in PRODUCTS]         # as in real shops, few things get most visits
WORDS = ("bread", "rolls", "cake", "coffee", "tea", "honey", "butter", "jam")

pages = peerage.cache("pages", ttl="20s")
prices = peerage.cache("prices", ttl="8s")
sessions = peerage.cache("sessions", ttl="10m", copies=False)
rates = itertools.count(1)
bank = peerage.throttle("bank", concurrency=2, wait=None)


@pages.cached
def product(number: int) -> str:
    time.sleep(random.uniform(0.004, 0.02))
    return f"<h1>Product {number}</h1>" + "." * random.randrange(2000, 9000)


@pages.cached
def search(words: str) -> list[int]:
    time.sleep(random.uniform(0.08, 0.2))
    return random.sample(PRODUCTS, 20)


@prices.cached
def price(number: int) -> float:
    time.sleep(random.uniform(0.001, 0.003))
    return number * 0.9


@prices.cached
def exchange_rate(currency: str) -> float:
    with bank:
        time.sleep(random.uniform(0.2, 0.5))
    if next(rates) % 20 == 0:
        raise ConnectionError("the bank does not answer")
    return 25.1


@pages.cached
def offers(category: str, now: float) -> str:
    time.sleep(random.uniform(0.02, 0.05))
    return f"<h1>Offers of {category}</h1>" + "." * 20_000


def visit(visitor: int, steady: bool) -> None:
    sessions.get(f"visitor-{visitor}") or sessions.set(f"visitor-{visitor}", {"basket": []})
    [number] = random.choices(PRODUCTS, POPULAR)
    product(number)
    price(number)
    if steady:
        return      # one visit in a hundred would run a slow function, and the p99 be that function's time
    if options.bad_key and random.random() < 0.15:
        offers(random.choice(WORDS), time.time())
    if options.stock and random.random() < 0.2:
        with urllib.request.urlopen(f"{options.stock}/stock/{number}", timeout=8) as response:
            response.read()
    if random.random() < 0.1:
        search(" ".join(random.sample(WORDS, 2)))
    if random.random() < 0.05:
        exchange_rate(random.choice(("eur", "usd", "czk", "pln")))


times: list[float] = []


def visits(a_second: float, steady: bool) -> None:
    """Unless it is steady, there are more visitors, and then fewer, every three minutes."""
    due = time.monotonic()
    while True:
        now = a_second * (1 + 0.5 * math.sin(2 * math.pi * time.time() / 180))
        due += 1 / a_second if steady else random.expovariate(now)
        due = max(due, time.monotonic() - 1)        # if the machine stood still, they do not all come at once
        time.sleep(max(0.0, due - time.monotonic()))
        began = time.perf_counter()
        try:
            visit(random.randrange(400), steady)
        except OSError:
            pass
        times.append(time.perf_counter() - began)


async def app(scope, receive, send):
    if scope["path"].startswith("/fleet"):
        await dashboard({**scope, "root_path": "/fleet"}, receive, send)
        return
    taken, times[:] = times[:], []
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": json.dumps(taken).encode()})


dashboard = Dashboard(allow=lambda scope: True)     # for this machine alone: uvicorn listens on 127.0.0.1

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("--visits", type=float, default=60)
    parser.add_argument("--steady", action="store_true")
    parser.add_argument("--bad-key", action="store_true")
    parser.add_argument("--stock", metavar="URL")
    options = parser.parse_args()
    if options.stock:
        limits = {"failures": 10, "/stock/*": {"concurrency": 8}}
        peerage.http.upstream(options.stock, ttl={"/stock/*": "1m"}, stale="1h", throttle=limits)
    for _ in range(4 if options.visits else 0):
        threading.Thread(target=visits, args=(options.visits / 4, options.steady), daemon=True).start()
    uvicorn.run(Lifespan(app), host="127.0.0.1", port=options.port, log_level="warning")
