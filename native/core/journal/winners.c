/* The table of winners (see winners.h), with open addressing and linear probing. */
#include "core/journal/winners.h"

#include "core/base/memory.h"

#define FIRST_ROOM 8u

static size_t part_of(uint64_t hash) { return (size_t)(hash >> 33) % WINNERS_PARTS; }

static struct winner *slot_of(const struct winners_part *p, uint64_t hash)
{
    size_t at = (size_t)((uint64_t)(uint32_t)(hash >> 1) * p->room >> 32);

    while (p->slots[at].hash && p->slots[at].hash != hash)
        at = at + 1 < p->room ? at + 1 : 0;
    return &p->slots[at];
}

static bool grow(struct winners_part *p)
{
    struct winners_part grown = {.count = p->count, .room = p->room + p->room / 4 + FIRST_ROOM};

    grown.slots = mem_zalloc(grown.room * sizeof *grown.slots);
    if (!grown.slots)
        return false;
    for (size_t i = 0; i < p->room; i++) {
        if (p->slots[i].hash)
            *slot_of(&grown, p->slots[i].hash) = p->slots[i];
    }
    mem_free(p->slots);
    *p = grown;
    return true;
}

bool winners_offer(struct winners *w, const struct winner *offered)
{
    struct winners_part *p = &w->parts[part_of(offered->hash)];

    assert(offered->hash);
    if (p->count >= p->room / 5 * 4 && !grow(p))
        return false;
    struct winner *held = slot_of(p, offered->hash);
    p->count += !held->hash;
    if (held->version == offered->version ? offered->kind >= held->kind
                                          : offered->version > held->version)
        *held = *offered;
    return true;
}

const struct winner *winners_find(const struct winners *w, uint64_t hash)
{
    const struct winners_part *p = &w->parts[part_of(hash)];
    const struct winner *held = p->room ? slot_of(p, hash) : NULL;

    return held && held->hash ? held : NULL;
}

void winners_mark_chunks(const struct winners *w, bool *has_winner)
{
    for (const struct winners_part *p = w->parts; p < w->parts + WINNERS_PARTS; p++) {
        for (size_t i = 0; i < p->room; i++)
            has_winner[p->slots[i].chunk] |= p->slots[i].hash != 0;
    }
}

void winners_deinit(struct winners *w)
{
    for (size_t i = 0; i < WINNERS_PARTS; i++)
        mem_free(w->parts[i].slots);
    *w = (struct winners){0};
}
