/* Fuzzes the snapshot's reader with the input as a snapshot and as a journal. Few changed inputs pass their tags, so
 * the input is also sealed as a page, which reaches the node's import. */
#include <stdlib.h>

#include "core/base/bytes.h"
#include "core/node/node.h"
#include "core/replication/replication.h"
#include "core/snapshot/snapshot.h"

#define SECRET "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define NOW_MS 1000000u

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

struct fuzzed_file {
    struct reader in;
    struct replication *replication;
    unsigned taken;
};

static size_t read_input(void *context, uint8_t *to, size_t bytes)
{
    struct fuzzed_file *f = context;

    bytes = min_size(bytes, reader_left(&f->in));
    take_copy(&f->in, to, bytes);
    return bytes;
}

static bool import_chunk(void *context, const struct snapshot_chunk *chunk)
{
    struct fuzzed_file *f = context;

    f->taken++;
    return replication_import(f->replication, chunk->page, 1, NOW_MS);
}

static unsigned chunks_in(struct span in, bool is_journal, const struct seal *seal, struct node *node)
{
    struct fuzzed_file f = {.in = reader_of(in), .replication = node_replication(node)};

    snapshot_read(seal, &(struct snapshot_source){read_input, import_chunk, &f, is_journal});
    return f.taken;
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct node_config config = {
        .cache = {.label = span_text("x"), .cache_bytes = 1u << 16, .timeout_ms = 250}, .seed = 1};
    struct snapshot_chunk chunk = {SNAPSHOT_JOURNAL, 0, span_of(in, bytes)};
    struct snapshot_cipher cipher;
    struct node *node;
    struct seal seal;

    if (seal_init(&seal, span_text(SECRET), config.cache.label, FRAME_HMAC) ||
        !snapshot_cipher_init(&cipher, &seal) || node_new(&node, &config, NOW_MS) != 0)
        abort();
    chunks_in(chunk.page, false, &seal, node);
    chunks_in(chunk.page, true, &seal, node);
    struct blob *sealed = snapshot_seal(&cipher, &chunk);
    if (chunks_in(blob_span(sealed), true, &seal, node) != 1)
        abort();
    blob_unref(sealed);
    snapshot_cipher_deinit(&cipher);
    node_free(node);
    return 0;
}
