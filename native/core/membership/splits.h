/* Splits: the hosts that may be serving apart from this fleet.
 *
 * Such a host still writes to the application's database, but its invalidations don't arrive. If it is restarted before
 * it rejoins, it even forgets them. So the application needs to know two things:
 *
 *   - how many hosts are *lost*: missing, and not known to have left gracefully;
 *   - when a host that was missing for SPLIT_MS returns or is replaced. That includes a host that has left gracefully,
 *     because it may have been started again with wrong settings.
 *
 * A host is missing if it is an entry of PEERS without a worker (missing_hosts.c), or if it has no member although a
 * DNS name of PEERS or Redis lists its address. Its absence counts from its last member's tombstone, which new nodes get
 * with the table. So it outlasts the workers that have seen it begin. Without a tombstone, listed_hosts.h still
 * knows how the host has gone.
 *
 * Only membership's thread may call this.
 */
#ifndef PEERAGE_MEMBERSHIP_SPLITS_H
#define PEERAGE_MEMBERSHIP_SPLITS_H

#include "core/membership/listed_hosts.h"
#include "core/membership/swim.h"

#define SPLIT_MS 20000u         /* a restart in a rolling deploy is usually shorter */

struct missing_host {
    size_t seed;                /* the index of the seed that names it */
    struct addr addr;           /* zero: it stands for a whole entry of PEERS */
    enum departure departure;
    bool is_unseen;             /* it is an entry that never had a worker, so an unlisted host may make up for it */
    uint64_t missing_ms;        /* for how long, as of `checked_ms` */
};

/* All zero at first. */
struct splits {
    unsigned lost;
    uint64_t returns;
    uint64_t checked_ms;
    unsigned unseen_missing;    /* the unseen entries for which no host made up at that time */
    unsigned hosts_short;       /* how many fewer hosts the fleet had than PEERS lists */
    unsigned count;
    struct missing_host hosts[SEEDS_MAX];
};

/* Update `lost` and `returns`. It does so at most twice a second, so it may be called after each event. */
void splits_follow(struct splits *, const struct swim *);

#endif
