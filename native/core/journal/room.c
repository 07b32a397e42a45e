/* How much room the files may take, and when they are compacted.
 *
 * Logs and bases may fill half of the cap. The other half is for the base that a compaction writes.
 */
#include "core/journal/journal_state.h"

#define CAP_CACHES 64u  /* the cap is at most so many times PEER_CACHE_BYTES: the set values of 40 full workers fit */
#define LOG_BYTES_MAX (16u << 20)
#define FILES_MAX 128u              /* more files are compacted, because a recovery opens them all */
#define ALLOWANCE_BYTES_MAX (2u << 20)
#define LOG_SHARES_MAX 8u

uint64_t room_cap(struct journal *j, struct port *port, const struct listing *l)
{
    bool is_memory = false;
    uint64_t space = port->call->space(port, &is_memory) + l->bytes;
    uint64_t caches = is_memory && !j->config.is_durable ? 1 : CAP_CACHES;

    return min_u64(space / (j->config.is_durable ? 2 : 4), caches * j->config.cache_bytes);
}

static uint64_t records_bytes(const struct listing *l) { return l->log_bytes + l->base_bytes; }

enum room room_for(uint64_t cap_bytes, const struct listing *l, uint64_t bytes)
{
    if (records_bytes(l) + bytes <= cap_bytes / 2)
        return ROOM_FREE;
    bool may_shrink = bytes < cap_bytes / 2 && (l->older || l->log_bytes > cap_bytes / 32);
    return may_shrink ? ROOM_AFTER_COMPACTION : ROOM_NONE;
}

static uint64_t log_bytes_max(const struct journal *j)
{
    return j->config.log_bytes_max ? j->config.log_bytes_max : LOG_BYTES_MAX;
}

/* Each holder may use its allowance before it sees what the others have written. It then lists all files. A log
 * is split into LOG_SHARES_MAX allowances at most, so that a large fleet does not list more often. The first member
 * notices a log that grows too large meanwhile. */
uint64_t room_allowance(const struct journal *j, uint64_t cap_bytes, const struct listing *l, uint64_t bytes)
{
    uint64_t holders = 1, left = cap_bytes / 2 - min_u64(records_bytes(l) + bytes, cap_bytes / 2);

    FOREACH_FILE(l, f)
        holders += f->kind == FILE_HOLDER;
    uint64_t of_logs = log_bytes_max(j) / 2 / min_u64(holders, LOG_SHARES_MAX);
    return min_u64(min_u64(left / 2 / holders, of_logs), ALLOWANCE_BYTES_MAX);
}

/* A base is rewritten once the logs are as large as it is, so each byte is copied about once. */
bool room_wants_compaction(const struct journal *j, uint64_t cap_bytes, const struct listing *l)
{
    unsigned files = 0, members = 0;

    FOREACH_FILE(l, f) {
        files += file_has_records(f);
        members += f->kind == FILE_MEMBER;
    }
    return l->log_bytes > max_u64(l->base_bytes, log_bytes_max(j)) || files > FILES_MAX + min_u64(members, 2 * FILES_MAX) ||
           (records_bytes(l) > cap_bytes / 4 && l->log_bytes > cap_bytes / 16);
}
