/* A binary heap of deadlines (see alarms.h). */
#include "core/throttle/alarms.h"

#include "core/base/memory.h"

bool alarms_reserve(struct alarms *all, size_t count)
{
    if (count < all->room)
        return true;
    size_t room = 2 * count + 2;
    struct alarm **heap = mem_resize(all->heap, room * sizeof(struct alarm *));
    if (!heap)
        return false;
    all->heap = heap;
    all->room = (uint32_t)room;
    return true;
}

void alarms_deinit(struct alarms *all) { mem_free(all->heap); }

static void put_at(struct alarms *all, struct alarm *alarm, uint32_t place)
{
    all->heap[place] = alarm;
    alarm->place = place;
}

/* Put an alarm into the heap, beginning the search at the vacant `place`. */
static void sift(struct alarms *all, struct alarm *alarm, uint32_t place)
{
    for (; place > 1 && alarm->due_ms < all->heap[place / 2]->due_ms; place /= 2)
        put_at(all, all->heap[place / 2], place);
    for (uint32_t child = 2 * place; child <= all->count; child = 2 * place) {
        if (child < all->count && all->heap[child + 1]->due_ms < all->heap[child]->due_ms)
            child++;
        if (alarm->due_ms <= all->heap[child]->due_ms)
            break;
        put_at(all, all->heap[child], place);
        place = child;
    }
    put_at(all, alarm, place);
}

void alarms_set(struct alarms *all, struct alarm *alarm, int64_t due_ms)
{
    alarm->due_ms = due_ms;
    if (due_ms != ALARM_NEVER) {
        if (!alarm->place)
            alarm->place = ++all->count;
        assert(all->count < all->room);
        sift(all, alarm, alarm->place);
    } else if (alarm->place) {
        struct alarm *last = all->heap[all->count--];
        if (last != alarm)
            sift(all, last, alarm->place);
        alarm->place = 0;
    }
}

int64_t alarms_due_ms(const struct alarms *all) { return all->count ? all->heap[1]->due_ms : ALARM_NEVER; }

struct alarm *alarms_take(struct alarms *all, int64_t now_ms)
{
    if (alarms_due_ms(all) > now_ms)
        return NULL;
    struct alarm *first = all->heap[1];
    alarms_set(all, first, ALARM_NEVER);
    return first;
}
