/* The lanes and the waiting line of each key's atomic writes (see lanes.h). */
#include "core/replication/lanes.h"

#include "core/base/memory.h"

struct key_lanes {
    struct map_link link;
    struct list line;
    size_t writes;              /* how many writes of this key hold a lane or wait for one */
    uint32_t used;              /* bit n is set if lane n is taken; lanes start at 1, so bit 0 is always set */
};

bool lanes_join(struct map *keys, struct lane *lane, uint64_t key_hash)
{
    struct map_link *l = map_find(keys, key_hash);
    struct key_lanes *key = l ? CONTAINER_OF(l, struct key_lanes, link) : mem_alloc(sizeof *key);

    if (!key)
        return false;
    if (!l) {
        *key = (struct key_lanes){.used = 1};
        list_init(&key->line);
        map_add(keys, &key->link, key_hash);
    }
    key->writes++;
    *lane = (struct lane){.key = key};
    list_init(&lane->of_line);
    return true;
}

bool lanes_take(struct lane *lane, unsigned most)
{
    unsigned number = (unsigned)__builtin_ctz(~lane->key->used);

    assert(!lane->number && list_empty(&lane->of_line) && most <= LANES);
    if (number > most) {
        list_add_tail(lane->is_first ? lane->key->line.next : &lane->key->line, &lane->of_line);
        return false;
    }
    lane->key->used |= 1u << number;
    lane->number = number;
    return true;
}

struct lane *lanes_leave(struct map *keys, struct lane *lane)
{
    struct key_lanes *key = lane->key;

    if (!key)
        return NULL;
    bool was_in_line = !list_empty(&lane->of_line);
    list_remove(&lane->of_line);
    key->used = (key->used & ~(1u << lane->number)) | 1;
    if (--key->writes == 0) {
        map_remove(keys, &key->link);
        mem_free(key);
        return NULL;
    }
    if (was_in_line || list_empty(&key->line))
        return NULL;
    struct lane *first = CONTAINER_OF(key->line.next, struct lane, of_line);
    list_remove(&first->of_line);
    first->is_first = true;
    return first;
}
