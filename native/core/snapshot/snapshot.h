/* Snapshot files: a sequence of chunks, each encrypted with XChaCha20-Poly1305.
 *
 *     "PGS" | version 1 | kind 1 | key id 1 | bytes 4 | index 8 | wall ms 8 | random 16 | page | tag 16
 *
 * The nonce consists of the fields `random` and `index`, and the tag covers the head. As in STREAM (Hoang et al.,
 * CRYPTO 2015), a snapshot's chunks share one `random`, count from 0 and close with END. So no chunk can be dropped,
 * moved or taken from another file. A journal has only JOURNAL chunks, in any order, because several processes append
 * to it.
 */
#ifndef PEERAGE_SNAPSHOT_SNAPSHOT_H
#define PEERAGE_SNAPSHOT_SNAPSHOT_H

#include "core/base/limits.h"
#include "core/protocol/seal.h"
#include "core/protocol/xchacha.h"

#define SNAPSHOT_VERSION 1u
#define SNAPSHOT_HEAD_BYTES 42u
#define SNAPSHOT_END_BYTES (SNAPSHOT_HEAD_BYTES + XCHACHA_TAG_BYTES)
#define SNAPSHOT_PAGE_BYTES_MAX (32u << 20)

enum snapshot_kind {
    SNAPSHOT_ENTRIES = 1,       /* has a page of replication_export */
    SNAPSHOT_COUNTS,            /* has a page of counter_encode */
    SNAPSHOT_END,
    SNAPSHOT_JOURNAL,           /* like ENTRIES, in a file that several processes append to */
    SNAPSHOT_HOSTS,             /* has a page of awaited_hosts_export; only in a file that earlier releases don't open */
    SNAPSHOT_SPARES,            /* has a page of spares_export; also only in such a file */
    SNAPSHOT_THROTTLES,         /* has a page of throttles_export; also only in such a file */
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
    uint64_t wall_ms;           /* the time from which the page's times count */
    struct span page;
};

/* The keys and the nonce for writing or reading one file. It must not be moved. */
struct snapshot_cipher {
    struct xchacha xchacha;
    const struct seal *seal;
    uint8_t keys[SECRETS_MAX][32];
    uint8_t random[XCHACHA_RANDOM_BYTES];       /* a writer fills this with random bytes after init */
    uint64_t index;
};

/* Derive the file's keys from the secrets. Returns false if memory is short. */
bool snapshot_cipher_init(struct snapshot_cipher *c, const struct seal *seal);
/* Wipe the keys and free the cipher. This is also fine after a failed init. */
void snapshot_cipher_deinit(struct snapshot_cipher *c);

/* Encrypt the file's next chunk, and return its bytes. Returns NULL if memory is short, or the page is too big. */
struct blob *snapshot_seal(struct snapshot_cipher *c, const struct snapshot_chunk *chunk);

/* Where snapshot_read gets a file's bytes, and what it does with the chunks. */
struct snapshot_source {
    /* Read the file's next bytes. Returns their number, which is smaller than `bytes` only at the end of the file. */
    size_t (*read)(void *context, uint8_t *to, size_t bytes);
    /* Receive a verified chunk other than END, and return false if its page is malformed. If this is NULL, the file
     * is only verified. */
    bool (*take)(void *context, const struct snapshot_chunk *chunk);
    void *context;
    bool is_journal;            /* the file's last chunk may be incomplete, because that write has not returned */
};

/* Read and verify a whole file, and give each chunk to `take`. If a chunk is damaged, those before it have been
 * taken. */
enum snapshot_verdict snapshot_read(const struct seal *seal, const struct snapshot_source *source);
/* Check whether a secret decrypts a file, given the file's first and last SNAPSHOT_END_BYTES. Returns SNAPSHOT_DAMAGED
 * if those bytes are not enough to tell. */
enum snapshot_verdict snapshot_try_secrets(const struct seal *seal, struct span first, struct span last);

#endif
