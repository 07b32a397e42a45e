/* The second tier, a store that the whole fleet shares (Redis): the course of a question, and the
 * bytes of a value. The shell talks to the server.
 *
 * A script at the server does everything in one step. It returns the value, or the lease to load
 * it, or says that another process has the lease. Between two steps, the other process could write
 * the value and give the lease back, and the key would be loaded twice.
 *
 *   begin -> SEND -> value               -> USE_VALUE
 *                 -> the lease           -> MAY_LOAD; renew the lease meanwhile, then give it back
 *                 -> another one has it  -> WAIT, a short growing pause -> SEND ...
 *                 -> no answer           -> MAY_LOAD without a lease
 *
 * All of it takes at most as long as a load may. The leases are those of Nishtala et al., "Scaling
 * Memcache at Facebook" (NSDI 2013, section 3.2.1).
 *
 * The server says with each value how long it will still keep it, so no two clocks are compared. It
 * keeps no stale values: they would stand in the way of the lease, and the nodes have them anyway.
 */
#ifndef PEERAGE_CACHE_SECOND_TIER_H
#define PEERAGE_CACHE_SECOND_TIER_H

#include "core/base/base.h"
#include "core/base/blob.h"
#include "core/cache/flight.h"
#include "core/ownership/view.h"
#include "core/store/versions.h"

#define TIER_LEASE_MS 3000u     /* if its holder is killed, the others wait so long */
#define TIER_RENEW_MS (TIER_LEASE_MS / 3)
#define TIER_PAUSE_MS_MIN 10u
#define TIER_PAUSE_MS_MAX 200u
/* Entries without an end are kept for a day. Else those with keys of old releases would stay for
 * ever. */
#define TIER_EVER_MS (24u * 3600u * 1000u)

enum tier_step { TIER_SEND, TIER_WAIT, TIER_USE_VALUE, TIER_MAY_LOAD };

enum tier_reply {
    TIER_VALUE,         /* it is there, and readable */
    TIER_LEASED,        /* no value; this node has the lease now */
    TIER_HELD,          /* no value; another process has the lease */
    TIER_NOTHING,       /* no value, and no lease was wanted */
    TIER_AWAY,          /* no answer, or one of no use */
};

struct tier_ask {
    bool wants_lease;
    bool leased;                /* renew it, and give it back */
    uint64_t until_ms;          /* then load anyway */
    uint64_t due_ms;            /* the end of the pause */
    uint32_t pause_ms;
};

/* Always SEND. */
enum tier_step tier_begin(struct tier_ask *, bool wants_lease, uint64_t until_ms);
/* USE_VALUE, MAY_LOAD, or WAIT until due_ms. */
enum tier_step tier_replied(struct tier_ask *, enum tier_reply, uint64_t now_ms);
/* due_ms has passed: SEND or MAY_LOAD. */
enum tier_step tier_due(struct tier_ask *, uint64_t now_ms);

/* Values. */

/* version 1 | value type 1 | updated atomically 2 | ttl ms 4 | stale ms 4 | age ms 4, then the
 * value. */
#define TIER_HEAD_BYTES 16u

/* Is the value older than a write of its key that the reader knows? `version` is that of its set, or 0. */
static inline bool tier_is_outdated(uint64_t version, uint64_t known) { return version && version < known; }

/* Return whether a key's last write is a delete that this node has witnessed, so that the tier need not be asked.
 *
 * An inherited tombstone is not enough. A later write may have reached the tier, and its process may have been killed
 * before it recorded that (replication/tier.h). A node that is alone finds such a value, so a fleet must too. */
static inline bool delete_is_witnessed(const struct view *v, struct last_write last)
{
    return last.buried && last.at_ms >= v->witness_since_ms;
}

/* Return whether a tombstone hides the tier's value: always, unless a later write has set that value. */
static inline bool tombstone_hides(struct last_write last, uint64_t version) { return last.buried && version <= last.version; }

/* How long the server keeps such an entry. */
static inline uint32_t tier_kept_ms(uint32_t ttl_ms)
{
    return ttl_ms < TIER_EVER_MS || ttl_ms == 0 ? ttl_ms : TIER_EVER_MS;
}

/* If the value has tags, or its load knew a mark (store/marks.h), this stands in front of it:
 * 2 | how many tags 1 | the mark's id | the tags, as 16 hexadecimal digits each. It is never
 * sealed, because the server's script compares it with the marks. */
#define TIER_TAGS_BYTES_MAX (2u + 16u * (1u + TAGS_MAX))
size_t tier_write_tags(const struct tags *, char out[TIER_TAGS_BYTES_MAX]);
/* Reads and removes it. False: malformed. */
bool tier_read_tags(struct span *, struct tags *out);

void tier_write(const struct loaded *, uint8_t out[TIER_HEAD_BYTES]);
/* left_ms: how long the server will still keep it. Fills *out except for key and blob. The value
 * stands behind the head. False: malformed. */
bool tier_read(struct span, uint64_t left_ms, struct loaded *out);

#endif
