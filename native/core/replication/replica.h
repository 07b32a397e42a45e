/* The state of one key as it travels: in writes, handoff pages and snapshots. docs/dev/REPLICATION.md has the
 * bytes ("Replicas"). Snapshots store them, so a change needs a new version there too.
 */
#ifndef PEERAGE_REPLICATION_REPLICA_H
#define PEERAGE_REPLICATION_REPLICA_H

#include "core/store/versions.h"

/* All valid versions are below this. */
#define VERSION_MAX (UINT64_C(1) << 63)

/* The state of one key: a value, a tombstone or a mark, with its version. */
struct replica {
    struct store_item item;     /* `bytes` is always set, and `is_copy` means that the receiver is no replica */
    struct span channel;        /* the channel's name, if that is known and is not the key */
    struct span receipts;       /* the results of the key's last atomic writes (receipts.c) */
    bool has_value;             /* false for a tombstone */
    bool of_channel;            /* all older entries of the channel go too */
    bool is_mark;               /* the key is a tag (store/marks.h) */
    bool bundled;               /* one load has stored several keys in its channel (store/bundled.h) */
};

/* Return the name of the replica's channel, which may be its key. */
static inline struct span replica_channel(const struct replica *e)
{
    return e->channel.bytes ? e->channel : e->item.key;
}

/* What a page in a file holds. This is the page's first byte. */
enum page_kind { PAGE_OF_MARKS = 1, PAGE_OF_REPLICAS = 2 };

/* A buffer of bytes that grows as they are appended. All zero is an empty one. */
struct page {
    struct blob *blob;
    size_t bytes;
    bool failed;                /* memory ran out */
};

/* Make room for `bytes` more, so that the next appends don't allocate. */
void page_reserve(struct page *, size_t bytes);
void page_put(struct page *, struct span);
void page_put_u64(struct page *, uint64_t);
/* Append a replica, with its times counted from now_ms. */
void page_put_replica(struct page *, const struct replica *, uint64_t now_ms);
/* Take the page's bytes as a blob, and leave it empty. Returns NULL if it was empty, or memory ran out. */
struct blob *page_take(struct page *);

/* Return an upper bound of the bytes that the replica takes in a page. */
size_t replica_bytes(const struct replica *);
/* Read the next replica of a page that was written `elapsed_ms` ago. `out` borrows from the page. Returns false at
 * the end, or if the page is malformed, which sets r->failed. */
bool replica_decode(struct reader *r, uint64_t now_ms, uint64_t elapsed_ms, struct replica *out);

#endif
