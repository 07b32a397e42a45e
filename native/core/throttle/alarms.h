/* Deadlines in a binary heap. An alarm is a field of the struct that it wakes. */
#ifndef PEERAGE_THROTTLE_ALARMS_H
#define PEERAGE_THROTTLE_ALARMS_H

#include "core/base/base.h"

/* Times are signed in this folder, because another host's past may lie before this one's boot. */
#define ALARM_NEVER INT64_MAX

static inline int64_t earlier_of(int64_t a, int64_t b) { return a < b ? a : b; }
static inline int64_t later_of(int64_t a, int64_t b) { return a > b ? a : b; }

struct alarm {
    int64_t due_ms;
    uint32_t place;             /* its index in the heap, from 1; 0: it is not set */
};

struct alarms {
    struct alarm **heap;
    uint32_t count, room;
};

/* Make room for `count` alarms, so that alarms_set can't fail. Returns false if memory is short. */
bool alarms_reserve(struct alarms *, size_t count);
void alarms_deinit(struct alarms *);
/* Set or move an alarm. ALARM_NEVER clears it. */
void alarms_set(struct alarms *, struct alarm *, int64_t due_ms);
int64_t alarms_due_ms(const struct alarms *);
/* Clear and return the earliest alarm, or return NULL if none is due. */
struct alarm *alarms_take(struct alarms *, int64_t now_ms);

#endif
