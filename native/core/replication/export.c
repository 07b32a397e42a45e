/* Exports and imports the store in pages, for a snapshot. A page has one byte for its kind, then marks or replicas. */
#include "core/replication/posting.h"
#include "core/replication/replication_state.h"
#include "core/replication/side_record.h"

/* The key of a pseudo entry that saves the version clock in a snapshot. Each page of entries begins with a delete of
 * this key, whose version is the current clock. So even a snapshot without entries restores the clock. */
#define CLOCK_KEY span_of("\0clock", 6)

static void put_kind(struct page *page, uint8_t kind) { page_put(page, span_of(&kind, 1)); }

static struct blob *export_marks(struct replication *r)
{
    struct blob *marks = marks_write(store_marks(r->store));
    struct page page = {.failed = !marks};

    put_kind(&page, PAGE_OF_MARKS);
    page_put(&page, blob_span(marks));
    blob_unref(marks);
    return page_take(&page);
}

/* Add the next tombstone or entry to the page. Returns false if none was left. */
static bool export_next(struct replication *r, struct export_cursor *cursor, struct page *page)
{
    const struct tombstone *t = tombstones_next(store_tombstones(r->store, true), TOMBSTONES_EXPORT);
    struct store_hit hit;
    uint64_t channel_hash;
    struct replica e;
    struct span key;

    if (t) {
        e = replica_of_tombstone(r, t);
    } else {
        cursor->entries = r->view->is_provisional ? 0 : store_walk(r->store, cursor->entries, r->now_ms, &key, &channel_hash, &hit);
        if (!cursor->entries || hit.gone || hit.value_type == VALUE_ERROR || hit.bytes.bytes > VALUE_BYTES_MAX)
            return cursor->entries;
        e = replica_of_hit(r, key, &hit);
    }
    page_put_replica(page, &e, r->now_ms);
    return true;
}

struct blob *replication_export(struct replication *r, struct export_cursor *cursor, uint64_t now_ms)
{
    struct page page = {.blob = NULL};
    bool more = true;

    r->now_ms = now_ms;
    if (cursor->done)
        return NULL;
    if (!cursor->begun) {
        cursor->begun = true;
        tombstones_rewind(store_tombstones(r->store, true), TOMBSTONES_EXPORT);
        return export_marks(r);
    }
    put_kind(&page, PAGE_OF_REPLICAS);
    struct replica clock = {.item = {.key = CLOCK_KEY, .version = versions_now(r), .stored_ms = now_ms,
                                     .is_copy = true}};
    page_put_replica(&page, &clock, now_ms);
    side_record_put(r, &page, now_ms);
    while (more && !page.failed && page.bytes < PAGE_BYTES)
        more = export_next(r, cursor, &page);
    cursor->done = !more && !page.failed;
    return page_take(&page);
}

bool export_is_outdated(const struct replication *r, uint64_t age_ms)
{
    int64_t horizon_ms = sides_horizon_ms(r, r->now_ms);

    return r->side.workers && age_ms > (uint64_t)horizon_ms && (int64_t)r->now_ms - r->side.born_ms > horizon_ms;
}

void export_share(struct replication *r)
{
    r->has_writes = true;
    FOREACH_PARTNER(r, p) {
        partners_owe(r, p, (struct hint){true, 0});
        partners_warn(r, p);
    }
    partners_doubt(r);
}

/* Return whether `e` is a set or delete that was made within TIER_REPEAT_MS before its page was exported, so that
 * Redis may have missed it. Returns false if the write predates the zero of the monotonic clock, as after a reboot. */
static bool is_recent_write(const struct replica *e, uint64_t elapsed_ms, uint64_t now_ms)
{
    return (e->item.is_set || !e->has_value) && e->item.stored_ms && e->item.stored_ms + elapsed_ms + TIER_REPEAT_MS > now_ms;
}

bool replication_import(struct replication *r, struct span page, uint64_t elapsed_ms, uint64_t now_ms)
{
    struct reader in = reader_of(page);
    uint8_t kind = take_u8(&in);
    struct replica e;

    r->now_ms = now_ms;
    partners_keep_tombstones(r);
    partners_hold(r);
    bool is_outdated = export_is_outdated(r, elapsed_ms);
    if (kind == PAGE_OF_MARKS)
        store_read_marks(r->store, take_span(&in, reader_left(&in) / 24 * 24));
    while (kind == PAGE_OF_REPLICAS && replica_decode(&in, now_ms, elapsed_ms, &e)) {
        if (is_outdated)
            r->stats.sets_emptied += e.has_value && e.item.is_set;
        else if (!e.has_value && span_equal(e.item.key, CLOCK_KEY))
            versions_resume(r, e.item.version, elapsed_ms);
        else if (side_record_is(&e))
            is_outdated = !side_record_restore(r, e.receipts, elapsed_ms, true);
        else if (replica_merge(r, &e, FROM_SNAPSHOT) && is_recent_write(&e, elapsed_ms, now_ms))
            tier_repeat_later(r, &e);
    }
    /* Report the restore to the journal only now, after the loop has advanced the version clock to the snapshot's. */
    if (kind == PAGE_OF_REPLICAS && !is_outdated)
        wal_restored(r, elapsed_ms);
    tier_note_files(r, elapsed_ms, now_ms);
    export_share(r);
    wal_note_trouble(r, WAL_LACKS_ENTRIES);
    return (kind == PAGE_OF_MARKS || kind == PAGE_OF_REPLICAS) && take_done(&in);
}

void replication_skip_results(struct replication *r, bool skips) { r->skips_results = skips; }

void replication_set_journal(struct replication *r, bool on)
{
    r->journals = on;
    posting_follow(r, r->now_ms);       /* a post would reach the file only after its write has returned */
}

void export_journal(struct replication *r, const struct replica *e)
{
    if (!r->journal.bytes)
        put_kind(&r->journal, PAGE_OF_REPLICAS);
    page_put_replica(&r->journal, e, r->now_ms);
}

struct blob *replication_take_journal(struct replication *r) { return page_take(&r->journal); }
