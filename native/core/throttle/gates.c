/* The table of gates. A gate stays while it has a ticket or a memo, or is among the most recently used.
 *
 * A gate that has only a last success is *retired*: it counts as forgotten, and stays until newer ones displace it.
 */
#include "core/throttle/gates.h"

#include "core/base/memory.h"

#define RETIRED_MAX 1024u
#define MODEL_MARK "#model "
#define USER_MARK "#credentials-"

static void end_retirement(struct throttles *t, struct throttle_gate *g)
{
    if (!list_empty(&g->of_retired))
        t->retired_count--;
    list_remove(&g->of_retired);
}

static void free_gate(struct throttles *t, struct throttle_gate *g)
{
    end_retirement(t, g);
    list_remove(&g->of_deposit);
    map_remove(&t->gates, &g->of_name);
    mem_free(g);
}

static void retire(struct throttles *t, struct throttle_gate *g)
{
    list_add_tail(&t->retired, &g->of_retired);
    if (++t->retired_count > RETIRED_MAX)
        free_gate(t, CONTAINER_OF(t->retired.next, struct throttle_gate, of_retired));
}

void gates_forget(struct throttles *t, struct throttle_gate *g)
{
    if (breaker_has_succeeded(&g->memo.breaker))
        retire(t, g);
    else
        free_gate(t, g);
}

static void end_rest(struct throttles *t, struct throttle_gate *g)
{
    if (!list_empty(&g->of_resting))
        t->resting[g->kind].count--;
    list_remove(&g->of_resting);
}

void gates_note_resting(struct throttles *t, struct throttle_gate *g, bool is_resting)
{
    struct throttle_resting *resting = &t->resting[g->kind];

    end_rest(t, g);
    if (!is_resting)
        return;
    list_add_tail(&resting->gates, &g->of_resting);
    if (++resting->count <= gate_kind_room(g->kind))
        return;
    struct throttle_gate *oldest = CONTAINER_OF(resting->gates.next, struct throttle_gate, of_resting);
    oldest->memo = (struct throttle_memo){0};
    gates_mark_changed(t, oldest);
}

static bool has_mark(struct span name, struct span mark)
{
    for (size_t at = 0; at + mark.bytes <= name.bytes; at++) {
        if (name.at[at] == mark.at[0] && span_equal(span_of(name.at + at, mark.bytes), mark))
            return true;
    }
    return false;
}

static enum gate_kind kind_of(struct span name)
{
    if (has_mark(name, span_text(USER_MARK)))
        return GATE_OF_USER;
    return has_mark(name, span_text(MODEL_MARK)) ? GATE_OF_MODEL : GATE_DECLARED;
}

static struct throttle_gate *find_gate(const struct throttles *t, struct span name, uint64_t hash)
{
    MAP_FOREACH(&t->gates, hash, l) {
        struct throttle_gate *g = CONTAINER_OF(l, struct throttle_gate, of_name);
        if (span_equal(gate_name(g), name))
            return g;
    }
    return NULL;
}

int64_t throttles_paused_ms(const struct throttles *t, struct span name, uint64_t now_ms)
{
    const struct throttle_gate *g = find_gate(t, name, siphash_span(&t->hash_key, name));

    return g ? later_of(g->memo.pause.until_ms - (int64_t)now_ms, 0) : 0;
}

int64_t throttles_paused_together_ms(const struct throttles *t, struct span prefix, unsigned count, uint64_t now_ms)
{
    int64_t longest_ms[THROTTLE_TOGETHER_MAX] = {0};        /* in descending order */

    assert(count >= 1 && count <= THROTTLE_TOGETHER_MAX);
    LIST_FOREACH(&t->gates.all, l) {
        const struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (!gate_is_paused_under(g, prefix, (int64_t)now_ms))
            continue;
        int64_t left_ms = g->memo.pause.until_ms - (int64_t)now_ms;
        for (unsigned i = 0; i < count; i++) {
            int64_t shorter_ms = earlier_of(longest_ms[i], left_ms);
            longest_ms[i] = later_of(longest_ms[i], left_ms);
            left_ms = shorter_ms;
        }
    }
    return longest_ms[count - 1];
}

static struct throttle_gate *find_or_add(struct throttles *t, struct span name)
{
    uint64_t hash = siphash_span(&t->hash_key, name);
    struct throttle_gate *g = find_gate(t, name, hash);

    if (g)
        return g;
    if (t->gates.count - t->retired_count >= THROTTLE_NAMES_MAX || !alarms_reserve(&t->gate_alarms, t->gates.count + 1))
        return NULL;
    g = mem_zalloc(sizeof *g + name.bytes);
    if (!g)
        return NULL;
    list_init(&g->of_changed);
    list_init(&g->of_queued);
    list_init(&g->of_shown);
    list_init(&g->of_retired);
    list_init(&g->of_resting);
    list_init(&g->of_deposit);
    list_init(&g->of_shard);
    list_init(&g->lanes);
    g->kind = kind_of(name);
    g->name_bytes = (uint8_t)name.bytes;
    memcpy(g->name, name.at, name.bytes);
    map_add(&t->gates, &g->of_name, hash);
    t->is_used = true;
    return g;
}

struct throttle_gate *gates_open(struct throttles *t, struct span name)
{
    struct throttle_gate *g = find_or_add(t, name);

    if (g)
        gates_mark_changed(t, g);
    return g;
}

void gates_mark_changed(struct throttles *t, struct throttle_gate *g)
{
    end_retirement(t, g);
    end_rest(t, g);
    if (list_empty(&g->of_changed))
        list_add_tail(&t->changed, &g->of_changed);
}

/* Return the next gate to drop from the statistics, among the kinds from `first_kind` on, or NULL if none is shown.
 * That is the least recently used gate that is neither paused nor open. At most half of the places are skipped. */
static struct throttle_gate *first_to_hide(const struct throttles *t, enum gate_kind first_kind)
{
    struct throttle_gate *oldest = NULL;
    unsigned skipped = 0;

    LIST_FOREACH(&t->shown, l) {
        struct throttle_gate *g = CONTAINER_OF(l, struct throttle_gate, of_shown);
        if (g->kind < first_kind)
            continue;
        if (!g->is_paused && !g->is_open)
            return g;
        if (!oldest)
            oldest = g;
        if (++skipped > THROTTLE_SHOWN_MAX / 2)
            break;
    }
    return oldest;
}

bool gates_have_place_for(const struct throttles *t, const struct throttle_gate *g)
{
    return t->shown_count < THROTTLE_SHOWN_MAX || (g->kind == GATE_DECLARED && first_to_hide(t, GATE_OF_MODEL));
}

void gates_show(struct throttles *t, struct throttle_gate *g)
{
    if (list_empty(&g->of_shown))
        t->shown_count++;
    list_remove(&g->of_shown);
    list_add_tail(&t->shown, &g->of_shown);
    if (t->shown_count <= THROTTLE_SHOWN_MAX)
        return;
    struct throttle_gate *oldest = first_to_hide(t, GATE_OF_MODEL);
    if (!oldest)
        oldest = first_to_hide(t, GATE_DECLARED);
    list_remove(&oldest->of_shown);
    t->shown_count--;
    gates_mark_changed(t, oldest);
}

unsigned throttles_rows(const struct throttles *t, uint64_t now_ms, struct throttle_row out[THROTTLE_SHOWN_MAX])
{
    unsigned count = 0;

    LIST_FOREACH(&t->shown, l) {
        const struct throttle_gate *g = CONTAINER_OF(l, struct throttle_gate, of_shown);
        struct throttle_row *row = &out[count++];
        row->counts = g->counts;
        row->paused_ms = later_of(g->memo.pause.until_ms - (int64_t)now_ms, 0);
        row->is_open = g->is_open;
        row->quota = g->share.untold.limits.quota ? g->share.untold.limits.quota : g->memo.quota.size;
        row->quota_left = row->quota - (int64_t)(quota_used(&g->memo.quota, (int64_t)now_ms) + 0.5);
        row->decides = t->role == ROLE_DECIDES;
        row->name_bytes = g->name_bytes;
        memcpy(row->name, g->name, g->name_bytes);
    }
    return count;
}
