/* Tells from saved files whether they hold an *own value*: an unexpired value that the application has set.
 *
 * Only such a value is lost if a start leaves the files behind. Results can be computed again, and the records that
 * peerage keeps for itself describe only those results, or its workers. Files that can't be read to their end count as
 * holding one.
 *
 * Nothing is written, and no node needs to run.
 */
#ifndef PEERAGE_JOURNAL_OWN_VALUES_H
#define PEERAGE_JOURNAL_OWN_VALUES_H

#include "core/journal/port.h"
#include "core/ownership/owners.h"
#include "core/snapshot/snapshot.h"

/* Return whether a recovery of the port's journal would find an own value. */
bool own_values_in_journal(struct port *, const struct seal *, const struct rendezvous *, uint64_t boot_id);
/* Return whether a snapshot, a file of spilled values or a log of writes has an own value. The source's `take` is not
 * used. A value counts even if another file has its delete. */
bool own_values_in_snapshot(const struct snapshot_source *, const struct seal *, uint64_t wall_ms);

#endif
