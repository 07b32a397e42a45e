/* See bundled.h. */
#include "core/store/bundled.h"

#include "core/base/memory.h"
#include "core/store/store_state.h"

#define SWEEP_STEPS 4u

struct bundled {
    struct map_link link;       /* by the channel's hash */
    uint64_t until_ms;
};

static struct bundled *find_bundled(const struct store *s, uint64_t channel_hash)
{
    struct map_link *l = map_find(&s->bundled, channel_hash);

    return l ? CONTAINER_OF(l, struct bundled, link) : NULL;
}

static void forget_bundled(struct store *s, struct bundled *b)
{
    if (!b)
        return;
    map_remove(&s->bundled, &b->link);
    mem_free(b);
}

bool bundled_add(struct store *s, uint64_t channel_hash, uint64_t until_ms, uint64_t now_ms)
{
    struct bundled *b = find_bundled(s, channel_hash);

    for (unsigned i = 0; !b && i < SWEEP_STEPS && s->bundled.count; i++) {
        struct bundled *old = MAP_ELEMENT(s->bundled.all.next, struct bundled, link);
        list_remove(&old->link.of);
        list_add_tail(&s->bundled.all, &old->link.of);
        if (now_ms >= old->until_ms)
            forget_bundled(s, old);
    }
    if (!b) {
        if (s->bundled.count >= BUNDLED_MAX || !(b = mem_zalloc(sizeof *b)))
            return false;
        map_add(&s->bundled, &b->link, channel_hash);
    }
    b->until_ms = max_u64(b->until_ms, until_ms);
    return true;
}

bool bundled_has(const struct store *s, uint64_t channel_hash, uint64_t now_ms)
{
    const struct bundled *b = find_bundled(s, channel_hash);

    return b && now_ms < b->until_ms;
}

void bundled_free(struct store *s)
{
    while (s->bundled.count)
        forget_bundled(s, MAP_ELEMENT(s->bundled.all.next, struct bundled, link));
    map_deinit(&s->bundled);
}

void bundled_forget(struct store *s, uint64_t channel_hash)
{
    forget_bundled(s, find_bundled(s, channel_hash));
}
