/* Searches saved files for a value that the application has set (see own_values.h). */
#include "core/journal/own_values.h"

#include "core/journal/merge_files.h"
#include "core/store/manifests.h"

/* The caches of peerage's own records, as keys spell them. The cache of one-time codes is not listed, because they
 * belong to the application. */
static const char *const record_caches[] = {
    "peerage.paths", "peerage.polls", "peerage.routes", "peerage.throttles", "peerage.versions", "peerage%20leases",
};

/* Return the name of a key's cache, without the parentheses for its version and for the lack of copies. */
static struct span bare_cache_of(struct span key)
{
    struct span cache = marks_cache_of(key);
    size_t begin = cache.bytes && cache.at[0] == '(';
    size_t end = begin;

    while (end < cache.bytes && cache.at[end] != '(' && cache.at[end] != ')')
        end++;
    return span_of(cache.at + begin, end - begin);
}

static bool is_record(struct span key)
{
    for (size_t i = 0; i < ARRAY_COUNT(record_caches); i++) {
        if (span_equal(bare_cache_of(key), span_text(record_caches[i])))
            return true;
    }
    return false;
}

/* The replica's times count from MERGE_NOW_MS. A large value counts by its manifest, because pieces outlive it. */
static bool is_own_value(const struct replica *e)
{
    const struct store_item *item = &e->item;

    return e->has_value && item->is_set && item->stale_until_ms > MERGE_NOW_MS && !manifests_is_piece(item->key) &&
           !is_record(item->key);
}

/* The journal. */

static bool always(struct file_merge *m)
{
    (void)m;
    return true;
}

static bool cancel_at_own_value(struct file_merge *m, struct replica *e, bool is_of_other_boot)
{
    (void)m;
    (void)is_of_other_boot;
    return !is_own_value(e);
}

bool own_values_in_journal(struct port *port, const struct seal *seal, const struct rendezvous *hash, uint64_t boot_id)
{
    static const struct merge_calls calls = {.goes_on = always, .take = cancel_at_own_value};
    struct file_merge merge = {.call = &calls};
    struct listing files = {.files = NULL};

    if (!port->call->random(port, &merge.hash_key, sizeof merge.hash_key) || !names_list(port, 0, &files)) {
        names_deinit(&files);
        return true;
    }
    bool is_read = merge_files_open(&merge, port, &files, false) == 0 &&
                   merge_files_index(&merge, seal, boot_id, hash) == CHUNKS_OK && merge_files_give(&merge) == CHUNKS_OK;
    bool has_any = !is_read || merge.is_cancelled;
    merge_files_close(&merge);
    names_deinit(&files);
    return has_any;
}

/* Snapshots. */

struct snapshot_search {
    const struct snapshot_source *source;
    uint64_t wall_ms;
};

static size_t read_on(void *context, uint8_t *to, size_t bytes)
{
    const struct snapshot_source *source = ((struct snapshot_search *)context)->source;

    return source->read(source->context, to, bytes);
}

static bool lacks_own_values(void *context, const struct snapshot_chunk *chunk)
{
    uint64_t wall_ms = ((struct snapshot_search *)context)->wall_ms;
    uint64_t elapsed_ms = wall_ms - min_u64(wall_ms, chunk->wall_ms);
    struct reader in = reader_of(chunk->page);
    bool has_page_kind = chunk->kind == SNAPSHOT_ENTRIES || chunk->kind == SNAPSHOT_JOURNAL;
    bool has_replicas = has_page_kind ? take_u8(&in) == PAGE_OF_REPLICAS : chunk->kind == SNAPSHOT_SPARES;

    for (struct replica e; has_replicas && replica_decode(&in, MERGE_NOW_MS, elapsed_ms, &e);) {
        if (is_own_value(&e))
            return false;
    }
    return !in.failed;
}

bool own_values_in_snapshot(const struct snapshot_source *source, const struct seal *seal, uint64_t wall_ms)
{
    struct snapshot_search search = {source, wall_ms};
    struct snapshot_source searching = {read_on, lacks_own_values, &search, source->is_journal};

    return snapshot_read(seal, &searching) != SNAPSHOT_OK;
}
