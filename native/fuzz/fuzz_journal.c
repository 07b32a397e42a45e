/* Fuzzes the journal's reader with the input as a file, and as the name of one. Few changed inputs pass their tags,
 * so the input is also sealed as a page, which reaches the merge and the node's store. That file is then read with a
 * byte changed. */
#include <stdlib.h>

#include "core/journal/merge_files.h"
#include "core/node/node.h"
#include "core/replication/wal.h"

#define SECRET "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define NOW_MS 1000000u
#define BOOT_ID 1u
#define NAME_BYTES_MAX 200u

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes);

/* The state behind the fuzzer's port, which has a single file in memory. */
static struct {
    struct page file;
    char name[NAME_BYTES_MAX + 1];
    struct node *node;
    struct seal seal;
} world;

static struct moment now(struct port *port) { return (void)port, (struct moment){NOW_MS, NOW_MS}; }
static bool draw(struct port *port, void *to, size_t bytes) { return (void)port, memset(to, 7, bytes); }
static int open_file(struct port *port, const char *path, enum port_mode mode) { return (void)port, (void)path, (void)mode, 0; }
static void close_file(struct port *port, int handle) { (void)port, (void)handle; }

static int list(struct port *port, port_found *found, void *argument)
{
    (void)port;
    found(argument, world.name, 1);
    return 0;
}

static int64_t read_file(struct port *port, int handle, uint64_t offset, uint8_t *to, size_t bytes)
{
    (void)port, (void)handle;
    bytes = min_size(bytes, world.file.bytes - min_u64(offset, world.file.bytes));
    if (bytes)
        memcpy(to, world.file.blob->at + offset, bytes);
    return (int64_t)bytes;
}

static int write_file(struct port *port, int handle, uint64_t offset, struct span s)
{
    (void)port, (void)handle, (void)offset;
    page_put(&world.file, s);
    return 0;
}

static const struct port_calls port_calls = {.now = now, .random = draw, .list = list, .open = open_file,
                                             .close = close_file, .read = read_file, .write = write_file};
static struct port port = {.call = &port_calls};

static bool goes_on(struct file_merge *m) { return (void)m, true; }
static bool take_counts(struct file_merge *m, struct span page) { return (void)m, (void)page, true; }

static bool take(struct file_merge *m, struct replica *e, bool is_of_other_boot)
{
    struct page page = {.blob = NULL};
    uint8_t kind = PAGE_OF_REPLICAS;

    (void)m, (void)is_of_other_boot;
    page_put(&page, span_of(&kind, 1));
    page_put_replica(&page, e, MERGE_NOW_MS);
    struct blob *bytes = page_take(&page);
    wal_recover(node_replication(world.node), &(struct wal_winners){.page = blob_span(bytes)}, NOW_MS, NULL);
    blob_unref(bytes);
    return true;
}

static enum chunk_verdict merge(enum file_kind kind, uint64_t boot_id)
{
    static const struct merge_calls calls = {.goes_on = goes_on, .take = take, .take_counts = take_counts};
    struct file file = {kind, 1, .place = PLACE_CURRENT, .bytes = world.file.bytes};
    struct file_merge m = {.call = &calls};

    merge_files_open(&m, &port, &(struct listing){.files = &file, .count = 1}, false);
    enum chunk_verdict verdict =
        merge_files_index(&m, &world.seal, boot_id, store_marks(cache_store(node_cache(world.node)))->hash);
    struct wal_files files = {.side = blob_span(m.side.bytes), .side_age_ms = m.side.age_ms};
    if (verdict == CHUNKS_OK && m.chunk_count)
        wal_begin_recovery(node_replication(world.node), &files, boot_id == BOOT_ID, NOW_MS);
    if (verdict == CHUNKS_OK && merge_files_give(&m) != CHUNKS_OK)
        abort();                /* damage must show before anything is used */
    merge_files_close(&m);
    return verdict;
}

static void list_as_name(struct span in)
{
    struct listing l = {.files = NULL};

    memset(world.name, 0, sizeof world.name);
    if (in.bytes)
        memcpy(world.name, in.at, min_size(in.bytes, NAME_BYTES_MAX));
    names_list(&port, 0, &l);
    names_deinit(&l);
}

static void read_as_page(struct span in)
{
    struct chunk_writer writer;

    if (chunks_create(&writer, &port, "", &world.seal, BOOT_ID) < 0 ||
        chunks_append(&writer, &port, &(struct chunk){CHUNK_ENTRIES, now(&port), .page = in}) < 0)
        abort();
    chunks_close(&writer, &port);
    merge(FILE_LOG, BOOT_ID);
    merge(FILE_RESULTS, BOOT_ID + 1);
    /* Within one boot, no changed byte of a chunk may pass for a torn tail. */
    size_t at = FILE_HEAD_BYTES + (in.bytes ? in.at[in.bytes - 1] : 0) % (world.file.bytes - FILE_HEAD_BYTES);
    blob_fill(world.file.blob)[at] ^= 1;
    if (merge(FILE_LOG, BOOT_ID) == CHUNKS_OK)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *in, size_t bytes)
{
    struct node_config config = {
        .cache = {.label = span_text("x"), .cache_bytes = 1u << 16, .timeout_ms = 250}, .seed = 1};

    if (seal_init(&world.seal, span_text(SECRET), config.cache.label, FRAME_HMAC) ||
        node_new(&world.node, &config, NOW_MS) != 0)
        abort();
    list_as_name(span_of(in, bytes));
    page_put(&world.file, span_of(in, bytes));
    merge(FILE_LOG, BOOT_ID);
    blob_unref(page_take(&world.file));
    read_as_page(span_of(in, bytes));
    blob_unref(page_take(&world.file));
    node_free(world.node);
    return 0;
}
