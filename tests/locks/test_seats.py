"""Real workers sell seats under each kind of lock, while their invalidations are late. No seat is sold twice.

scripts/lock_rules.py shows that this test fails without each of the rules.
"""

import random

import pytest
from lock_kinds import LOCKS
from rig import DEADLINE_S
from rig.seeds import seeds

SALES = 4  # of each seller, under each lock
SETTINGS = [
    ("django", "postgresql", "rows"),
    ("sqlalchemy", "postgresql", "alone"),
    ("django", "mariadb", "gevent"),
    ("async", "sqlite", "guest"),
    ("async", "postgresql", "rows"),
    ("sqlalchemy", "mariadb", ""),
    ("django", "sqlite", "alone"),
    ("async", "mariadb", "alone"),
    ("sqlalchemy", "sqlite", ""),
    ("django", "postgresql", "gevent alone"),
    ("sqlalchemy", "postgresql", "guest"),
]


@pytest.mark.parametrize("seed", seeds(4))
def test_no_seat_is_sold_twice(venue, seed):
    library, kind, options = SETTINGS[seed % len(SETTINGS)]
    place, draw = venue(library, kind, options), random.Random(seed)
    names = draw.sample(list(LOCKS[kind]), len(LOCKS[kind]))
    if "alone" in options:
        workers, sellers, late = [place.worker(ENABLE_PEERS="false")], 4, []
    else:  # the late one joins by its first sale, while the others are selling
        workers, sellers = place.fleet(2), 2
        late = [place.worker(draw.choice([-20, 20, 20]), PEER_ROLE="guest" if "guest" in options else "worker")]
    joins_at, twice = draw.choice(names), {}
    for concert, name in enumerate(names, 1):
        workers += late if name == joins_at else []
        arguments = [(concert, LOCKS[kind][name], draw.random(), sellers, SALES) for _ in workers]
        for selling in [worker.ask("sell_seats", *each) for worker, each in zip(workers, arguments, strict=True)]:
            selling.result(DEADLINE_S)
        [(tickets, seats)] = place.rows(f"SELECT count(*), count(DISTINCT n) FROM seat WHERE concert_id = {concert}")
        assert tickets == len(workers) * sellers * SALES
        twice |= {name: tickets - seats} if tickets > seats else {}
    assert not twice, f"seats were sold twice: {twice}"
