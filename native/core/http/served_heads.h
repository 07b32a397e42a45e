/* Remembers the HEADs that one process has served from the cache, so that an outdated size truncates no download.
 *
 *   1. A reader asks for a file's size by a HEAD, which is a hit. Another program has replaced the file by a longer one.
 *   2. The reader asks for the bytes up to that size, without a pin (ranges.h). It gets the start of the new file.
 *
 * So such a range is refused if it contradicts the HEAD. The fleet's store can't tell that, because another worker may have
 * invalidated the HEAD in between. From its first unpinned range on, the process also prefers the upstream's HEADs for that origin.
 *
 * Only a range that the cache may have misled is refused. It has the HEAD's credentials, a fixed end and no `If-Range`. It
 * comes within HTTP_BELIEVED_S, and before this process writes the file. The file must not be newer than the hit, because
 * the upstream's own HEAD would then have said the same.
 *
 * Several readers may have got the same HEAD, and their ranges look like those of a reader who has restarted. After the
 * first refusal, only a range that ends at the old size is refused. Each cached HEAD causes at most one refusal.
 *
 * A reader whose HEAD gives no size asks by a GET, as for a presigned URL. The GETs of that URL then count as HEADs.
 *
 * Any thread may call these functions. They hold a spin lock for a few steps, during which nobody may fork.
 */
#ifndef PEERAGE_HTTP_SERVED_HEADS_H
#define PEERAGE_HTTP_SERVED_HEADS_H

#include <stdatomic.h>

#include "core/base/map.h"
#include "core/http/ranges.h"

#define HTTP_SERVED_URLS_MAX 65536u     /* beyond this, the least recently used one is forgotten */
#define HTTP_BELIEVED_S 600.0           /* a later first range is taken for that of another reader */

/* A zeroed struct is empty. It must not move. */
struct http_served_heads {
    atomic_bool is_locked;
    atomic_bool has_sizeless;   /* some HEAD has given no size. Until then, a GET needs no lookup */
    atomic_bool has_hits;       /* some HEAD has come from the cache. Until then, a write needs no lookup */
    struct map records;
};

/* Which file a request is for, who sends it, and when. */
struct http_address {
    struct span origin;         /* in one spelling for all libraries */
    struct span url;
    const struct http_head *request;
    double began_at;            /* in seconds since 1970. Only a request that may get a size from the cache needs it */
};

void http_served_heads_clear(struct http_served_heads *);

/* These three return false if memory has run out. */
bool http_served_heads_note_unpinned(struct http_served_heads *, struct http_address);
bool http_served_heads_note_sizeless(struct http_served_heads *, struct http_address);
bool http_served_heads_note(struct http_served_heads *, struct http_address, struct http_version, bool is_from_cache);

/* Forget the HEADs of a file, because this process writes it. */
void http_served_heads_note_write(struct http_served_heads *, struct http_address);

/* Return whether the process has sent an unpinned range to this origin. */
bool http_served_heads_has_unpinned(struct http_served_heads *, struct http_address);

/* Return whether a HEAD of this URL has given no size. */
bool http_served_heads_is_sizeless(struct http_served_heads *, struct http_address);

/* Check the upstream's response to a range, and return whether it must be withheld from the caller. */
bool http_served_heads_refuse(struct http_served_heads *, struct http_address, const struct http_response *, double arrived_at);

#endif
