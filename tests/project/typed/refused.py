"""A type checker finds each marked line, and no other."""

import peerage
from peerage.integrations import django

cache = peerage.cache(ttl=[])                   # wrong
peerage.cache(tll=5)                            # wrong


@cache.cached
async def page(user: str, number: int = 1) -> str:
    return user * number


@cache.cached(ttl="1h")
def report(user: str) -> list[str]:
    return [user]


@cache.cached(ttl=[])                           # wrong
def other(user: str) -> str:
    return user


class Shop:
    @cache.cached("{item}", ignore=["self"])
    def price(self, item: int) -> float:
        return item / 2


async def main() -> None:
    await page(1)                               # wrong
    page("x", nonsense=1)                       # wrong
    number: int = await page("x")               # wrong
    page.key(1)                                 # wrong
    page.invalidate()                           # wrong
    await report("x")                           # wrong
    report.refresh("x", 1)                      # wrong
    report.nonsense("x")                        # wrong
    Shop().price("x")                           # wrong
    Shop().price.key("x")                       # wrong
    print(number)


@cache.cached_many(ttl=1)
def users(ids: list[int], shop: int) -> dict[int, str]:
    return dict.fromkeys(ids, str(shop))


users(1, shop=7)                                # wrong
users.invalidate(["1"], shop=7)                 # wrong
users.refresh([1], shop=7)                      # wrong


@django.cached(ttl="1h", localized=False)
def related(pk: int) -> list[int]:
    return [pk]


related("7")                                    # wrong
related.invalidate()                            # wrong
django.cached(tll="1h")                         # wrong

model = peerage.throttle("model", quota=90000)  # wrong
model.turn(cost=1.5)                            # wrong
with model.turn(5) as turn:
    turn.cost = None                            # wrong
