/* A build without hiredis: redis_start returns NULL, so there is nothing to do for the others. */
#include "shell/redis/redis.h"

const char *redis_missing(void)
{
    return "REDIS_URL is set, but this build has no Redis: it was made without hiredis. "
           "Install hiredis and build again, or unset REDIS_URL";
}

#pragma GCC diagnostic ignored "-Wunused-parameter"
struct redis *redis_start(struct peerage *p, struct ev_loop *ev) { return NULL; }
void redis_stop(struct redis *r) {}
void redis_carry(struct redis *r, struct effect *e) {}
uint64_t redis_due_ms(const struct redis *r) { return NEVER_MS; }
void redis_tick(struct redis *r, uint64_t now_ms) {}
void redis_leave(struct redis *r) {}
bool redis_has_left(const struct redis *r) { return true; }
bool redis_wait(struct peerage *p, char line[PEERAGE_LINE_MAX]) { return true; }
bool redis_list_keys(struct redis *r, struct redis_listing *l) { return false; }
bool redis_list_counts(struct redis *r, struct redis_listing *l) { return false; }
