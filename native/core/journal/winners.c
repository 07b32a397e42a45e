/* Open addressing with linear probing (see winners.h). */
#include "core/journal/winners.h"

#include "core/base/memory.h"

#define FIRST_ROOM 256u

static struct winner *slot_of(const struct winners *w, uint64_t hash)
{
    size_t at = (size_t)(hash >> 1) & (w->room - 1);

    while (w->slots[at].hash && w->slots[at].hash != hash)
        at = (at + 1) & (w->room - 1);
    return &w->slots[at];
}

static bool grow(struct winners *w)
{
    struct winners grown = {.count = w->count, .room = w->room ? 2 * w->room : FIRST_ROOM};

    grown.slots = mem_zalloc(grown.room * sizeof *grown.slots);
    if (!grown.slots)
        return false;
    for (size_t i = 0; i < w->room; i++) {
        if (w->slots[i].hash)
            *slot_of(&grown, w->slots[i].hash) = w->slots[i];
    }
    mem_free(w->slots);
    *w = grown;
    return true;
}

bool winners_offer(struct winners *w, const struct winner *offered)
{
    if (w->count >= w->room / 4 * 3 && !grow(w))
        return false;
    struct winner *held = slot_of(w, offered->hash);
    w->count += !held->hash;
    if (held->version == offered->version ? offered->kind >= held->kind
                                          : offered->version > held->version)
        *held = *offered;
    return true;
}

const struct winner *winners_find(const struct winners *w, uint64_t hash)
{
    const struct winner *held = w->room ? slot_of(w, hash) : NULL;

    return held && held->hash ? held : NULL;
}

void winners_deinit(struct winners *w)
{
    mem_free(w->slots);
    *w = (struct winners){.slots = NULL};
}
