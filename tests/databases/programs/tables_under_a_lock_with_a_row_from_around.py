"""Under a row lock, a function with `around` returns a row. Nobody would save an edit of it, so the edit raises."""
# database: postgresql

import contextlib

from _bills import Bill, db
from sqlalchemy.orm.exc import DetachedInstanceError

import peerage


@peerage.cache("rows", ttl="1h", pickle=True).cached(tables=True, at_owner=True, around=contextlib.nullcontext)
def bill(number: int):
    return db.get(Bill, number)


db.get(Bill, 1, with_for_update=True)
row = bill(1)
print(row.total)
try:
    row.total = 0
except DetachedInstanceError:
    print("the edit is refused")
db.rollback()
