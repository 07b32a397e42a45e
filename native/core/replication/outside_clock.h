/* The clock of versions (clock.c), for stores outside the fleet. They may have versions from before
 * the wall clock was set back. Call these functions under the node's lock. */
#ifndef PEERAGE_REPLICATION_OUTSIDE_CLOCK_H
#define PEERAGE_REPLICATION_OUTSIDE_CLOCK_H

#include "core/replication/replication.h"

/* Advance the clock, so that later writes get greater versions than `version`. */
void replication_hear_clock(struct replication *, uint64_t version, uint64_t now_ms);
/* Advance the clock to where `clock` would be now, if it was read `age_ms` ago and had run on. */
void replication_resume_clock(struct replication *, uint64_t clock, uint64_t age_ms, uint64_t now_ms);
/* Return the time at which a version was made. */
uint64_t replication_version_ms(uint64_t version);
/* Return the lowest version that is made at `time_ms`. */
uint64_t replication_version_at(uint64_t time_ms);

/* Return how far the time in this node's versions is ahead of now_ms. */
uint64_t replication_ahead_ms(const struct replication *);

#endif
