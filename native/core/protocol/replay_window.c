/* UDP replay windows (see replay_window.h).
 *
 * Senders choose their ids, so the hash of a session has a secret of this process. Each frame also
 * removes up to two expired sessions, so the table shrinks on its own. Only a full table is
 * searched.
 */
#include "core/protocol/replay_window.h"

#include "core/base/map.h"
#include "core/base/memory.h"
#include "core/base/siphash.h"

#define STEPS 2u                /* sessions checked for their end with each frame */
#define REMOVED_MAX 256u
#define WORD_BITS 64u
/* One word more than the window: the word of the highest counter is only partly used. */
#define WORDS (REPLAY_WINDOW / WORD_BITS + 1)

struct session {
    struct map_link link;
    uint64_t id;
    uint8_t random[FRAME_RANDOM_BYTES];
    uint64_t counter_max;
    uint64_t sent_ms_max;
    uint64_t floor_ms;      /* frames sent until then may be replays, */
    uint64_t counter_min;   /* and so may those below this */
    uint64_t seen[WORDS];   /* a ring: bit c % 64 of word (c / 64) % WORDS */
};

struct replay {
    struct map sessions;
    struct siphash_key hash_key;
    uint64_t removed_ms;        /* highest sender time of all removed sessions */
    struct {
        uint64_t hash, counter_max;
    } removed[REMOVED_MAX];     /* a ring */
    uint64_t removed_count;
};

struct replay *replay_new(const uint8_t hash_key[16])
{
    struct replay *r = mem_zalloc(sizeof *r);

    if (r) {
        map_init(&r->sessions);
        r->hash_key = siphash_key_of(hash_key);
    }
    return r;
}

void replay_free(struct replay *r)
{
    if (!r)
        return;
    LIST_FOREACH_SAFE(&r->sessions.all, l)
        mem_free(MAP_ELEMENT(l, struct session, link));
    map_deinit(&r->sessions);
    mem_wipe(r, sizeof *r);
    mem_free(r);
}

size_t replay_count(const struct replay *r)
{
    return r->sessions.count;
}

static uint64_t expires_ms(const struct session *s)
{
    return s->sent_ms_max + CLOCK_SKEW_MS_MAX;
}

/* Check the next `steps` sessions. Those that stay go to the end of the list. */
static void remove_expired(struct replay *r, size_t steps, uint64_t wall_ms)
{
    for (; steps > 0 && r->sessions.count; steps--) {
        struct session *s = MAP_ELEMENT(r->sessions.all.next, struct session, link);
        if (expires_ms(s) >= wall_ms) {
            list_remove(&s->link.of);
            list_add_tail(&r->sessions.all, &s->link.of);
            continue;
        }
        r->removed_ms = max_u64(r->removed_ms, s->sent_ms_max);
        r->removed[r->removed_count % REMOVED_MAX].hash = s->link.hash;
        r->removed[r->removed_count++ % REMOVED_MAX].counter_max = s->counter_max;
        map_remove(&r->sessions, &s->link);
        mem_free(s);
    }
}

static bool make_room(struct replay *r, uint64_t wall_ms)
{
    if (r->sessions.count == SESSIONS_MAX)
        remove_expired(r, r->sessions.count, wall_ms);
    return r->sessions.count < SESSIONS_MAX;
}

static uint64_t hash_of(const struct replay *r, const struct frame *f)
{
    struct siphash_state s = siphash_begin(&r->hash_key);

    siphash_word(&s, f->sender_id);
    siphash_word(&s, siphash_span(&r->hash_key, span_of(f->random, sizeof f->random)));
    return siphash_end(&s);
}

static uint64_t first_unseen(const struct replay *r, uint64_t hash)
{
    uint64_t counter = 0;

    for (size_t i = 0; i < min_u64(r->removed_count, REMOVED_MAX); i++) {
        if (r->removed[i].hash == hash)
            counter = max_u64(counter, min_u64(r->removed[i].counter_max, UINT64_MAX - 1) + 1);
    }
    return counter;
}

/* Mark `counter` as seen. False if it was, or is too far back to tell. */
static bool mark(struct session *s, uint64_t counter)
{
    uint64_t word = counter / WORD_BITS, word_max = s->counter_max / WORD_BITS;

    if (counter > s->counter_max) {
        for (uint64_t i = 1; i <= min_u64(word - word_max, WORDS); i++)
            s->seen[(word_max + i) % WORDS] = 0;
        s->counter_max = counter;
    } else if (s->counter_max - counter > REPLAY_WINDOW) {
        return false;
    }
    uint64_t bit = UINT64_C(1) << counter % WORD_BITS, *at = &s->seen[word % WORDS];
    if (*at & bit)
        return false;
    *at |= bit;
    return true;
}

enum verdict replay_check(struct replay *r, const struct frame *f, uint64_t wall_ms)
{
    uint64_t hash = hash_of(r, f);
    struct session *s = NULL;

    if (r->removed_ms > wall_ms)
        r->removed_ms = 0;
    remove_expired(r, STEPS, wall_ms);
    MAP_FOREACH(&r->sessions, hash, l) {
        struct session *other = CONTAINER_OF(l, struct session, link);
        if (other->id == f->sender_id && memcmp(other->random, f->random, sizeof f->random) == 0)
            s = other;
    }
    if (!s) {
        /* make_room() first: it may raise removed_ms. */
        if (!make_room(r, wall_ms))
            return VERDICT_FULL;
        uint64_t counter_min = first_unseen(r, hash);
        if (f->sent_ms <= r->removed_ms || f->counter < counter_min)
            return VERDICT_REPLAY;
        if (!(s = mem_zalloc(sizeof *s)))
            return VERDICT_FULL;
        s->id = f->sender_id;
        memcpy(s->random, f->random, sizeof s->random);
        s->counter_max = f->counter;
        s->sent_ms_max = f->sent_ms;
        s->floor_ms = r->removed_ms;
        s->counter_min = counter_min;
        map_add(&r->sessions, &s->link, hash);
    }
    if (s->floor_ms > wall_ms)
        s->floor_ms = 0;
    if (f->sent_ms <= s->floor_ms || f->counter < s->counter_min || !mark(s, f->counter))
        return VERDICT_REPLAY;
    s->sent_ms_max = max_u64(s->sent_ms_max, f->sent_ms);
    return VERDICT_OK;
}
