/* `struct replica`, the state of one key as it is sent in writes and handoffs and saved in snapshots, and `struct
 * page`, the buffer into which it is encoded.
 *
 * docs/dev/REPLICATION.md has the encoding, under "Replicas". Changing it also requires a new snapshot format
 * version.
 */
#ifndef PEERAGE_REPLICATION_REPLICA_H
#define PEERAGE_REPLICATION_REPLICA_H

#include "core/store/versions.h"

/* All valid versions are below this. */
#define VERSION_MAX (UINT64_C(1) << 63)

/* The state of one key: a value, a tombstone or a mark, with its version. */
struct replica {
    /* The key, version and value. A value is always in `item.bytes`, even if it has a blob. `item.is_copy` means
     * that the receiving node is neither the key's owner nor its backup. */
    struct store_item item;
    struct span channel;        /* the channel's name, if that is known and is not the key */
    struct span receipts;       /* the results of the key's last atomic writes (receipts.c) */
    bool has_value;             /* false for a tombstone */
    bool of_channel;            /* The write also deletes all older entries of the key's channel. */
    bool is_mark;               /* This is the invalidation of a tag, and the key names the tag (store/marks.h). */
    bool bundled;               /* one load has stored several keys in its channel (store/bundled.h) */
};

/* Return the name of the replica's channel, which may be its key. */
static inline struct span replica_channel(const struct replica *e)
{
    return e->channel.bytes ? e->channel : e->item.key;
}

/* What a page in a file holds. This is the page's first byte. */
enum page_kind { PAGE_OF_MARKS = 1, PAGE_OF_REPLICAS = 2 };

/* A buffer that grows as bytes are appended. A zeroed struct is an empty page. */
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
/* Return the page's bytes, borrowed. They are empty if memory ran out. */
static inline struct span page_span(const struct page *p) { return p->blob ? span_of(p->blob->at, p->bytes) : SPAN_NONE; }
/* Take the page's bytes as a blob, and empty the page. Returns NULL if the page was empty, or memory ran out. */
struct blob *page_take(struct page *);

/* Return an upper bound of the bytes that the replica takes in a page. */
size_t replica_bytes(const struct replica *);
/* Read the next replica of a page that was written `elapsed_ms` ago. `out` borrows from the page. Returns false at
 * the end, or if the page is malformed, which sets r->failed. */
bool replica_decode(struct reader *r, uint64_t now_ms, uint64_t elapsed_ms, struct replica *out);

#endif
