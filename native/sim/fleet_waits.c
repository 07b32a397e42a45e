/* Records what may justify a long wait of a call: a stall of the caller's own node, a wait for the journal's files, and
 * progress towards an answer. write_waits.c checks each call's wait against these records. */
#include <stdlib.h>

#include "sim/fleet_journal.h"
#include "sim/fleet_state.h"

#define GRAIN_MS 20u            /* moments that are closer than this count as one */

static void note(struct moments *m, uint64_t now_ms)
{
    if (m->count && now_ms < m->at_ms[m->count - 1] + GRAIN_MS)
        return;
    m->at_ms = fleet_grow(m->at_ms, m->count, sizeof now_ms);
    m->at_ms[m->count++] = now_ms;
}

void fleet_waits_note_progress(struct fleet *f) { note(&f->progress, f->now_ms); }

void fleet_waits_follow(struct fleet *f, unsigned i)
{
    const struct view *v = cache_view(fleet_cache(f, i));
    bool awaits_files = v->waits || v->lacks_files || v->is_provisional || v->directory.access == ACCESS_PENDING ||
                        f->now_ms < max_u64(v->files_until_ms, v->clock_until_ms);

    if (awaits_files || fleet_journal_is_slow(f))
        note(&f->file_waits, f->now_ms);
    if (v->awaits_hosts)
        note(&f->host_waits, f->now_ms);
    if (v->patience.progress_ms == f->now_ms)
        fleet_waits_note_progress(f);
}

void fleet_waits_free(struct fleet *f)
{
    free(f->progress.at_ms);
    free(f->file_waits.at_ms);
    free(f->host_waits.at_ms);
}

uint64_t fleet_stalled_ms(const struct fleet *f, unsigned i)
{
    const struct station *at = &f->stations[i];

    return at->silent_ms + (at->silent ? f->now_ms - at->silenced_ms : 0);
}

static bool has_moment(const struct moments *m, uint64_t from_ms, uint64_t until_ms)
{
    for (size_t k = m->count; k-- > 0 && m->at_ms[k] + GRAIN_MS >= from_ms;) {
        if (m->at_ms[k] <= until_ms)
            return true;
    }
    return false;
}

bool fleet_awaited_files(const struct fleet *f, uint64_t from_ms, uint64_t until_ms) { return has_moment(&f->file_waits, from_ms, until_ms); }

bool fleet_awaited_hosts(const struct fleet *f, uint64_t from_ms, uint64_t until_ms) { return has_moment(&f->host_waits, from_ms, until_ms); }

uint64_t fleet_longest_standstill_ms(const struct fleet *f, uint64_t from_ms, uint64_t until_ms)
{
    uint64_t longest_ms = 0;

    for (size_t k = f->progress.count; k-- > 0 && f->progress.at_ms[k] > from_ms;) {
        longest_ms = max_u64(longest_ms, until_ms - min_u64(f->progress.at_ms[k], until_ms));
        until_ms = min_u64(until_ms, f->progress.at_ms[k]);
    }
    return max_u64(longest_ms, until_ms - from_ms);
}
