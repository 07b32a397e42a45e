/* Latches: revocable write locks in shared memory. They let any worker of a host set, delete or add a key that has no
 * local copies, without waking another process.
 *
 * The writer posts the write for both replicas (posts.h). That alone would leave two things to the owner: to order the
 * writes of a key, and to hide the old value in its window (windows.h). A *latch* does both. It is one of BELL_LATCHES
 * words beside the owner's bell, which the hash of the key's channel selects. A latch is held by a node, or free. A
 * free latch stores the number of the bell's ring that followed its last write, and is *current* if the owner has
 * answered that ring.
 *
 * No worker ever waits for a latch, and nothing here rests on a timeout. A holder may stall or die at any instruction,
 * so others can *revoke* its write, as in an obstruction-free transaction (Herlihy et al., "Software Transactional
 * Memory for Dynamic-Sized Data Structures", PODC 2003). One word beside the writer's own bell, its *gate*, decides:
 *
 *     SHUT -- the writer begins --> OPEN -- the writer commits --> the position after its posts
 *       ^                            |
 *       +--- a neighbour revokes ----+
 *
 * Both ways out of OPEN are a compare-and-swap. Readers of a board take a committed post as published, even if its
 * writer has come no further. So whoever shuts a gate and then reads that board sees the write if it ever takes effect.
 *
 * The writer (replication/latching.c), in one locked section:
 *
 *   1. opens its gate, and takes the latch of each key;
 *   2. checks that all workers show its accord, and chooses a version above those on all boards, which it shows;
 *   3. unless it is a blind set, looks in the replicas' windows whether the key has a value;
 *   4. writes the posts, and commits them;
 *   5. rings the replicas, and frees each latch with the number of its owner's ring;
 *   6. appends to the journal, after the section, as a delegating caller does (replication/durability.h).
 *
 * These rules make such a write equal to one that the owner has run at the moment of the commit:
 *
 * 1. A reader trusts the owner's window only while the key's latch is current. Otherwise it sends a request, and the
 *    owner first applies its posts. Step 3 is such a read, with the word that the writer has found in the latch.
 *
 * 2. A writer that finds a latch held leaves the key to the owner. So does a writer that fails any other check, or is
 *    revoked. The writer has changed nothing by then, so the write does not run twice.
 *
 * 3. The owner *seizes* the latch for each write that it runs. It revokes the holder, and applies all posted writes unless
 *    the latch was current. It frees the latch at the end of its step, once its board shows the write's version. A
 *    stand-in can't reach the owner's latches, so it revokes all writers.
 *
 * 4. A node that withdraws or changes its accord revokes all writers, before it reads their boards. A writer opens its gate
 *    before it loads the accords. So both replicas apply a committed write under its placement, before they hand the key
 *    over. When the members change, a node also seizes all its held latches, which frees those of dead holders.
 *
 * 5. The backup's window lags until it has applied the post, which would send readers to the owner (windows.h, rule 1). So
 *    the writer notes the version beside the backup's bell. That note attests the version for as long as the backup's
 *    board shows a lower one, because the backup then has no later write of the key.
 *
 * All accesses to gates, latches, accords and versions are sequentially consistent, and nothing relies on the order in
 * which a processor makes plain stores visible. A post's bytes are written before the commit, and read after it.
 *
 * Call these functions under the node's lock, and only while the node has a board.
 */
#ifndef PEERAGE_CACHE_LATCHES_H
#define PEERAGE_CACHE_LATCHES_H

#include "core/cache/posts.h"

/* A latch that this node has taken at another node's bell. */
struct latch {
    _Atomic uint64_t *word;     /* NULL if no latch was taken */
    uint64_t found;             /* the value that the free latch had before this node took it */
};

/* Return whether the window of the bell's node shows all writes of this channel that have returned (rule 1). */
bool latches_is_current(const struct bell *, uint64_t channel_hash);
/* Return whether a note attests this version in place of the backup's window (rule 5). */
bool latches_attest(const struct posts *, uint64_t backup_id, uint64_t channel_hash, uint64_t version);

/* Take the channel's latch at its owner's bell, after opening the gate. Returns false if any node already holds it. */
bool latches_take(struct posts *, struct bell *owner, uint64_t channel_hash, struct latch *out);
/* Free a latch. Pass the number of the owner's ring after a commit, and `found` otherwise. A latch that was seized or
 * freed meanwhile stays as it is. */
void latches_free(struct posts *, struct latch, uint64_t ring);
/* Note a committed version beside the backup's bell (rule 5). */
void latches_note_version(struct bell *backup, uint64_t channel_hash, uint64_t version);

/* Seize the channel's latch (rule 3). Returns whether it was current. If not, apply the posts before using the store. */
bool latches_seize(struct posts *, uint64_t channel_hash);
/* Seize all latches that are held (rule 4). Apply the posts afterwards. */
void latches_seize_held(struct posts *);
void latches_free_seized(struct posts *);

#endif
