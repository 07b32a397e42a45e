/* The append lane: records go into this node's log in the current generation.
 *
 * Another node may close that generation at any moment, and then read it. So the log's path is checked
 * *after* each append. If it has gone, the records go into the next generation as well.
 */
#include "core/journal/journal_state.h"

#define TRIES_MAX 16u
#define ROOM_PAUSE_MS 10u
#define SCARCE_PAUSE_MS 10u
#define SCARCE_PAUSES_MAX 400u

enum appended {
    APPENDED,                   /* the records are in a file, or there are no files that would need them */
    APPEND_RACED,
    APPEND_SCARCE,
    APPEND_TOO_LATE,
    APPEND_FAILED,
};

static void close_log(struct journal *j, struct port *port)
{
    chunks_close(&j->log.writer, port);
    j->log.file.generation = 0;
}

/* Create this node's log in the current generation. `closed` is the generation in which its last log has vanished, or
 * 0. */
static enum appended open_log(struct journal *j, struct port *port, uint64_t closed)
{
    struct listing *l = &j->log.files;

    if (!names_list(port, l->digest, l))
        return l->error == PORT_SCARCE ? APPEND_SCARCE : APPEND_FAILED;
    if (l->current && l->current == closed) {       /* the generation is still open, so somebody removed the log */
        port->call->tell(port, NEWS_FILE_MISSING);
        return lineage_void(j, port, false) == PORT_FAILED ? APPEND_FAILED : APPEND_RACED;
    }
    if (!l->current)
        return l->has_live && lineage_open_generation(j, port) == PORT_FAILED ? APPEND_FAILED : APPEND_RACED;
    struct file log = {FILE_LOG, j->config.node_id, j->config.seal->keys[0].id, PLACE_CURRENT, l->current, 0};
    j->log.path = names_path(&log);
    int rc = chunks_create(&j->log.writer, port, j->log.path.text, j->config.seal, j->config.boot_id);
    if (rc == 0)
        j->log.file = log;
    if (rc == PORT_SCARCE)
        return APPEND_SCARCE;
    return rc == 0 ? APPENDED : rc == PORT_RACED ? APPEND_RACED : APPEND_FAILED;
}

static int write_pages(struct journal *j, struct port *port, const struct wal_batch *batch, struct moment now)
{
    int rc = 0;

    for (struct list *l = batch->pages.next; rc == 0 && l != &batch->pages; l = l->next) {
        const struct wal_page *p = CONTAINER_OF(l, struct wal_page, of);
        uint64_t age_ms = now.boot_ms - min_u64(p->at_ms, now.boot_ms);
        struct chunk c = {CHUNK_ENTRIES, {now.wall_ms - age_ms, p->at_ms}, batch->clock, batch->away_ms,
                          span_of(blob_span(p->page.blob).at, p->page.bytes)};
        rc = p->page.blob ? chunks_append(&j->log.writer, port, &c) : PORT_FAILED;
    }
    return rc;
}

/* Append a batch, and repeat that in the next generation if its own was closed meanwhile. */
static enum appended write_batch(struct journal *j, struct port *port, const struct wal_batch *batch)
{
    uint64_t since_ms = CONTAINER_OF(batch->pages.next, struct wal_page, of)->at_ms, closed = 0;

    assert(!list_empty(&batch->pages));
    for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
        bool is_new = !j->log.file.generation;
        if (is_new && !port->call->exists(port, PATH_LIVE))
            return APPENDED;
        enum appended opened = is_new ? open_log(j, port, closed) : APPENDED;
        if (opened == APPEND_RACED)
            continue;
        if (opened != APPENDED)
            return opened;
        struct moment now = port->call->now(port);
        j->log.opened_ms = is_new ? now.boot_ms : j->log.opened_ms;
        /* Before this log was opened, the tombstones of later deletes may have been compacted away. */
        if (j->log.opened_ms > since_ms + PASSED_BY_MS && keeps_rule(j, JOURNAL_RULE_PASSED_BY))
            return APPEND_TOO_LATE;
        if (write_pages(j, port, batch, now) < 0)
            return APPEND_FAILED;
        if (!keeps_rule(j, JOURNAL_RULE_CHECK) || port->call->exists(port, j->log.path.text))
            return APPENDED;
        closed = j->log.file.generation;
        close_log(j, port);
    }
    return APPEND_FAILED;
}

/* Append a batch, and retry for a while if descriptors are short. The writes wait as for a slow disk, which is better
 * than voiding the files. */
static enum appended write_patiently(struct journal *j, struct port *port, const struct wal_batch *batch)
{
    for (unsigned pauses = 0; pauses < SCARCE_PAUSES_MAX; pauses++) {
        enum appended result = write_batch(j, port, batch);
        if (result != APPEND_SCARCE)
            return result;
        port->call->sleep(port, SCARCE_PAUSE_MS);
    }
    return APPEND_FAILED;
}

static int sync_open_log(struct journal *j, struct port *port)
{
    return chunks_sync(port, j->log.writer.handle, j->log.writer.bytes, j->config.boot_id,
                       j->config.is_durable && keeps_rule(j, JOURNAL_RULE_SYNC));
}

/* Sync the log before a guest's write is confirmed. The guest may exit right afterwards, and leave no process to sync
 * the log. */
static enum appended sync_for_guest(struct journal *j, struct port *port)
{
    if (!j->config.is_durable || !j->log.file.generation)
        return APPENDED;
    if (j->log.synced_generation != j->log.file.generation)
        maintenance_sync(j, port);  /* this syncs the folders, and so the log's name */
    j->log.synced_generation = j->log.file.generation;
    return sync_open_log(j, port) == 0 ? APPENDED : APPEND_FAILED;
}

/* Check that `bytes` more fit into the files, and renew the log's allowance. Returns false if the records must wait
 * for a compaction. */
static bool make_room(struct journal *j, struct port *port, uint64_t bytes)
{
    struct listing *l = &j->log.files;

    if (!j->log.file.generation && !port->call->exists(port, PATH_LIVE))
        return true;
    if (!names_list(port, l->digest, l) || !l->has_live)
        return true;
    /* Appends can't wait for a purge, since it waits for them. Its base is small, so appends get the base's room. */
    bool awaits_purge = l->stray_ms != NEVER_MS;
    uint64_t cap_bytes = room_cap(j, port, l) * (awaits_purge ? 2 : 1);
    enum room room = room_for(cap_bytes, l, bytes);
    room = awaits_purge && room == ROOM_AFTER_COMPACTION ? ROOM_NONE : room;
    j->log.allowance = room == ROOM_FREE ? bytes + room_allowance(j, cap_bytes, l, bytes) : 0;
    if (room == ROOM_NONE)
        lineage_fail(j, port, NEWS_FULL);
    if (room == ROOM_AFTER_COMPACTION || room_wants_compaction(j, cap_bytes, l)) {
        lock(port);
        j->lanes |= LANE_MAINTENANCE;
        j->has_maintenance = true;
        j->must_compact |= room == ROOM_AFTER_COMPACTION && !l->older;
        unlock(port);
    }
    return room != ROOM_AFTER_COMPACTION;
}

/* Claim the append lane, and take the records that wait. Returns false if there are none, another thread is
 * appending, or there is no room yet. */
static bool take_batch(struct journal *j, struct port *port, struct wal_batch *batch)
{
    lock(port);
    uint64_t bytes = wal_status(j->replication)->bytes + CHUNK_HEAD_BYTES + XCHACHA_TAG_BYTES;
    bool takes = wal_status(j->replication)->bytes && !j->is_appending && port->now_ms >= j->room_retry_ms;
    j->is_appending |= takes;
    if (takes && bytes > j->log.allowance) {
        unlock(port);
        takes = make_room(j, port, bytes);
        lock(port);
        j->is_appending = takes;
        j->room_retry_ms = takes ? 0 : port->now_ms + ROOM_PAUSE_MS;
        j->lanes |= takes ? 0 : LANE_WATCH;     /* the watch lane tries again */
    }
    if (takes) {
        j->log.allowance -= min_u64(wal_status(j->replication)->bytes + CHUNK_HEAD_BYTES + XCHACHA_TAG_BYTES,
                                    j->log.allowance);
        j->room_retry_ms = 0;
        j->log.must_sync = wal_status(j->replication)->is_awaited && journal_is_guest(j);
        wal_take(j->replication, batch);
    }
    unlock(port);
    return takes;
}

void journal_append(struct journal *j, struct port *port)
{
    struct wal_batch batch;

    if (!take_batch(j, port, &batch))
        return;
    uint64_t generation = j->log.file.generation;
    enum appended result = list_empty(&batch.pages) ? APPENDED : write_patiently(j, port, &batch);
    wal_batch_deinit(&batch);
    if (result == APPENDED && j->log.must_sync)
        result = sync_for_guest(j, port);
    if (result == APPEND_FAILED) {
        lineage_fail(j, port, NEWS_FAILED);
        close_log(j, port);
    }
    lock(port);
    assert(j->is_appending);    /* take_batch has claimed the lane for this thread */
    j->is_appending = false;
    if (j->log.file.generation) {
        j->has_unsynced |= j->log.file.generation != generation;
        j->grown_log = j->log.file;
        j->grown_log.bytes = j->log.writer.bytes;
    }
    if (result == APPEND_TOO_LATE) {
        j->was_passed_by = true;
        journal_woke(j, port->now_ms, port->now_ms);
    }
    wal_done(j->replication, batch.ticket, result != APPEND_TOO_LATE, port->now_ms, port->fx);
    unlock(port);
}

bool append_all(struct journal *j, struct port *port)
{
    lock(port);
    uint64_t ticket = wal_status(j->replication)->ticket;
    unlock(port);
    for (;;) {
        journal_append(j, port);
        lock(port);
        bool is_done = wal_status(j->replication)->done >= ticket;
        bool gives_up = j->is_interrupted || j->room_retry_ms || wal_status(j->replication)->trouble == WAL_HANGS;
        unlock(port);
        if (is_done || gives_up)
            return is_done;
        port->call->sleep(port, 1);
    }
}

void append_sync(struct journal *j, struct port *port)
{
    lock(port);
    bool is_open = !j->is_appending && j->log.file.generation;
    j->is_appending |= is_open;
    unlock(port);
    if (!is_open)
        return;
    if (sync_open_log(j, port) == PORT_FAILED)
        lineage_fail(j, port, NEWS_FAILED);
    lock(port);
    j->is_appending = false;
    unlock(port);
}

void append_follow(struct journal *j, struct port *port, const struct listing *l)
{
    lock(port);
    bool is_closed = !j->is_appending && j->log.file.generation && j->log.file.generation != l->current;
    j->is_appending |= is_closed;
    unlock(port);
    if (!is_closed)
        return;
    if (!port->call->exists(port, j->log.path.text))
        close_log(j, port);
    lock(port);
    j->is_appending = false;
    unlock(port);
}
