/* How the store treats dependent results: it hides those that its ledger outdates, or that other code has gone into.
 * ledger.h has the argument. Call these functions under the node's lock. */
#ifndef PEERAGE_STORE_DEPENDENTS_H
#define PEERAGE_STORE_DEPENDENTS_H

#include "core/store/ledger.h"
#include "core/store/store.h"

#define BLAMES_MAX 256u

/* Give the store a ledger, unless it has one. Returns false if memory is short. */
bool dependents_begin(struct store *, uint64_t clock);
/* Note that this process's own program has dependent results. The store must have a ledger. */
void dependents_declare(struct store *);
/* Return the store's ledger, or NULL if it has none. */
struct ledger *dependents_ledger(const struct store *);

/* Return whether a value that arrives is a dependent result that must not be used. `vouched` is as in ledger_admit.
 * A node without a ledger relies on its sender, and stores no such result. */
bool dependents_is_outdated(const struct store *, unsigned value_type, struct span value, uint64_t vouched);
/* Return whether a value is a dependent result that has used a function whose definition differs from this process's. */
bool dependents_is_foreign(const struct store *, struct span key, unsigned value_type, struct span value);

/* How often the invalidations of one source have hidden entries of one function, view or cache. */
struct blame {
    struct span tally, source;  /* the name of the entries' tally (tallies.h), and the source's label */
    uint64_t count;
};

/* Return one of the last BLAMES_MAX different blames, borrowed under the lock, or NULL if there are no more. */
const struct blame *dependents_blame(const struct store *, unsigned index);

#endif
