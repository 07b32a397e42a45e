/* Snapshot files: a sequence of chunks, each encrypted with XChaCha20-Poly1305.
 *
 *     "PGS" | version 1 | kind 1 | key id 1 | bytes 4 | index 8 | wall ms 8 | random 16 | page | tag 16
 *
 * The nonce is the random and the index, and the tag covers the head. As in STREAM (Hoang et al.,
 * CRYPTO 2015), a snapshot's chunks share one random, count from 0 and close with END. So none can be
 * dropped, moved or taken from another file. A journal has only JOURNAL chunks, in any order, because
 * several processes append to it.
 */
#ifndef PEERAGE_SNAPSHOT_SNAPSHOT_H
#define PEERAGE_SNAPSHOT_SNAPSHOT_H

#include "core/base/limits.h"
#include "core/protocol/seal.h"
#include "core/protocol/xchacha.h"

#define SNAPSHOT_VERSION 1u
#define SNAPSHOT_HEAD_BYTES 42u
#define SNAPSHOT_PAGE_BYTES_MAX (32u << 20)

enum snapshot_kind {
    SNAPSHOT_ENTRIES = 1,       /* a page of replication_export */
    SNAPSHOT_COUNTS,            /* a page of counter_encode */
    SNAPSHOT_END,
    SNAPSHOT_JOURNAL,           /* as ENTRIES */
};

enum snapshot_verdict {
    SNAPSHOT_OK,
    SNAPSHOT_DAMAGED,
    SNAPSHOT_TRUNCATED,
    SNAPSHOT_OTHER_SECRET,
    SNAPSHOT_OTHER_VERSION,
    SNAPSHOT_NO_MEMORY,
};

struct snapshot_chunk {
    enum snapshot_kind kind;
    uint64_t wall_ms;           /* the page's times count from here */
    struct span page;
};

/* For writing or reading one file. It must not be moved. */
struct snapshot_cipher {
    struct xchacha xchacha;
    const struct seal *seal;
    uint8_t keys[SECRETS_MAX][32];
    uint8_t random[XCHACHA_RANDOM_BYTES];       /* a writer draws it after init */
    uint64_t index;
};

/* False: out of memory. */
bool snapshot_cipher_init(struct snapshot_cipher *c, const struct seal *seal);
void snapshot_cipher_deinit(struct snapshot_cipher *c);     /* wipes; fine after a failed init */

/* The bytes of the next chunk. NULL: out of memory, or the page is too big. */
struct blob *snapshot_seal(struct snapshot_cipher *c, const struct snapshot_chunk *chunk);

struct snapshot_source {
    /* The file's next bytes. Returns how many: fewer only at its end. */
    size_t (*read)(void *context, uint8_t *to, size_t bytes);
    /* A verified chunk, END excepted. False: its page is malformed. NULL: only verify the file. */
    bool (*take)(void *context, const struct snapshot_chunk *chunk);
    void *context;
    bool is_journal;            /* its last chunk may be incomplete: that write has not returned */
};

/* Read a whole file. Chunks before a damaged one have been taken. */
enum snapshot_verdict snapshot_read(const struct seal *seal, const struct snapshot_source *source);

#endif
