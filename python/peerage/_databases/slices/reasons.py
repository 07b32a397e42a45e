"""Lists the reasons that `peerage explain` gives if a function depends on a whole table. keys.py has a table's own."""

UNEXPLAINED = "a statement is raw SQL, or writes"
NO_ROWS = "row-level invalidation is off in its database"
EARLIER_ROWS = "its rows come from an argument, a session's earlier objects or an engine without rows=True"
SKIPPED = "it is skipped"
OWN_WRITE = "a query ran in a transaction that had written it"
INDIRECT = "a query reaches it through a view, policy or routine"
MENTIONED = "a query names it in raw SQL or as a column"
DOUBTFUL = "a query has {}"
UNRESTRICTED = "a query does not restrict it by = or IN on {}"
MANY_VALUES = "a query gives more than 8,192 values of {}, or values that are no plain integers or UUIDs"
TOO_MANY = "a run reads too many of its rows"
LONG_LIST = "a run for a long list of ids reads too many of its rows"

# These are about a query that gives a whole unique key.
NOT_FOUND = "a query looks for a unique value that no row has"
SEARCH_FAILED = "the lookup of a unique value has failed, or was in a SERIALIZABLE transaction"
MANY_SEARCHES = "a run makes too many queries by a unique value"

# This is no reason. It follows the way to a table's rows.
COSTLY = "(costly: the returned rows don't tell its keys, so each miss looks up and stores hundreds or more)"

# These are about a table that is joined. Each {} is a table or a column.
UNTIED = "a query joins it to {}, whose rows are not tracked"
NOT_A_KEY = "a query joins it by {}, which is no integer or UUID column of a primary or foreign key"
NO_INDEX = "a query joins it, and no index begins with {}"
TOO_MANY_JOINED = "a query joins it to too many rows of {}"
SERIALIZABLE = "a query joins it in a SERIALIZABLE transaction"
LOOKUP_FAILED = "a query joins it, and the lookup of the joined keys has failed"
MANY_LOOKUPS = "a run makes too many queries with joins"
READ_WHOLE = "another query of the run has read all of it"
