/* Access to the clock of versions from outside this folder (see outside_clock.h). */
#include "core/replication/outside_clock.h"

#include "core/replication/replication_state.h"

void replication_hear_clock(struct replication *r, uint64_t version, uint64_t now_ms)
{
    r->now_ms = max_u64(r->now_ms, now_ms);
    versions_hear_clock(r, version);
}

uint64_t replication_ahead_ms(const struct replication *r) { return r->ahead_ms; }

void replication_resume_clock(struct replication *r, uint64_t clock, uint64_t age_ms, uint64_t now_ms)
{
    r->now_ms = max_u64(r->now_ms, now_ms);
    versions_resume(r, clock, age_ms);
}

uint64_t replication_version_ms(uint64_t version) { return version >> VERSION_TIME_SHIFT; }
uint64_t replication_version_at(uint64_t time_ms) { return time_ms << VERSION_TIME_SHIFT; }
