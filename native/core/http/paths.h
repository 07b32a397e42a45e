/* The keys and tags that invalidate a path's responses (python/peerage/http/_paths/generations.py). A path's
 * *generation* is a random version in the keys of its responses, so deleting it invalidates them all. */
#ifndef PEERAGE_HTTP_PATHS_H
#define PEERAGE_HTTP_PATHS_H

#include "core/http/keys.h"

#define HTTP_FOLDERS_MAX 6u     /* with the root and the origin's own, a value has at most seven tags */
#define HTTP_ABOVE_MAX 32u      /* a visitor may have chosen a path of thousands of segments */
#define HTTP_SPELLINGS_MAX (2 * (HTTP_ABOVE_MAX + 2))

/* The origin of a URL, without a default port, and its path. */
struct http_target {
    struct span origin, path;
};

/* Split a URL, unless it has anything to decode, to remove or to put into lower case. The results are parts of it. */
bool http_split_plain_url(struct span url, struct http_target *out);

/* Make the digest of an origin and a path, as Python's `repr` spells that pair. It needs no secret, so that a write
 * reaches all workers during a rotation. */
void http_target_digest(struct span spelled, uint8_t out[HTTP_DIGEST_BYTES]);

/* List the paths that a write invalidates: its own and perhaps those above it, each with and without a final slash. For
 * a very deep path, only the topmost ancestors and the parent are listed. Returns how many there are. */
size_t http_spellings(struct span path, bool with_above, struct span out[HTTP_SPELLINGS_MAX], struct arena *);

/* Return the tags of a path's generation, with commas between them: perhaps that of its origin, and then one for each
 * of its first folders, from the root down. A path counts as a folder itself. Folders share their tags by a hash,
 * because 65,536 invalidated tags would drop the tagged values of other caches. */
struct span http_generation_tags(struct span of_origin, struct span path, bool with_origin, struct arena *);

#endif
