/* See order.h. */
#include "core/http/order.h"

#include "core/http/text.h"

#define FEW 24u
#define DIGITS 257u             /* digit 0 stands for the end of a name */

/* Names whose first `depth` bytes are equal. */
struct bucket {
    const struct span **names;
    size_t count, depth;
};

/* The buckets that are left. They don't overlap, and each has more than FEW names. */
struct sorting {
    struct bucket *left;
    size_t count;
    const struct span **spare;
};

static size_t digit_of(const struct span *name, size_t depth) { return depth < name->bytes ? text_lower(name->at[depth]) + 1u : 0; }

static void insert_each(struct bucket b)
{
    for (size_t i = 1; i < b.count; i++) {
        const struct span *name = b.names[i];
        size_t at = i;
        for (; at && text_compare(text_from(*b.names[at - 1], b.depth), text_from(*name, b.depth)) > 0; at--)
            b.names[at] = b.names[at - 1];
        b.names[at] = name;
    }
}

static void split(struct sorting *s, struct bucket b)
{
    size_t next[DIGITS + 1] = {0};

    for (size_t i = 0; i < b.count; i++)
        next[digit_of(b.names[i], b.depth) + 1]++;
    for (size_t digit = 1; digit < DIGITS; digit++)
        next[digit] += next[digit - 1];
    for (size_t i = 0; i < b.count; i++)
        s->spare[next[digit_of(b.names[i], b.depth)]++] = b.names[i];
    for (size_t i = 0; i < b.count; i++)
        b.names[i] = s->spare[i];
    for (size_t digit = 1; digit < DIGITS; digit++) {
        struct bucket part = {b.names + next[digit - 1], next[digit] - next[digit - 1], b.depth + 1};
        if (part.count > FEW)
            s->left[s->count++] = part;
        else
            insert_each(part);
    }
}

void http_order(const struct span **names, size_t count, struct arena *arena)
{
    struct bucket all = {names, count, 0};

    if (count <= FEW) {
        insert_each(all);
        return;
    }
    struct sorting s = {arena_take(arena, count / FEW, sizeof *s.left), 0, arena_take(arena, count, sizeof *s.spare)};
    if (s.left && s.spare)
        s.left[s.count++] = all;
    while (s.count)
        split(&s, s.left[--s.count]);
}
