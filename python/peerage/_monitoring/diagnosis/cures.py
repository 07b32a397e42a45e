"""Holds each cure that a verdict can give. Those for a single query are in `CURES` of table_advice.py.

tests/cache/functions/test_key_cures.py demands for each one a test that applies it and then sees hits.
"""

# For new keys.
STEADY_KEYS = "Check whether the keys contain a time or a random id, or are read but never set."
IGNORE_QUERY = (
    "If a query parameter changes no page, name it in `ignore_query=`. Otherwise check what the pages vary on."
)
CHECK_VARY = "Check `vary=`, and whether the arguments have too many combinations."
CHECK_ARGUMENTS = "Check the arguments and `vary=`, and name those that don't change the result in `ignore=`."
ROUND = "is a time, round it"
IGNORE = "If it does not change the result, name it in `ignore=`."
PASS_PARTS = "pass only the other parts"
OWN_KEY = "give its class a `__cache_key__()` without that part"
WRAPPER = (
    "If the function needs that part, as with one item of a dict, pass a wrapper of your own whose `__cache_key__()` "
    "leaves it out."
)
PASS_ID = "pass the row's id"

# For results that have ended.
MUCH_LONGER_TTL = "The keys return long after it, so only a much longer {} would help."
TWICE_THE_TTL = "Twice the {} would save about"
MORE_MEMORY = "Raise `PEER_CACHE_BYTES`, or store less."
NARROW_TAGS = "Invalidate less often, or by narrower tags or single keys."
SAME_CODE = "If it goes on, check that all workers have the same code and `PEER_RELEASE`."

# For results that are not shared or not stored.
AFTER_COMMIT = "Call it outside the transaction or after the commit, and with newly loaded arguments."
IGNORE_LOCKS = "If the result decides no write, as when it is only shown, pass `ignore_locks=True`."
NO_AUTOFLUSH = "If the function need not see those changes, call it inside `with session.no_autoflush`."
CACHE_DATA = "Cache its data instead."
PLAIN_VALUES = "return plain values or declare their class, and pass arguments that have a key."
REMEMBER_ERROR = "Fix its cause, or remember it for a while by setting or raising `negative_ttl=`."
# Never a class: an HTTP client has one for all statuses, and an expected 500 would delete the stale result.
EXPECT_ANSWERS = (
    "If some of its exceptions are answers, such as a 404, give `expected=` a predicate that is true only for those."
)
STORE_LESS = "Store less, or remember such exceptions with `negative_ttl=`."

# For functions that lose time.
REMOVE_INNER = "Its decorator can go, unless its results are meant to outlive the caller's."
SMALLER_ARGUMENTS = "pass smaller arguments, such as an id"
READONLY = "pass `readonly=True` if no caller changes the result"
LARGER_STEP = "cache a larger step"

# For tables.
MOVE_WRITE = "Move that write to the caller. If the result does not depend on that table, name it in `skip_tables=`."
MOVE_COLUMN = (
    "If the writes change only a column that the result does not need, such as a counter or `last_seen`, move that "
    "to a table of its own."
)
STOP_POLLING = (
    "That table is polled, so each of your own writes invalidates it twice, and as a whole even with row-level "
    "invalidation. If no other program writes it, leave it out of the list in "
    "`PEERAGE_WATCH_OTHER_WRITES` or `other_writes=`."
)
UNWRAP_ROW = (
    "An input of the page holds a row inside another object, so the page can't vary on that row's version. Put the "
    "row itself on the request, or put its id there and load the row in the view."
)
BOUND_RUNS = (
    "Each id of a list stores the names of all rows that its run has read. Make the runs shorter, as with "
    "`cached_many(max_ids=50)`."
)
STOP_FOLLOWING = (
    "To stop tracking the table, name it in `skip_tables=`{}, and invalidate those results by a tag, or "
    "use a short `ttl` in place of `tables=True`."
)
