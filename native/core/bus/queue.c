/* A queue of records (see queue.h). */
#include "core/bus/queue.h"

#include "core/base/memory.h"

#define KEPT_ROOM_MAX 64u       /* of an empty queue */

void queue_init(struct queue *q)
{
    *q = (struct queue){.room = QUEUE_FIRST};
    q->at = q->first;
}

static bool grow(struct queue *q)
{
    struct record **at = mem_alloc(2 * q->room * sizeof *at);

    if (!at)
        return false;
    for (uint32_t i = 0; i < q->count; i++)
        at[i] = q->at[(q->head + i) & (q->room - 1)];
    if (q->at != q->first)
        mem_free(q->at);
    q->at = at;
    q->head = 0;
    q->room *= 2;
    return true;
}

bool queue_push(struct queue *q, struct record *r)
{
    if (q->count == q->room && !grow(q))
        return false;
    q->at[(q->head + q->count++) & (q->room - 1)] = record_ref(r);
    q->bytes += r->bytes;
    return true;
}

struct record *queue_pop(struct queue *q)
{
    if (!q->count)
        return NULL;
    struct record *r = q->at[q->head];
    q->head = (q->head + 1) & (q->room - 1);
    q->count--;
    q->bytes -= r->bytes;
    if (!q->count && q->room > KEPT_ROOM_MAX)
        queue_clear(q);
    return r;
}

struct record *queue_at(const struct queue *q, uint32_t place)
{
    return place < q->count ? q->at[(q->head + place) & (q->room - 1)] : NULL;
}

struct record *queue_last(const struct queue *q)
{
    return q->count ? q->at[(q->head + q->count - 1) & (q->room - 1)] : NULL;
}

void queue_clear(struct queue *q)
{
    while (q->count)
        record_unref(queue_pop(q));
    if (q->at != q->first)
        mem_free(q->at);
    queue_init(q);
}

struct blob *queue_batch(struct queue *q, size_t most)
{
    size_t bytes = 0;
    uint32_t count = 0;

    for (; count < q->count; count++) {
        size_t next = q->at[(q->head + count) & (q->room - 1)]->bytes;
        if (count && bytes + next > most)
            break;
        bytes += next;
    }
    struct blob *batch = blob_new(bytes);
    if (!batch)
        return NULL;
    uint8_t *to = blob_fill(batch);
    for (; count; count--) {
        struct record *r = queue_pop(q);
        span_copy(span_of(r->wire, r->bytes), &to);
        record_unref(r);
    }
    return batch;
}
