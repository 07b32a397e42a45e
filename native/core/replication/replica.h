/* The state of one key as it travels: in writes, handoff pages and snapshots. docs/dev/REPLICATION.md has the
 * bytes ("Replicas"). Snapshots store them, so a change needs a new version there too.
 */
#ifndef PEERAGE_REPLICATION_REPLICA_H
#define PEERAGE_REPLICATION_REPLICA_H

#include "core/store/versions.h"

#define VERSION_MAX (UINT64_C(1) << 63)

struct replica {
    struct store_item item;     /* `bytes` is always set. is_copy: the receiver is no replica */
    struct span channel;        /* its name, if that is known and is not the key */
    struct span receipts;       /* receipts.c */
    bool has_value;             /* else it is a tombstone */
    bool of_channel;            /* all older entries of the channel go too */
    bool is_mark;               /* the key is a tag (store/marks.h) */
    bool bundled;               /* store/bundled.h */
};

static inline struct span replica_channel(const struct replica *e)
{
    return e->channel.bytes ? e->channel : e->item.key;
}

/* The first byte of a page in a file. */
enum page_kind { PAGE_OF_MARKS = 1, PAGE_OF_REPLICAS = 2 };

/* Bytes that grow. All zero is an empty one. */
struct page {
    struct blob *blob;
    size_t bytes;
    bool failed;                /* memory ran out */
};

void page_reserve(struct page *, size_t bytes);     /* for so many more */
void page_put(struct page *, struct span);
void page_put_u64(struct page *, uint64_t);
void page_put_replica(struct page *, const struct replica *, uint64_t now_ms);
/* The page is empty afterwards. NULL: it was before, or memory ran out. */
struct blob *page_take(struct page *);

/* At least as many as it takes in a page. */
size_t replica_bytes(const struct replica *);
/* Borrows. It was written elapsed_ms ago. False: the end, or r->failed. */
bool replica_decode(struct reader *r, uint64_t now_ms, uint64_t elapsed_ms, struct replica *out);

#endif
