/* A pause, during which nobody enters. Versions say whether a pause or a resume came last. */
#ifndef PEERAGE_THROTTLE_PAUSE_H
#define PEERAGE_THROTTLE_PAUSE_H

#include "core/throttle/alarms.h"

struct throttle_pause {
    int64_t until_ms;
    uint64_t version;           /* 0: there was no pause since the last resume */
    uint64_t resume_version;
};

/* Pause until this time, unless a longer pause runs. */
void pause_extend(struct throttle_pause *, int64_t until_ms, uint64_t version);
void pause_resume(struct throttle_pause *, uint64_t version);
/* Keep the longest pause that no resume has ended. Returns whether the copy brought news. */
bool pause_merge(struct throttle_pause *, const struct throttle_pause *copy);

#endif
