"""Three workers on PostgreSQL, with Django and with SQLAlchemy.

PEERAGE_TEST_SEEDS=200 draws more histories, and PEERAGE_TEST_CANDIDATE names a release to run in place of this tree.
"""

import itertools
import os
import random
from pathlib import Path

import pytest
import releases
from shops import SHOPS
from workers import Failed, Worker, until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

SEEDS = int(os.environ.get("PEERAGE_TEST_SEEDS", 3))
STEPS = 80
PRODUCTS = 1, 2, 3
KINDS = "price", "prices", "aprice", "nested"
INVALIDATIONS = "tag", "tag", "call", "call", "refresh", "all", "clear"


@pytest.fixture(params=SHOPS)
def workers(request, peer_env, servers, tmp_path):
    env = peer_env(TEST_LIBRARY=request.param, TEST_PORT=servers("postgresql").port, PEER_LOAD_TIMEOUT=3600,
                   PEER_ROLE="worker")
    code = f"import runpy; runpy.run_path({str(Path(__file__).with_name('shop_worker.py'))!r}, run_name='shop')"
    command = releases.python(os.environ.get("PEERAGE_TEST_CANDIDATE", releases.PRESENT), code)
    made = []
    for _ in range(3):
        made.append(Worker(env, tmp_path / "log", command))
        request.addfinalizer(made[-1].end)
    settled = "sum(one.owns and not one.joining for one in peers.members()) == 3 and not peers.stats()['rebalancing']"
    until(lambda: all(worker(settled) for worker in made))
    return made


class Request:
    """One thread of a worker, as an application drives it: each write is followed by its invalidation."""

    def __init__(self, worker, number):
        self.do = lambda line: worker(line, request=number)
        self.blocks = []        # the writes of its transaction, and of each savepoint: (product, price)
        self.locked = set()
        self.unannounced = None     # the product of a write whose invalidation is yet to come

    def written(self):
        return dict(itertools.chain(*self.blocks))


class History:
    def __init__(self, workers, seed, isolation):
        self.random, self.isolation, self.lines = random.Random(seed), isolation, [f"seed {seed}, {isolation}"]
        self.workers, self.requests = workers, [Request(worker, number) for worker in workers for number in (0, 1)]
        self.committed = {pk: [10 * pk] for pk in PRODUCTS}
        self.prices = itertools.count(100)
        workers[0]("shop.create(), shop.clear(), banner()")

    def do(self, request, line):
        self.lines.append(f"{self.requests.index(request)}: {line}")
        answer = request.do(line)
        self.lines[-1] += f" -> {answer}"
        return answer

    def check(self, is_right, what):
        assert is_right, "\n".join([*self.lines, what])

    def step(self):
        request = self.random.choice(self.requests)
        steps = [self.ask] * 4 + [self.banner]
        if request.unannounced:
            steps += [self.invalidate] * 4
        elif request.blocks:
            steps += [self.write] * 3 + [self.begin, self.end, self.end, self.fail, self.load_row, self.refresh]
        else:
            steps += [self.begin] * 5 + [self.refresh]
        self.attempt(self.random.choice(steps), request)

    def attempt(self, step, request):
        try:
            step(request)
        except Failed as failure:       # the application sees it, and leaves its innermost block
            self.check(failure.said["error"] == "database", str(failure))
            request.unannounced = None
            if request.blocks:
                self.end(request, commits=False)

    def begin(self, request):
        self.do(request, f"shop.begin({None if request.blocks else self.isolation!r})")
        request.blocks.append([])

    def end(self, request, commits=None):
        commits = self.random.random() < 0.7 if commits is None else commits
        writes = request.blocks.pop()
        if not request.blocks:
            request.locked.clear()
        self.do(request, f"shop.end({commits})")
        if commits and request.blocks:
            request.blocks[-1] += writes
        for pk, price in writes if commits and not request.blocks else ():
            self.committed[pk].append(price)

    def write(self, request):
        free = [pk for pk in PRODUCTS if not any(pk in other.locked for other in self.requests if other is not request)]
        if free:
            pk, price = self.random.choice(free), next(self.prices)
            request.locked.add(pk)
            self.do(request, f"write({pk}, {price})")
            request.blocks[-1].append((pk, price))
            request.unannounced = pk

    def invalidate(self, request):
        self.do(request, f"invalidate({self.random.choice(INVALIDATIONS)!r}, {request.unannounced})")
        request.unannounced = None

    def ask(self, request):
        pk = self.random.choice(PRODUCTS)
        price = self.do(request, f"ask({self.random.choice(KINDS)!r}, {pk})")
        own = request.written()
        if pk in own and pk != request.unannounced:
            self.check(price == own[pk], "a request does not see its own write")
        elif not request.blocks:
            self.check(price == self.committed[pk][-1], "that is not the committed price")
        else:
            self.check(price in self.committed[pk] or (pk, price) in itertools.chain(*request.blocks),
                       "that price was never committed")

    def refresh(self, request):
        self.do(request, f"price.refresh({self.random.choice(PRODUCTS)})")

    def load_row(self, request):
        self.do(request, f"read({self.random.choice(PRODUCTS)})")

    def banner(self, request):
        self.do(request, f"banner({self.random.random() < 0.5}, {self.random.random() < 0.3})")

    def fail(self, request):
        self.do(request, "shop.sql('SELECT 1 / 0')")

    def finish(self):
        for request in self.requests:
            while request.blocks:
                self.attempt(self.invalidate if request.unannounced else self.end, request)
        sales = self.workers[0]("shop.sql('SELECT ARRAY_AGG(id ORDER BY id) FROM sale')") or []
        self.check(sales == sorted(price for prices in self.committed.values() for price in prices[1:]),
                   f"the database has these of the confirmed writes: {sales}")
        expected = [self.committed[pk][-1] for pk in PRODUCTS]
        for worker in self.workers:
            found = worker(f"[list(map(shop.read, PRODUCTS)), *([ask(k, pk) for pk in PRODUCTS] for k in {KINDS})]")
            self.check(found == [expected] * 5, f"in the end, the database and the functions say {found}")


def test_seeded_requests_lose_and_leak_nothing(workers):
    for seed, isolation in itertools.product(range(SEEDS), ["READ COMMITTED", "REPEATABLE READ"]):
        history = History(workers, seed, isolation)
        for _ in range(STEPS):
            history.step()
        history.finish()


def crowd(workers, folder, kind, commits):
    """Fifty writing requests call a cold function. Returns when all wait for its first run."""
    folder.mkdir()
    workers[0]("shop.create()")
    before = sum(worker("peers.stats()['loads_joined']") for worker in workers)
    asked = [workers[n % 3].ask(f"writing_request({n}, {kind!r}, {str(folder)!r}, {commits})", request=n + 2)
             for n in range(50)]
    until(lambda: count(folder / "calls") == 50)
    until(lambda: sum(worker("peers.stats()['loads_joined']") for worker in workers) >= before + 47)
    return asked


def count(file):
    return file.stat().st_size if file.exists() else 0


def test_fifty_writers_run_a_function_twice_or_side_by_side(workers, tmp_path):
    for kind in "plain", "list":
        asked = crowd(workers, folder := tmp_path / f"{kind}-commits", kind, commits=True)
        (folder / "go-1").touch()
        until(lambda: any(one.done() for one in asked))     # the first has committed, while the second runs
        (folder / "go").touch()
        assert [one.result(60) for one in asked] == ["report"] * 50
        assert count(folder / "runs") <= 2

        asked = crowd(workers, folder := tmp_path / f"{kind}-rolls-back", kind, commits=False)
        (folder / "go-1").touch(), (folder / "go-2").touch()
        until(lambda: count(folder / "runs") > 25, what="the third runs are not side by side")
        (folder / "go").touch()
        assert [one.result(60) for one in asked] == ["report"] * 50
