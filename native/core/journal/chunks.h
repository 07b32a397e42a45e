/* The bytes of a journal's file: a head, then chunks, each encrypted with XChaCha20-Poly1305.
 *
 *     head    "PGJ" | version 1 (=2) | key id 1 | random 16 | boot id 8 | synced 8
 *     chunk   bytes 4 | the same, inverted 4 | kind 1 | wall ms 8 | boot ms 8 | clock 8 | away ms 8
 *             | page | tag 16
 *
 * The nonce is the random and the chunk's offset, so no chunk can move. The tag covers both heads, but for
 * `synced`, which changes: the file's size at its last fsync. Beyond that a writer may have been killed,
 * which cuts the last chunk short, or the power may have failed, which may leave anything. Either is a
 * *torn tail*, where the file ends. Any other fault is damage.
 */
#ifndef PEERAGE_JOURNAL_CHUNKS_H
#define PEERAGE_JOURNAL_CHUNKS_H

#include "core/journal/port.h"
#include "core/snapshot/snapshot.h"

#define CHUNKS_VERSION 2u
#define FILE_SEALED_BYTES 29u
#define FILE_HEAD_BYTES 37u
#define CHUNK_HEAD_BYTES 41u

enum chunk_kind {
    CHUNK_BEGIN = 1,            /* empty; it shows at once whether a secret opens the file */
    CHUNK_ENTRIES,              /* a page as replication_export makes it */
    CHUNK_COUNTS,               /* a page of counter_encode */
};

struct chunk {
    enum chunk_kind kind;
    struct moment at;           /* the page's times count from here */
    uint64_t clock;             /* of versions */
    uint64_t away_ms;           /* so long before `at` did a fleet of workers last run on these files */
    struct span page;
};

struct chunk_writer {
    struct snapshot_cipher cipher;
    struct xchacha short_cipher;
    uint8_t head[FILE_HEAD_BYTES];
    int handle;
    uint64_t bytes;
    uint8_t *buffer;
    size_t room;
};

/* These return 0, or the port's error. The writer must not be moved, and needs chunks_close after 0. */
int chunks_create(struct chunk_writer *, struct port *, const char *path, const struct seal *, uint64_t boot_id);
int chunks_append(struct chunk_writer *, struct port *, const struct chunk *);
void chunks_close(struct chunk_writer *, struct port *);
/* Note in any file that it has `bytes`, after an fsync if it `is_durable`. One from another boot stays as it
 * is: its torn tail must not pass for synced. */
int chunks_sync(struct port *, int handle, uint64_t bytes, uint64_t boot_id, bool is_durable);

enum chunk_verdict {
    CHUNKS_OK,
    CHUNKS_ENDED,
    CHUNKS_DAMAGED,
    CHUNKS_OTHER_SECRET,
    CHUNKS_OTHER_VERSION,
    CHUNKS_UNREADABLE,
    CHUNKS_NO_MEMORY,
};

/* Reads one file after the other. It must not be moved. */
struct chunk_reader {
    struct snapshot_cipher cipher;
    struct port *port;
    uint64_t boot_id;
    /* The file. */
    uint8_t head[FILE_HEAD_BYTES];
    const uint8_t *key;
    int handle;
    uint64_t bytes, synced, offset;
    bool is_of_other_boot;
    /* Its bytes from window_offset on, and the last page. */
    uint8_t *window, *page;
    uint64_t window_offset;
    size_t window_bytes, window_room, page_room;
};

/* False: out of memory. It needs chunks_deinit either way. */
bool chunks_init(struct chunk_reader *, struct port *, const struct seal *, uint64_t boot_id);
void chunks_deinit(struct chunk_reader *);
/* Begin to read a file, up to `bytes`. */
enum chunk_verdict chunks_begin(struct chunk_reader *, int handle, uint64_t bytes);
/* The next chunk, borrowed. `out` NULL: skip it. */
enum chunk_verdict chunks_next(struct chunk_reader *, struct chunk *out);

#endif
