/* Access to the version clock (clock.c) for code that manages external storage, such as Redis or files. Such storage
 * may hold versions from before the wall clock was set back, and new versions must exceed those. Call these
 * functions under the node's lock. */
#ifndef PEERAGE_REPLICATION_OUTSIDE_CLOCK_H
#define PEERAGE_REPLICATION_OUTSIDE_CLOCK_H

#include "core/replication/replication.h"

/* Advance the clock, so that later writes get greater versions than `version`. */
void replication_hear_clock(struct replication *, uint64_t version, uint64_t now_ms);
/* Advance the version clock to `clock` plus `age_ms`, where `clock` is a reading that was saved `age_ms` ago. */
void replication_resume_clock(struct replication *, uint64_t clock, uint64_t age_ms, uint64_t now_ms);
/* Return the time at which a version was made. */
uint64_t replication_version_ms(uint64_t version);
/* Return the lowest version that is made at `time_ms`. */
uint64_t replication_version_at(uint64_t time_ms);

/* Return the offset of the version clock: adding it to now_ms gives the time in this node's new versions. */
uint64_t replication_ahead_ms(const struct replication *);

#endif
