/* A *stray* is a value in files with a roll that this host no longer holds, so that its delete is recorded elsewhere.
 *
 *   1. A node that may have given keys up, or owes a write, marks the current generation with the time. Each host
 *      reports its oldest mark, and all keep their tombstones since then, and since TOMBSTONE_MARGIN_MS before.
 *   2. The compaction of a marked generation is a *purge*: each worker seeds its memory anew, and the old values go.
 *   3. An absent host is struck off the roll only while there is no mark, because strays may need its tombstones.
 *   4. One worker appends a heartbeat, so that the files show until when they have tracked the fleet.
 */
#include "core/journal/journal_state.h"

#define PURGE_AFTER_MS 60000u       /* strays collect for this long before one purge removes them */
#define PURGE_MS_MAX 300000u        /* a longer purge voids the files, because nothing is compacted meanwhile */

/* Return whether the node holds only its own keys, and a stray marker covers all keys that it has given up. */
static bool is_calm(const struct scan *s) { return s->barrier.is_placed && s->barrier.cleaned_ms == s->marked_ms; }

bool strays_mark(struct journal *j, struct port *port, const struct scan *s, uint64_t since_ms)
{
    struct file mark = {FILE_STRAY, since_ms, 0, PLACE_CURRENT, s->files.current, 0};
    int rc = mark.generation ? lineage_touch(port, &mark) : lineage_open_generation(j, port);

    if (rc == PORT_FAILED)
        lineage_fail(j, port, NEWS_FAILED);
    lock(port);
    j->has_unsynced = true;
    unlock(port);
    return rc == 0 && mark.generation;
}

enum look strays_follow(struct journal *j, struct port *port, const struct scan *s)
{
    const struct listing *l = &s->files;
    bool may_have_new = s->barrier.cleaned_ms != s->marked_ms || (s->is_candidate && !s->barrier.is_placed);
    bool leads = scan_is_running(s) && !s->is_guest && scan_leads(s);

    if (may_have_new && !l->has_strays && !strays_mark(j, port, s, s->barrier.clock_ms))
        return LOOK_SOON;
    lock(port);
    j->roll.marked_ms = s->barrier.cleaned_ms;
    if (leads && s->barrier.clock_ms >= j->roll.heartbeat_ms + JOURNAL_HEARTBEAT_MS && wal_record_heartbeat(j->replication))
        j->roll.heartbeat_ms = s->barrier.clock_ms;
    unlock(port);
    if (!leads || !l->purges || l->older != j->roll.purged) {
        j->roll.purged = l->older;
        j->roll.purge_ms = s->now_ms;
    }
    if (s->now_ms > j->roll.purge_ms + PURGE_MS_MAX)
        lineage_void(j, port, false);
    else if (leads && is_calm(s) && l->stray_ms == NEVER_MS && roll_has_absent(s))
        roll_strike_absent(j, port, s);
    return scan_is_running(s) && !s->is_guest && roll_has_absent(s) ? LOOK_SOON : LOOK_DONE;
}

bool strays_want_purge(const struct scan *s)
{
    return s->files.has_strays && is_calm(s) && scan_leads(s) &&
           (s->barrier.clock_ms > s->files.stray_ms + PURGE_AFTER_MS || roll_has_absent(s));
}

bool strays_seed(struct journal *j, struct port *port, struct scan *s)
{
    uint64_t digest = names_mix(s->files.older, 5) | 1;

    if (!s->files.purges || !is_calm(s) || (j->maintenance.reseeded != digest && !seed_all(j, port, s)))
        return false;
    j->maintenance.reseeded = digest;
    return lineage_finish_round(j, port, s, FILE_SEEDED, digest) && digest == (names_mix(s->files.older, 5) | 1);
}

uint64_t strays_forgettable_ms(const struct scan *s)
{
    uint64_t since_ms = min_u64(s->barrier.clock_ms, s->files.stray_ms);

    FOREACH_PEER(s, p) {
        if (scan_is_other_host(p))
            since_ms = min_u64(since_ms, p->report.step >= ROLL_FOLLOWING ? p->report.files.stray_ms : 0);
    }
    return max_u64(s->files.forgot_ms, roll_has_absent(s) ? 0 : since_ms - min_u64(TOMBSTONE_MARGIN_MS, since_ms));
}
