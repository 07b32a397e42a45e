/* See arena.h. */
#include "core/http/arena.h"

#include "core/base/memory.h"

#define BLOCK_BYTES 960u        /* enough for most requests, and small enough for malloc's fastest path */

struct arena_block {
    struct arena_block *older;
    size_t used, capacity;      /* in units */
    uint64_t units[];
};

void *arena_take(struct arena *arena, size_t count, size_t element_bytes)
{
    struct arena_block *block = arena->newest;

    assert(count <= SIZE_MAX / 2 / element_bytes);
    size_t units = (count * element_bytes + sizeof(uint64_t) - 1) / sizeof(uint64_t);
    if (!block || block->capacity - block->used < units) {
        size_t capacity = max_u64(units, BLOCK_BYTES / sizeof(uint64_t));
        block = mem_alloc(sizeof *block + capacity * sizeof(uint64_t));
        if (!block) {
            arena->failed = true;
            return NULL;
        }
        block->older = arena->newest;
        block->used = 0;
        block->capacity = capacity;
        arena->newest = block;
    }
    block->used += units;
    return block->units + block->used - units;
}

void arena_deinit(struct arena *arena)
{
    while (arena->newest) {
        struct arena_block *older = arena->newest->older;
        mem_free(arena->newest);
        arena->newest = older;
    }
}
