/* Listed hosts: what this node last knew of each host that PEERS lists.
 *
 * The member table forgets a host when its tombstones expire, and when all workers restart. But two facts matter for as
 * long as PEERS lists the host:
 *
 *   - whether a worker has been seen at its address. If so, no unlisted host makes up for it (missing_hosts.c);
 *   - whether it has left gracefully. If so, it is not lost (splits.h).
 *
 * So each listed host has a record, which follows the table while that knows the host. The workers save the records in
 * a file, for their successors:
 *
 *     version u8 | count u8 | count x (name hash u64 | address 18 | departure u8 | had worker u8)
 *
 * Only membership's thread may call the functions that take a `struct swim`.
 */
#ifndef PEERAGE_MEMBERSHIP_LISTED_HOSTS_H
#define PEERAGE_MEMBERSHIP_LISTED_HOSTS_H

#include "core/base/address.h"
#include "core/base/limits.h"

#define LISTED_HOSTS_BYTES_MAX (2u + SEEDS_MAX * 28u)

struct member;
struct swim;

enum departure { DEPARTURE_UNKNOWN, DEPARTURE_GRACEFUL, DEPARTURE_SILENT };

struct listed_host {
    uint64_t name_hash;         /* of its entry's DNS name, which may no longer resolve; 0 if the entry is an address */
    struct addr addr;           /* without a port */
    enum departure departure;   /* unknown while it has a worker */
    bool had_worker;
};

struct listed_hosts {
    unsigned count;
    struct listed_host at[SEEDS_MAX];
};

struct listed_hosts *listed_hosts_of(struct swim *);
/* Note the DNS name of an entry of PEERS. Call it before the first tick. */
void listed_hosts_name_entry(struct swim *, size_t entry, struct span name);
/* Update the records from the member table, and drop those of hosts that PEERS no longer lists. */
void listed_hosts_follow(struct swim *);
/* Return the record of one host of an entry. If `host` is NULL, combine the records of all its hosts. */
struct listed_host listed_hosts_recall(const struct swim *, size_t entry, const struct addr *host);

/* Return how the member of this tombstone has gone. */
enum departure listed_hosts_departure(const struct member *);
/* Return the tombstone that decides how one host of an entry has gone, or the whole entry if `host` is NULL. Returns
 * NULL if the table has none. */
const struct member *listed_hosts_tombstone(const struct swim *, size_t entry, const struct addr *host);

bool listed_hosts_equal(const struct listed_hosts *, const struct listed_hosts *);
struct span listed_hosts_encode(const struct listed_hosts *, uint8_t room[LISTED_HOSTS_BYTES_MAX]);
/* Read what listed_hosts_encode has written. Returns false, and changes nothing, if the bytes are malformed or of
 * another version. */
bool listed_hosts_decode(struct listed_hosts *, struct span);

#endif
