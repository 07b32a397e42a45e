/* See ghosts.h. */
#include "core/store/ghosts.h"

#include "core/base/memory.h"

#define ENTRIES_PER_LINE 8u

struct seat {
    uint32_t fingerprint : 18;  /* 0: the seat is empty */
    uint32_t used_tick : TICK_BITS;
    uint32_t on_probation : 1;
};

struct ghost_line {
    struct seat seats[16];
};

_Static_assert(sizeof(struct ghost_line) == 64, "ghosts_bytes");

static const struct {
    unsigned first, count;
} rows[] = {[GHOST_OF_WINDOW] = {0, 10}, [GHOST_OF_MAIN] = {10, 4}, [GHOST_OF_COPY] = {14, 2}};

uint64_t ghosts_fit(struct ghosts *g, uint64_t entries, uint64_t bytes_free)
{
    uint64_t lines = min_u64(entries / ENTRIES_PER_LINE + 1, UINT32_MAX), held = g->lines ? g->count : 0;

    if (lines <= held * 2 && held <= (entries > 1 ? lines * 4 : 1))
        return 0;
    uint64_t bytes = lines * sizeof *g->lines + 16;
    if (bytes > ghosts_bytes(g) + bytes_free)
        return bytes - ghosts_bytes(g);
    mem_free(g->lines);
    *g = (struct ghosts){mem_zalloc(lines * sizeof *g->lines), (uint32_t)lines};
    return 0;
}

/* Return a key's seats for one kind of ghost. The high bits of its hash choose the line, and the low ones
 * are the fingerprint. */
static struct seat *row_of(const struct ghosts *g, uint32_t hash, enum ghost_kind kind)
{
    return g->lines[(uint64_t)hash * g->count >> 32].seats + rows[kind].first;
}

static uint32_t fingerprint_of(uint32_t hash) { return (hash & 0x1ffff) + 1; }

static struct seat *find_seat(const struct ghosts *g, uint32_t hash, enum ghost_kind kind)
{
    if (!g->lines)
        return NULL;
    struct seat *row = row_of(g, hash, kind);
    for (unsigned i = 0; i < rows[kind].count; i++) {
        if (row[i].fingerprint == fingerprint_of(hash))
            return &row[i];
    }
    return NULL;
}

void ghosts_add(struct ghosts *g, uint32_t hash, struct ghost ghost)
{
    if (!g->lines)
        return;
    struct seat *row = row_of(g, hash, ghost.kind);
    memmove(row + 1, row, (rows[ghost.kind].count - 1) * sizeof *row);
    *row = (struct seat){fingerprint_of(hash) & 0x3ffff, ghost.used_tick & ((1u << TICK_BITS) - 1), ghost.on_probation};
}

bool ghosts_find(const struct ghosts *g, uint32_t hash, enum ghost_kind kind, struct ghost *out)
{
    const struct seat *seat = find_seat(g, hash, kind);

    if (!seat)
        return false;
    uint64_t later = (uint64_t)(seat - row_of(g, hash, kind)) * g->count + g->count / 2;
    *out = (struct ghost){kind, seat->used_tick, seat->on_probation, later};
    return true;
}

void ghosts_forget(struct ghosts *g, uint32_t hash, enum ghost_kind kind)
{
    struct seat *seat = find_seat(g, hash, kind);

    if (seat)
        seat->fingerprint = 0;
}
