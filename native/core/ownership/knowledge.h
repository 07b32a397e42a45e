/* Only a replica that knows may say "missing".
 *
 * A false miss of a session logs somebody out, so unknown is not missing. A node that finds no value for a key *knows*
 * that there is none if
 *
 *   1. it has read its share of the files (core/journal),
 *   2. it is a replica of the key,
 *   3. it has heard from every node that may hold the key, and
 *   4. its fleet awaits no host after a start (replication/restarts.h).
 *
 * knowledge_of() alone decides that, for a lookup (cache/outage.c), a batch of lookups (cache/fetch_many.c), and a delete,
 * which reports whether there was a value (replication/write.c). If the node does not know, the caller waits and asks
 * again. Only the caller gives up (patience.h), and it counts that in `reads_unanswered`.
 *
 * A window says "missing" for its node, of any key and without asking it (cache/windows.h). So a node lets it do so only
 * while knowledge_of_share() finds that knowledge_of() would be full for every key of which it is a replica.
 *
 * The nodes that may hold the key are its sources (view.h), with two exceptions. Without them, one frozen worker would
 * hold up every read of an absent key whenever the members change.
 *
 *   - A node that has stayed a replica since its view was settled has got every confirmed write of the key. So it need
 *     not hear from those with which it had settled.
 *   - A guest may be suspended at any time. So nobody waits for one that owns no keys and does not answer.
 *
 * Call these functions under the node's lock.
 */
#ifndef PEERAGE_OWNERSHIP_KNOWLEDGE_H
#define PEERAGE_OWNERSHIP_KNOWLEDGE_H

#include "core/ownership/view.h"

/* Whether a node knows that a key is missing, or else the first condition that fails. */
enum knowledge {
    KNOWLEDGE_FULL,
    KNOWLEDGE_LACKS_FILES,
    KNOWLEDGE_NO_REPLICA,
    KNOWLEDGE_LACKS_SOURCE,
    KNOWLEDGE_LACKS_HOSTS,
};

/* Return whether this node may say "missing" of a key of this channel that it lacks. `has_heard` says that each
 * member for which knowledge_needs holds has just answered for the key. */
enum knowledge knowledge_of(const struct view *, uint64_t channel_hash, bool has_heard, uint64_t now_ms);
/* Return whether this node may say "missing" of every key that it lacks and is a replica of, without asking anybody. */
enum knowledge knowledge_of_share(const struct view *, uint64_t now_ms);
/* Return whether this node must hear from the member before it says "missing". */
bool knowledge_needs(const struct view *, uint64_t channel_hash, const struct listed_member *);
/* Return whether callers wait for a node that knows. They don't for a key with copies unless a journal keeps its
 * value, nor while this node is apart from the others of its directory, which may last for ever. */
bool knowledge_is_awaited(const struct view *, bool has_copies);

#endif
